package drain

import (
	"fmt"
	"io"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/reports"
)

// refuseLastSession returns an error if draining node would leave IPs without a route, because no
// other node that could advertise them is undrained and has a BGP session for them. It returns nil
// if p is empty or unusable.
func refuseLastSession(p debugapi.Plan, node string) error {
	before, err := p.Snapshot()
	if err != nil || len(before.Config.BGP.Peers) == 0 {
		return nil
	}
	// A route that a drained node keeps does not count, because it lasts only until the eviction.
	before.WithoutKeptRoutes = true
	after := reports.AfterDrain(before, node)
	was, is, later := plan.Decide(before), plan.Decide(after), plan.Decide(afterEviction(after, node))
	var lost []netip.Addr
	for i := range was {
		if isAdvertised(&was[i]) && is[i].Owner == "" && !isAdvertised(&is[i]) && !isAdvertised(&later[i]) {
			lost = append(lost, was[i].Address)
		}
	}
	if len(lost) == 0 {
		return nil
	}
	return fmt.Errorf("node %s has the last BGP session for %s, so a drain would cut clients off: %s, or drain with --force",
		node, shortList(lost), lastSessionRemedy(afterEviction(after, node), node, lost))
}

// lastSessionRemedy returns the advice for getting another node to advertise the addresses in lost.
// s must show node as drained.
func lastSessionRemedy(s plan.Snapshot, node string, lost []netip.Addr) string {
	const repairSession = "bring up a session on another node (kubectl baremetal doctor shows why they are down)"
	others := otherDrainedNodes(s, node)
	able, down := others.ableToAdvertise(s, lost), others.ableToAdvertise(others.startedIn(s), lost)
	var undrain string
	switch {
	case len(able) > 0:
		undrain = "undrain another node (" + able.advice() + ")"
	case len(down) > 0:
		undrain = "start another node or its announcer, and undrain it (" + down.advice() + ")"
	default:
		return repairSession
	}
	lacksSession := func(m plan.Member) bool { return !m.HasAllSessions() }
	if slices.ContainsFunc(s.Members, lacksSession) || len(plan.NodesWithUnknownRoutes(s)) > 0 {
		return undrain + ", " + repairSession
	}
	return undrain
}

func isAdvertised(v *plan.Verdict) bool {
	return slices.ContainsFunc(v.Services, func(service string) bool { return v.Advertising(service) > 0 })
}

// afterEviction returns a copy of s as if the pods on node had been evicted: any node may serve the
// Local Services that have no pods elsewhere. Their IPs follow the pods, so they are no reason to
// refuse a drain while some node has a BGP session.
func afterEviction(s plan.Snapshot, node string) plan.Snapshot {
	s.Services = slices.Clone(s.Services)
	for i := range s.Services {
		svc := &s.Services[i]
		svc.Local = svc.Local && slices.ContainsFunc(svc.Endpoints.Ready, func(n string) bool { return n != node })
	}
	return s
}

// warnOfLostRoutes prints the Local Services that a drain of node leaves without a BGP route. That
// happens beside a missing announcer, or if a shared IP follows another Service.
func warnOfLostRoutes(s plan.Snapshot, node string, w io.Writer) {
	if len(s.Config.BGP.Peers) == 0 {
		return
	}
	after := reports.AfterDrain(s, node)
	deferred := warnOfMissingAnnouncers(after, node, w)
	lost := slices.DeleteFunc(losingRoutes(s, after), func(service string) bool { return slices.Contains(deferred, service) })
	if len(lost) == 0 {
		return
	}
	text := "the drain withdraws the last BGP route of " + output.List(lost) + ", until a pod is ready on a node that advertises the IP"
	fmt.Fprintf(w, "node %s: %s\n", node, sanitize.Line(text))
}

// warnOfMissingAnnouncers prints and returns the Local Services whose route the drained node leaves to
// a node that has a ready pod, but no active announcer. s must show the node as drained.
func warnOfMissingAnnouncers(s plan.Snapshot, node string, w io.Writer) (services []string) {
	unknown := plan.NodesWithUnknownRoutes(s)
	if len(unknown) == 0 {
		return nil
	}
	services = losingRoutes(reports.WithoutPodsOn(s, unknown...), s)
	if len(services) == 0 {
		return nil
	}
	text := fmt.Sprintf("%s may have no BGP route: a drained node leaves the route to another node with a ready pod, but the announcer "+
		"on %s is not running or is unreachable. Repair that announcer, or keep this node undrained", output.List(services), output.ShortList(unknown))
	fmt.Fprintf(w, "node %s: %s\n", node, sanitize.Line(text))
	return services
}

// losingRoutes returns the Local Services with an IP that is advertised for them in s, but not in
// changed.
func losingRoutes(s, changed plan.Snapshot) (services []string) {
	before := plan.Outcome{Verdicts: plan.Decide(s)}
	after := plan.Outcome{Verdicts: plan.Decide(changed)}
	for _, svc := range s.Services {
		key := svc.Namespace + "/" + svc.Name
		losesRoute := func(a netip.Addr) bool {
			return before.Verdict(a).Advertising(key) > 0 && after.Verdict(a).Advertising(key) == 0
		}
		if svc.Local && slices.ContainsFunc(svc.Addresses, losesRoute) {
			services = append(services, key)
		}
	}
	return services
}
