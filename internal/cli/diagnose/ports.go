package diagnose

import (
	"fmt"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/locate"
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/serviceproxy"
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
func portStep(a attempt, l debugapi.CheckedLink, p debugapi.CheckedPort) Check {
	name := portName(p.Port)
	unanswered := p.State == debugapi.PortSilent && len(l.Answers) == 0
	switch {
	case !a.tested(p):
		return untestedStep(a, p)
	case unanswered && a.whyNotResponding() != "":
		return unknown(name, p.Service+" gives no reply yet", "")
	case unanswered && !ownerIsReachable(l):
		return unknown(name, p.Service+" gives no reply, as the owner is not heard at all", "")
	}
	via := a.Verdict.Owner
	if len(l.Answers) == 0 && p.State == debugapi.PortOpen {
		via += " for a sender that already knows its MAC"
	}
	return tallyStep(a, a.comparison(p.Service, p.Port), via, tallyOf(p))
}

// untestedStep returns an Unknown finding that explains why a port was not probed.
func untestedStep(a attempt, p debugapi.CheckedPort) Check {
	if why := a.obs.serviceProxy.WhyNot(serviceproxy.TestBySYN); why != "" {
		return unknown(portName(p.Port), p.Service+" cannot be tested from a node: "+why, "try it from a client")
	}
	return unknown(portName(p.Port), p.Service+" is not tried: "+p.Why, "try it from a client")
}

// tallyStep turns the counts t of connection attempts to the port of c into a finding. way lists
// the nodes that they went through. A single lost attempt is only a warning. The fault's location
// and the advice are left to compareSteps, or to the finding that has the cause.
func tallyStep(a attempt, c locate.Comparison, via string, t locate.Tally) Check {
	step := Check{portName(c.Port), Fail, c.Service + " " + describeTally(t, via), ""}
	switch {
	case t.Clean():
		step.Verdict = OK
	case t.Refused > 0 || Worst(a.findings[c.Service]) == Fail:
	case t.Opened > 0 && a.avoidsDeadNode(c.Service):
		step.Verdict, step.Do = Warn, "the nftables table drops the attempts that would go to the dead node; a client repeats them"
	case !t.Failed() && !c.Fault.Found():
		step.Verdict, step.Do = Warn, "check again: one packet may have been lost"
	case !t.Failed(), c.Inconclusive():
		step.Verdict = Warn
	}
	return step
}

// describeTally describes the outcome of connection attempts through the nodes listed in way, for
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
	if t.Sent == 1 { // an older announcer stops at the first answer, and does not count
		count = ""
	}
	return verb + " through " + via + count
}

// comparison returns the probe results for one port of a Service. It contains no probes if the port
// was not probed.
func (a attempt) comparison(service string, port uint16) locate.Comparison {
	if i := slices.IndexFunc(a.comparisons, func(c locate.Comparison) bool { return c.Service == service && c.Port == port }); i >= 0 {
		return a.comparisons[i]
	}
	return locate.Comparison{Service: service, Port: port}
}

// servingNodes returns a short list of the probed nodes that currently receive the clients' requests.
func servingNodes(c locate.Comparison) string { return output.ShortList(c.Served().Nodes()) }

// requests summarizes the failed probes of one Service as at most one finding, for status. Probes
// come from nodes, and a firewall may block nodes but admit clients. So the verdict is Fail only
// for a proven fault, or if all ports refuse connections.
func requests(a attempt, service string) []Check {
	var found []Check
	if step, failed := failedResolution(a); failed {
		found = append(found, Check{RequestsFinding, Warn, "a test from " + a.ClientNode + " failed: " + step.Seen, step.Do})
	}
	ports := slices.DeleteFunc(slices.Clone(a.comparisons), func(c locate.Comparison) bool { return c.Service != service })
	allRefused := !slices.ContainsFunc(ports, func(c locate.Comparison) bool { return !c.Served().Sum().AllRefused() })
	for _, c := range ports {
		if !c.Fault.Found() || c.Fault.Certainty == locate.Latent {
			continue
		}
		result := Check{RequestsFinding, Warn, fmt.Sprintf("port %d: %s", c.Port, c.Describe()), a.remedy(c)}
		if served := c.Served().Sum(); served.Failures() > 0 {
			result.Seen = fmt.Sprintf("port %d %s; %s", c.Port, describeTally(served, servingNodes(c)), c.Describe())
		}
		if c.Fault.Certainty == locate.Proven || allRefused {
			return []Check{{result.Name, Fail, result.Seen, result.Do}}
		}
		found = append(found, result)
	}
	return found[:min(len(found), 1)]
}

// failedResolution returns the ARP or NDP step and true if that step failed, or if neither ARP or NDP
// nor a TCP probe got a reply.
func failedResolution(a attempt) (Check, bool) {
	if a.Check.Value.Owner != a.Verdict.Owner {
		return Check{}, false
	}
	for _, l := range a.Check.Value.Links {
		silent := slices.ContainsFunc(l.Ports, func(p debugapi.CheckedPort) bool { return a.tested(p) && p.State == debugapi.PortSilent })
		if step := resolutionStep(a, l); step.Verdict == Fail || silent && len(l.Answers) == 0 {
			return step, true
		}
	}
	return Check{}, false
}

// tried reports whether a Service was probed along the path that its clients use. Probes that a
// NetworkPolicy may block on purpose do not count.
func (a attempt) tried(service string) bool {
	return slices.ContainsFunc(a.comparisons, func(c locate.Comparison) bool {
		return c.Service == service && c.Served().Sum().Sent > 0 && c.Fault.Certainty != locate.Intended
	})
}
