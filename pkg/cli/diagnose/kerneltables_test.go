package diagnose

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
)

// fillSubnet puts n1, n2, n3 and further Nodes into a subnet.
func (s *scenario) fillSubnet(subnet string, nodes int) {
	prefix := netip.MustParsePrefix(subnet)
	s.everywhere(func(p *debugapi.Plan) {
		p.World.Links = append(p.World.Links, plan.Link{Name: "eth1", Index: 3, Up: true, Prefixes: []netip.Prefix{prefix}})
		address := prefix.Addr()
		for i := range nodes {
			if i == len(p.World.Nodes) {
				p.World.Nodes = append(p.World.Nodes, plan.Node{Name: fmt.Sprint("more-", i)})
			}
			address = address.Next()
			p.World.Nodes[i].Addresses = append(p.World.Nodes[i].Addresses, address)
		}
	})
}

func TestNeighbourTableIsComparedWithTheSubnet(t *testing.T) {
	for name, tt := range map[string]struct {
		subnet         string
		nodes          int
		limit4, limit6 int // for n2 and n3; n1 reports no limit
		wantText       []string
	}{
		"half of the default": {"10.1.0.0/16", 512, 0, 0, nil},
		"one node more": {"10.1.0.0/16", 513, 1024, 0, []string{
			"the 513 nodes in 10.1.0.0/16", "n1 (1024), n2 (1024), n3 (1024) ->",
			"sysctl -w net.ipv4.neigh.default.gc_thresh2=2048 net.ipv4.neigh.default.gc_thresh3=4096",
		}},
		"raised on some":          {"10.1.0.0/16", 513, 4096, 0, []string{"packets: n1 (1024) ->"}},
		"lowered":                 {"10.1.0.0/16", 100, 128, 0, []string{"packets: n2 (128), n3 (128) ->"}},
		"raised for IPv4 only":    {"2001:db8:1::/64", 600, 4096, 1024, []string{"n2 (1024)", "net.ipv6.neigh.default.gc_thresh3=4096"}},
		"raised for IPv6 on some": {"2001:db8:1::/64", 600, 1024, 4096, []string{"packets: n1 (1024) ->"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := healthy(t)
			s.fillSubnet(tt.subnet, tt.nodes)
			for _, p := range s.pages[1:] {
				p.Host[0].NeighbourLimit4 = tt.limit4
				p.Host[0].NeighbourLimit6 = tt.limit6
			}
			c := find(Doctor(s.read()), "neighbours")
			if warns := c.Verdict == finding.Warn; warns != (tt.wantText != nil) {
				t.Fatalf("%+v", c)
			}
			for _, part := range tt.wantText {
				if !strings.Contains(c.Seen+" -> "+c.Do, part) {
					t.Errorf("%+v, want %q", c, part)
				}
			}
		})
	}
}
