package healthcheck

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// threeNodes returns the snapshot of a cluster of n1, n2 and n3, as node number viewer sees it.
// Only n1 can own its single IP.
func threeNodes(t *testing.T, viewer int) plan.Snapshot {
	t.Helper()
	c, err := config.Load([]byte("apiVersion: ccm-baremetal.io/v1alpha1\nkind: CloudConfig\npools: [{addresses: [192.0.2.100]}]"))
	if err != nil {
		t.Fatal(err)
	}
	s := plan.Snapshot{Node: fmt.Sprint("n", viewer), Config: c, Services: []plan.Service{{
		Name: "web", Addresses: []netip.Addr{address(100)}, Allocated: true, Local: true, Endpoints: plan.Endpoints{Ready: []string{"n1"}},
	}}}
	for i := 1; i <= 3; i++ {
		name := fmt.Sprint("n", i)
		link := plan.Link{Name: "eth0", MAC: "mac-" + name, Up: true, Prefixes: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}}
		s.Nodes = append(s.Nodes, plan.Node{Name: name, Addresses: []netip.Addr{address(i)}, Ready: true})
		s.Members = append(s.Members, plan.Member{Name: name, Rules: election.Rules, Links: []plan.Link{link}})
	}
	s.Links = s.Members[viewer-1].Links
	return s
}

// A timeout on an interface that other nodes cannot reach proves nothing about the owner.
func TestOwnerMACsAreNotProbedByAnUnheardLink(t *testing.T) {
	for unreachable, want := range map[bool]int{false: 1, true: 0} {
		s := threeNodes(t, 2)
		s.Services[0].Endpoints.Ready = []string{"n1", "n2"}
		s.Services[0].Homes = config.Homes{{Address: address(100), Node: "n1"}}
		s.Links[0].Unheard = unreachable
		if got := ownerMACs(s, "n1", plan.Decide(s)); len(got) != want {
			t.Errorf("unheard is %t: it probes %v, want %d MACs", unreachable, got, want)
		}
	}
}

func TestStandInsAreCheckedByTheThirdNode(t *testing.T) {
	audits := 0
	for _, viewer := range []int{2, 3} {
		s := threeNodes(t, viewer)
		s.Members[0].Away = true
		verdicts := plan.Decide(s)
		for _, got := range StandIns(s, verdicts) {
			if audits++; got.Owner != "n1" || got.MAC != "mac-"+verdicts[0].StandIn || verdicts[0].StandIn == s.Node {
				t.Errorf("%s audits %+v, and the stand-in is %s", s.Node, got, verdicts[0].StandIn)
			}
		}
		verdicts[0].OwnerLinks = nil
		if got := StandIns(s, verdicts); got != nil {
			t.Errorf("%s audits %+v, although the owner's links are unknown", s.Node, got)
		}
	}
	if audits != 1 {
		t.Errorf("%d nodes audit the stand-in, want one", audits)
	}
}

func TestNodeWhoseLinkDoesNotWorkChecksNoStandIn(t *testing.T) {
	for what, spoil := range map[string]func(*plan.Link){
		"down": func(l *plan.Link) { l.Up = false }, "unheard": func(l *plan.Link) { l.Unheard = true },
	} {
		s := threeNodes(t, 2)
		s.Members[0].Away = true
		v := &plan.Decide(s)[0]
		third := ProbeSource(s, v)
		if third == "" {
			t.Fatal("no node audits the stand-in")
		}
		spoil(&member(s, third).Links[0])
		if got := ProbeSource(s, v); got != "" {
			t.Errorf("%s audits the stand-in by a link that is %s", got, what)
		}
	}
}
