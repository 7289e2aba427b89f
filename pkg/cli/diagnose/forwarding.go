package diagnose

import (
	"net/netip"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/advice"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/servicecheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
)

// forwardingFaults warns about nodes that report that they do not forward packets, unless a later
// probe has shown that they do again.
func forwardingFaults(obs observed.State) []finding.Finding {
	faults := finding.NodesByText{}
	var do, drains []string
	for _, s := range obs.Summaries {
		if s.Member.ForwardingFault != "" && !observed.Repaired(obs.Reports.Plan, s.Member) {
			faults.Add(describeForwarding(obs.Reports.Plan, s), s.Node)
			do = append(do, advice.Forwarding(obs.Reports.Plan, s))
			drains = append(drains, advice.Drain(obs.Reports.Plan, s.Member, netip.Addr{}))
		}
	}
	if len(faults) == 0 {
		return nil
	}
	return []finding.Finding{finding.Warning(servicecheck.ForwardingFinding, finding.Lines(faults.Sentences("%s: %s")), strings.Join(finding.Distinct(do), "; ")+strings.Join(drains, ""))}
}

// pastForwardingFaults warns about nodes that forward packets again, but still rank lower in the
// owner election because of the hold-down.
func pastForwardingFaults(obs observed.State) []finding.Finding {
	faults := finding.NodesByText{}
	for _, s := range obs.Summaries {
		if observed.Repaired(obs.Reports.Plan, s.Member) {
			faults.Add(describeForwarding(obs.Reports.Plan, s), s.Node)
		}
	}
	if len(faults) == 0 {
		return nil
	}
	return []finding.Finding{finding.Warning(servicecheck.ForwardingFinding, finding.Lines(faults.Sentences("%s: %s")), advice.Recovered)}
}

// isPastProblem reports whether a finding comes from pastForwardingFaults.
func isPastProblem(c finding.Finding) bool { return c.Do == advice.Recovered }

// describeForwarding returns the forwarding fault of a node, and its effect.
func describeForwarding(p debugapi.Plan, s debugapi.Summary) string {
	text := s.Member.ForwardingFault
	if observed.RanksLowerForForwarding(s.Member.Standing) {
		text += ", so other nodes are preferred"
	}
	if s.Conntrack.FullAtFault {
		text += "; its conntrack table was full at that time"
	}
	if observed.Repaired(p, s.Member) {
		text = "it forwards again; earlier, " + text
	}
	return text
}

// PassedOver returns a warning for each node that is not a candidate for address because of a
// forwarding fault. c must contain the summaries of the nodes that NotForwarding returns.
func PassedOver(c *model.Cluster, address netip.Addr) (found []finding.Finding) {
	v := c.Reports.Verdict(address)
	for _, node := range observed.NotForwarding(c.Reports.Plan.World.Members) {
		p, s := c.Reports.Plan, c.Reports.Summaries[node]
		isPassedOver := s.Member.ForwardingFault != "" && (v.LeftOut[s.Member.Unfit] > 0 || v.Routed != nil)
		if !isPassedOver {
			continue
		}
		subject := node + " does not forward"
		if observed.Repaired(p, s.Member) {
			subject = node
		}
		found = append(found, finding.Warning(servicecheck.ForwardingFinding, subject+": "+describeForwarding(p, s), advice.Forwarding(p, s)+advice.Drain(p, s.Member, address)))
	}
	return found
}
