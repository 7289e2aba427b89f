package healthcheck

import (
	"net/netip"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

func TestPathThroughAnAdvertisingNodeNeedsACommonSubnet(t *testing.T) {
	link := func(name, subnet string) plan.Link {
		l := plan.Link{Name: name, MAC: name, Up: true, Default: name == "uplink"}
		if subnet != "" {
			l.Prefixes = []netip.Prefix{netip.MustParsePrefix(subnet)}
		}
		return l
	}
	management, uplink := link("management", "10.0.0.0/24"), link("uplink", "192.0.2.0/24")
	down := uplink
	down.Up = false
	for name, c := range map[string]struct {
		theirs []plan.Link
		want   string
	}{
		"both links":     {[]plan.Link{management, uplink}, "uplink"},
		"uplink is down": {[]plan.Link{management, down}, "management"},
		"another rack":   {[]plan.Link{link("uplink", "198.51.100.0/24")}, ""},
		"unnumbered":     {[]plan.Link{link("uplink", "")}, ""},
	} {
		s := plan.Snapshot{Node: "n1", Links: []plan.Link{management, uplink}, Members: []plan.Member{{Name: "n1"}, {Name: "n2", Links: c.theirs}}}
		path, found := PathThrough(s, &plan.Verdict{Routed: map[string]int{"shop/web": 2}}, "n1", "n2")
		if path.MAC != c.want || path.Link.Name != c.want || found != (c.want != "") {
			t.Errorf("%s: got %+v, want the link %q", name, path, c.want)
		}
	}
}

// A node cannot send a frame to itself, and no client traffic reaches a node that announces
// nothing.
func TestPathThroughNeedsAnotherNodeAndAnAnnouncement(t *testing.T) {
	links := []plan.Link{{Name: "eth0", Up: true, Prefixes: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}}}
	s := plan.Snapshot{Node: "n1", Links: links, Members: []plan.Member{{Name: "n1", Links: links}, {Name: "n2", Links: links}}}
	if path, found := PathThrough(s, &plan.Verdict{Routed: map[string]int{"shop/web": 2}}, "n1", "n1"); found {
		t.Errorf("through itself: got %+v", path)
	}
	if path, found := PathThrough(s, &plan.Verdict{}, "n1", "n2"); found {
		t.Errorf("without a route: got %+v", path)
	}
}
