package balancer

import (
	"net/netip"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func TestMassChange(t *testing.T) {
	for _, c := range []struct {
		lost, inUse int
		allowed     bool
		refused     bool
	}{
		{0, 0, false, false}, {0, 100, false, false}, {5, 5, false, false}, {6, 6, false, true},
		{6, 30, false, false}, {6, 29, false, true}, {20, 100, false, false}, {21, 100, false, true}, {100, 100, true, false},
	} {
		impact := Impact{InUse: c.inUse}
		for i := range c.lost {
			impact.Effects = append(impact.Effects, Effect{Address: netip.AddrFrom4([4]byte{192, 0, 2, byte(i)}), Fate: Lost})
		}
		if err := impact.Refusal(config.Config{Services: config.Services{AllowMassChange: c.allowed}}); (err != nil) != c.refused {
			t.Errorf("%d of %d, allowed %v: %v", c.lost, c.inUse, c.allowed, err)
		}
	}
}
