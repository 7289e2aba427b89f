package probecheck

import (
	"fmt"
	"maps"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/serviceproxy"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/locate"
)

// portName returns the name of the step for a port, such as "tcp/80". Port 0 means that the Service
// has no port to probe, and yields "tcp".
func portName(port uint16) string {
	if port == 0 {
		return "tcp"
	}
	return fmt.Sprint("tcp/", port)
}

// portStep evaluates the TCP probes of port p, which were sent on interface l through the node that
// owns the IP.
func portStep(r Result, l debugapi.CheckedLink, p debugapi.CheckedPort) finding.Finding {
	name := portName(p.Port)
	unanswered := p.State == debugapi.PortSilent && len(l.Answers) == 0
	switch {
	case !r.tested(p):
		return untestedStep(r, p)
	case unanswered && r.whyNotResponding() != "":
		return finding.Inconclusive(name, p.Service+" gives no reply yet", "")
	case unanswered && !ownerIsReachable(l):
		return finding.Inconclusive(name, p.Service+" gives no reply, and no other packet from the owner arrives", "")
	}
	via := r.Verdict.Owner
	if len(l.Answers) == 0 && p.State == debugapi.PortOpen {
		via += " for a sender that already knows its MAC"
	}
	return tallyStep(r, r.comparison(p.Service, p.Port), via, tallyOf(p))
}

// untestedStep returns an Unknown finding that explains why a port was not probed.
func untestedStep(r Result, p debugapi.CheckedPort) finding.Finding {
	if why := r.obs.ServiceProxy.WhyNot(serviceproxy.TestBySYN); why != "" {
		return finding.Inconclusive(portName(p.Port), p.Service+" cannot be tested from a node: "+why, "try it from a client")
	}
	return finding.Inconclusive(portName(p.Port), p.Service+" is not probed: "+p.Why, "try it from a client")
}

// tallyStep turns the counts t of connection attempts to the port of c into a finding. via lists
// the nodes that they went through. A single lost attempt is only a warning. The fault's location
// and the advice are left to compareSteps, or to the finding that has the cause.
func tallyStep(r Result, c locate.Comparison, via string, t locate.Tally) finding.Finding {
	step := finding.Failure(portName(c.Port), c.Service+" "+describeTally(t, via), "")
	if c.NodePort != 0 {
		step.Seen += fmt.Sprintf(" at node port %d; the source ranges themselves are untested", c.NodePort)
	}
	switch {
	case t.Clean():
		step.Verdict = finding.OK
	case t.Refused > 0 || finding.Worst(r.findings[c.Service]) == finding.Fail:
	case t.Opened > 0 && r.avoidsDeadNode(c.Service):
		step.Verdict, step.Do = finding.Warn, "the nftables table drops the attempts that would go to the dead node; a client repeats them"
	case !t.Failed() && !c.Fault.Found():
		step.Verdict, step.Do = finding.Warn, "check again: one packet may have been lost"
	case !t.Failed(), c.Inconclusive():
		step.Verdict = finding.Warn
	}
	return step
}

// describeTally describes the outcome of connection attempts through the nodes listed in via, for
// example "is refused through n1: 3 of 3 connection attempts were reset".
func describeTally(t locate.Tally, via string) string {
	verb, count := "opens only sometimes", fmt.Sprintf(": %d of %d connection attempts answered", t.Opened, t.Sent)
	switch {
	case t.Clean():
		verb = "opens"
	case t.Refused > 0:
		verb, count = "is refused", fmt.Sprintf(": %d of %d connection attempts were reset", t.Refused, t.Sent)
		if t.Opened > 0 {
			verb = "is sometimes refused"
		}
	case t.Opened == 0:
		verb = "gives no reply"
	case !t.Failed():
		verb = "mostly opens"
	}
	return verb + " through " + via + count
}

// comparison returns the probe results for one port of a Service. It contains no probes if the port
// was not probed.
func (r Result) comparison(service string, port uint16) locate.Comparison {
	if i := slices.IndexFunc(r.comparisons, func(c locate.Comparison) bool { return c.Service == service && c.Port == port }); i >= 0 {
		return r.comparisons[i]
	}
	return locate.Comparison{Service: service, Port: port}
}

// servingNodes returns a short list of the probed nodes that currently receive the clients' requests.
func servingNodes(c locate.Comparison) string { return output.ShortList(c.Served().Nodes()) }

// ports returns the probe results for each probed port of a Service.
func (r Result) ports(service string) []locate.Comparison {
	return slices.DeleteFunc(slices.Clone(r.comparisons), func(c locate.Comparison) bool { return c.Service != service })
}

// podsRefuseAllPorts reports whether direct probes show that every port of a Service is closed. A
// port that was not probed, such as a UDP port, may work.
func (r Result) podsRefuseAllPorts(service string) bool {
	closed := slices.DeleteFunc(r.ports(service), func(c locate.Comparison) bool { return !c.PodsRefuse() })
	return len(closed) > 0 && len(closed) >= len(closed[0].Plan.Ports)
}

// skippedPort returns a port of the Service that an announcer has skipped, with the reason in Why.
// If there is none, only the result's Service is set.
func (r Result) skippedPort(service string) debugapi.CheckedPort {
	for _, from := range slices.Sorted(maps.Keys(r.Compared)) {
		for _, p := range r.Compared[from].AddressPorts() {
			if p.Service == service && p.Why != "" {
				return p
			}
		}
	}
	return debugapi.CheckedPort{Service: service}
}
