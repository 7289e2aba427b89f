// Package samples provides sample debug pages of a small cluster's announcers, for tests of the
// plugin.
package samples

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/takeover"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Document is the configuration of the cluster.
const Document = `apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
pools:
- {name: lan, addresses: [192.0.2.100-192.0.2.103]}
`

// Announcements returns what a newly started announcer announces, given verdicts. Its speaker ignores
// an order to yield, because it has never responded for that IP.
func Announcements(verdicts []plan.Verdict, s plan.Snapshot) []plan.Announcement {
	orders := new(takeover.State).Step(time.Unix(0, 0), takeover.Input{Snapshot: s, Verdicts: verdicts}).Announcements
	return slices.DeleteFunc(orders, func(a plan.Announcement) bool { return a.Action == plan.Yield })
}

// Plan returns the debug page of n2's announcer, in a cluster of three nodes and four Services. n1
// is excluded from load balancing, and all endpoints are on n2.
func Plan(t *testing.T) debugapi.Plan {
	t.Helper()
	c, err := config.Load([]byte(Document))
	if err != nil {
		t.Fatal(err)
	}
	s := plan.Snapshot{Node: "n2", Config: c}
	for _, name := range []string{"n1", "n2", "n3"} {
		labels := map[string]string{"kubernetes.io/os": "linux"}
		if name == "n1" {
			labels[config.LabelExclude] = ""
		}
		link := plan.Link{Name: "eth0", Index: 2, MAC: "02:00:00:00:00:0" + name[1:], Up: true, NodeIP: true, Default: true, Prefixes: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}}
		s.Nodes = append(s.Nodes, plan.Node{Name: name, Labels: labels, Ready: true})
		s.Members = append(s.Members, plan.Member{Name: name, Rules: election.Rules, Config: c.Hash, Links: []plan.Link{link}})
	}
	s.Links = s.Members[1].Links
	for i := range 4 {
		s.Services = append(s.Services, plan.Service{Namespace: "shop", Name: fmt.Sprintf("s%d", i), Allocated: true, Created: time.Unix(int64(i), 0).UTC(),
			Addresses: []netip.Addr{netip.AddrFrom4([4]byte{192, 0, 2, byte(100 + i)})}, Endpoints: plan.Endpoints{Ready: []string{"n2"}}})
	}
	verdicts := plan.Decide(s)
	return debugapi.Plan{
		Version: "v1", Document: Document, Verdicts: verdicts, Answering: Announcements(verdicts, s),
		World: plan.Snapshot{Node: s.Node, Services: s.Services, Nodes: s.Nodes, Members: s.Members, Links: s.Links},
	}
}

// Night returns five hours of journal entries. The last ones record that n3 died 77 s before now.
func Night(now time.Time) []debugapi.Entry {
	addresses := func(i int) []debugapi.ServiceAddress {
		return []debugapi.ServiceAddress{{Address: netip.AddrFrom4([4]byte{192, 0, 2, byte(100 + i)}), Services: []string{fmt.Sprint("shop/s", i)}}}
	}
	ago := func(minutes time.Duration) time.Time { return now.Add(-minutes * time.Minute) }
	return []debugapi.Entry{
		{Time: ago(300), Kind: debugapi.Configured, Detail: "aa"},
		{Time: ago(290), Kind: debugapi.Moved, To: "n1", Cause: plan.CauseAllocated, Addresses: addresses(1)},
		{Time: ago(200), Kind: debugapi.Drained, Node: "n1"},
		{Time: ago(200), Kind: debugapi.Moved, From: "n1", To: "n3", Cause: plan.CauseDrained, Addresses: addresses(1)},
		{Time: ago(170), Kind: debugapi.Undrained, Node: "n1"},
		{Time: ago(90), Kind: debugapi.Moved, From: "n2", Cause: plan.CauseNoEndpoints, Addresses: addresses(2)},
		{Time: ago(80), Kind: debugapi.Moved, To: "n2", Cause: plan.CauseEndpointsReady, Addresses: addresses(2)},
		{Time: now.Add(-77 * time.Second), Kind: debugapi.Down, Node: "n3", Cause: plan.CauseMachineSilent},
		{Time: now.Add(-77 * time.Second), Kind: debugapi.Moved, From: "n3", To: "n2", Cause: plan.CauseMachineSilent, Addresses: addresses(1)},
	}
}

// Redecide recomputes the verdicts and announcements of p after a test has edited its snapshot.
func Redecide(t *testing.T, p *debugapi.Plan) {
	s, err := p.Snapshot()
	if err != nil {
		t.Error(err)
	}
	p.Verdicts = plan.Decide(s)
	p.Answering = Announcements(p.Verdicts, s)
}

// MetalLBPool is a minimal source for the import command.
const MetalLBPool = `{apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: lan}, spec: {addresses: [192.0.2.0/29]}}`
