package bgp_test

import (
	"cmp"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// A BFD Down on either side resets BGP, so a session that came up only once had no Down. CCM_LOAD
// is the number of busy processes to run during the test.
func TestBFDHasNoFalseDownInAnHour(t *testing.T) {
	suite.SoakOnly(t, "takes an hour")
	var lans []*bfdLAN
	for _, start := range bfdRouters {
		lans = append(lans, newBFDLAN(t, start, nil))
	}
	busy, err := strconv.Atoi(cmp.Or(os.Getenv("CCM_LOAD"), "0"))
	if err != nil {
		t.Fatalf("CCM_LOAD: %v", err)
	}
	for range busy {
		lans[0].router.start("sh", "-c", "while :; do :; done")
	}
	for minute := 1; minute <= 60; minute++ {
		time.Sleep(time.Minute)
		load, err := os.ReadFile("/proc/loadavg")
		if err != nil {
			t.Fatal(err)
		}
		t.Logf("minute %d: load %s", minute, strings.Fields(string(load))[0])
	}
	for _, l := range lans {
		l.wantNoReset()
		if err := l.daemon.bfdUp(bfdInterval, l.multiplier); err != nil {
			t.Error(err)
		}
	}
}
