package bgp_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func TestASPathPrependReachesBIRDAndChangesInPlace(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		ours     uint32
		settings string
	}{
		{4200000000, ""},
		{64500, "enable as4 off;"},
	} {
		l := newLAN(t, 1)
		session := external("192.0.2.1", "192.0.2.11", c.settings)
		b := newBIRD(l.router, strings.Replace(session, "as 64500", fmt.Sprint("as ", c.ours), 1))
		s := l.nodes[0].speaker(nil)
		for _, counts := range [][]int{{0, 2, 10}, {1, 0, 3}} {
			w := peering("r1", "192.0.2.1", func(p *config.Peer) { both(p); p.LocalASN = c.ours },
				"198.51.100.1/32", "198.51.100.2/32", "2001:db8:1::1/128")
			for i, count := range counts {
				w.Routes[i].ASPathPrepend = count
			}
			s.Set([]plan.Peering{w})
			for _, r := range w.Routes {
				b.waitRoute(r.Prefix.String(), "BGP.as_path:"+strings.Repeat(fmt.Sprint(" ", c.ours), 1+r.ASPathPrepend)+"\n")
			}
		}
		if got := s.Sessions()[0].TimesEstablished; got != 1 {
			t.Errorf("%+v: the session came up %d times", c, got)
		}
	}
}
