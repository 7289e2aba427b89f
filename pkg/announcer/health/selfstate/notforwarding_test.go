package selfstate

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

var shopTarget = netip.MustParseAddrPort("192.0.2.100:80")

// newCandidate returns one of three nodes that can all serve one Service.
func newCandidate(t *testing.T) *node {
	n := newNode(t, "yyy", nil)
	c, err := config.Load([]byte("apiVersion: " + config.APIVersion + "\nkind: " + config.Kind + "\npools: [{addresses: [192.0.2.100]}]"))
	if err != nil {
		t.Fatal(err)
	}
	w := &n.Cluster
	w.Config = c
	w.Services = []plan.Service{{
		Namespace: "shop", Name: "web", Allocated: true, Addresses: []netip.Addr{shopTarget.Addr()},
		Ports: []plan.Port{{Protocol: plan.TCP, Number: shopTarget.Port()}}, Endpoints: plan.Endpoints{Ready: []string{"n0", "n1", "n2"}},
	}}
	for i := range w.Members {
		w.Members[i].Rules = election.Rules
		w.Members[i].Links = []plan.Link{{Name: "eth0", Up: true, Prefixes: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}}}
	}
	w.Links = w.Members[0].Links
	n.decide(plan.SysctlEffect{})
	return n
}

// decide runs a step and records the election result, as the announcer's loop does.
func (n *node) decide(sysctls plan.SysctlEffect) {
	n.RecordDecision(plan.Decide(n.after(0).Snapshot), nil, sysctls)
}

// peerReports sets n1's forwarding report.
func (n *node) peerReports(kind plan.ReportKind, about string) {
	n.Cluster.Members[1].Links[0].Forwarding = []plan.ForwardingReport{{Kind: kind, Node: about, Target: shopTarget, Control: "n2"}}
}

func TestFailureReportLastsTenMinutesAndUntilItIsCleared(t *testing.T) {
	for _, early := range []bool{true, false} {
		n := newCandidate(t)
		n.peerReports(plan.ReportAccused, "n2")
		n.publishes(0, "Serving")
		n.peerReports(plan.ReportAccused, "n0")
		n.publishes(0, "Serving NotForwarding")
		if early {
			n.peerReports(plan.ReportCleared, "n0")
			n.publishes(failureReportHoldDown-1, "Serving NotForwarding")
		} else {
			n.peerReports(plan.ReportCleared, "n2")
			n.publishes(time.Hour, "Serving NotForwarding")
			n.peerReports(plan.ReportCleared, "n0")
		}
		n.publishes(1, "Serving")
	}
}

func TestFailureReportWaitsTenMinutesAfterAnotherNodeFailed(t *testing.T) {
	n := newCandidate(t)
	n.Cluster.Members[2].Unfit = plan.NotForwarding
	n.publishes(time.Minute, "Serving")
	n.peerReports(plan.ReportAccused, "n0")
	n.publishes(failureReportHoldDown-time.Minute-1, "Serving")
	n.publishes(1, "Serving NotForwarding")
}

// The sysctls explain the peer's report, and the rank must recover as soon as they are fixed.
func TestFailureReportIsIgnoredWhileSysctlsAreOff(t *testing.T) {
	n := newCandidate(t)
	n.decide(plan.SysctlEffect{Everywhere: true})
	n.peerReports(plan.ReportAccused, "n0")
	n.publishes(time.Minute, "Serving")
}

func TestFailureReportWithoutEvidenceIsIgnored(t *testing.T) {
	n := newCandidate(t)
	n.Cluster.Services[0].Affinity = true
	n.peerReports(plan.ReportAccused, "n0")
	n.publishes(time.Minute, "Serving")
}

func TestFailureReportNamesThePodsOfALocalService(t *testing.T) {
	for _, local := range []bool{false, true} {
		n := newCandidate(t)
		n.Cluster.Services[0].Local = local
		n.peerReports(plan.ReportAccused, "n0")
		if fault := n.after(0).ForwardingFault; fault == "" || strings.Contains(fault, "the pods of shop/web on n0") != local {
			t.Errorf("with Local %t it says %q", local, fault)
		}
	}
}
