package detector

import (
	"bytes"
	"net/netip"
	"reflect"
	"slices"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

func TestNextHopsTravelAfterWhatEarlierReleasesRead(t *testing.T) {
	hops := []netip.Addr{netip.MustParseAddr("192.0.2.10"), netip.MustParseAddr("2001:db8::10")}
	for _, misses := range [][]string{nil, {"02:00:00:00:00:01"}} {
		plain := plan.Link{Name: "eth0", PortMACs: []string{"02:00:00:00:00:02"}, Findings: plan.Findings{Misses: misses}}
		routed := plain
		routed.RoutesVia = hops
		if got := newLinkTable("n1", 1, 1, []plan.Link{routed}).links[0]; !reflect.DeepEqual(got, routed) {
			t.Errorf("got %+v, want %+v", got, routed)
		}
		earlier := encodeLink(plain)
		if misses == nil {
			earlier = append(earlier, 0) // earlier releases read the number of misses if any data follows
		}
		if got := encodeLink(routed); !bytes.HasPrefix(got, earlier) {
			t.Errorf("%x does not begin with %x", got, earlier)
		}
	}
}

func TestNextHopsOfAllLinksAreBounded(t *testing.T) {
	link := plan.Link{RoutesVia: slices.Repeat([]netip.Addr{netip.MustParseAddr("2001:db8::10")}, 300)}
	notices := 0
	for _, l := range newLinkTable("n1", 1, 1, slices.Repeat([]plan.Link{link}, maxLinks)).links {
		notices += len(l.RoutesVia)
	}
	if notices != maxRoutesVia {
		t.Errorf("%d next hops are published, want %d", notices, maxRoutesVia)
	}
}
