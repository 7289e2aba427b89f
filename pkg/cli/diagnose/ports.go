package diagnose

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/debugpage"
)

// Backend is what is known of the pods behind a Service whose port does not open.
type Backend struct {
	TargetPorts map[uint16]string // by the Service's TCP port
	Nodes       []string          // that have a pod to which the owner may send a request

	// Policy names a NetworkPolicy that selects the pods, unless one of those admits everybody.
	// AdmitsAddresses tells whether one admits a block of addresses, which may be the clients'.
	Policy          string
	AdmitsAddresses bool
}

// portStep judges the SYNs to one port. One lost SYN is only a warning.
func portStep(a Attempt, l debugpage.CheckedLink, p debugpage.CheckedPort) Check {
	name, owner, b := "tcp", a.Verdict.Owner, a.Backends[p.Service]
	if p.Port != 0 {
		name = fmt.Sprint("tcp/", p.Port)
	}
	count := ""
	if p.Sent > 0 { // an older announcer stops at the first answer, and does not count
		count = fmt.Sprintf(": %d of %d SYNs answered", p.Opened, p.Sent)
	}
	switch {
	case p.State == debugpage.PortNotTried:
		return unknown(name, p.Service+" is not tried: "+p.Why, "try it from a client")
	case p.State == debugpage.PortClosed || p.Refused > 0:
		return refused(name, owner, p, b)
	case p.State == debugpage.PortOpen && p.Opened == p.Sent && len(l.Answers) == 0:
		return Check{name, OK, fmt.Sprintf("%s opens through %s for a sender that already knows its MAC%s", p.Service, owner, count), ""}
	case p.State == debugpage.PortOpen && p.Opened == p.Sent:
		return Check{name, OK, fmt.Sprintf("%s opens through %s%s", p.Service, owner, count), ""}
	case p.State == debugpage.PortOpen && p.Opened == p.Sent-1 && Worst(a.Findings[p.Service]) != Fail:
		return Check{name, Warn, fmt.Sprintf("%s mostly opens through %s%s", p.Service, owner, count), "check again: one packet may have been lost"}
	case p.State == debugpage.PortSilent && len(l.Answers) == 0 && !l.Hello:
		return unknown(name, p.Service+" gives no reply, as the owner is not heard at all", "")
	}
	c := Check{name, Fail, fmt.Sprintf("%s gives no reply through %s%s", p.Service, owner, count), ""}
	if p.Opened > 0 {
		c.Seen = fmt.Sprintf("%s opens only sometimes through %s%s", p.Service, owner, count)
	}
	c.Verdict, c.Do = whySilent(a, p, b)
	return c
}

func refused(name, owner string, p debugpage.CheckedPort, b Backend) Check {
	c := Check{name, Fail, fmt.Sprintf("%s is refused through %s", p.Service, owner), "does the pod listen on the Service's targetPort?"}
	if p.Sent > 0 {
		c.Seen += fmt.Sprintf(": %d of %d SYNs were reset", p.Refused, p.Sent)
	}
	if target := b.TargetPorts[p.Port]; target != "" && p.Opened == 0 {
		c.Do = "no pod seems to listen on port " + target + ", the Service's targetPort: correct that, or the pods"
	} else if target != "" {
		c.Do = "some of the pods do not listen on port " + target + ", the Service's targetPort: does the selector match too many?"
	}
	return c
}

// whySilent names the likeliest cause of SYNs without a reply.
func whySilent(a Attempt, p debugpage.CheckedPort, b Backend) (Verdict, string) {
	owner := a.Verdict.Owner
	podNetwork := "the pod network probably drops packets between " + owner + " and other nodes: is its port closed, such as UDP 4789 or 8472 for VXLAN?"
	elsewhere := slices.ContainsFunc(b.Nodes, func(node string) bool { return node != owner })
	switch {
	case Worst(a.Findings[p.Service]) == Fail:
		return Fail, "" // the finding is the cause
	case p.Opened > 0 && slices.ContainsFunc(a.Findings[p.Service], func(c Check) bool { return c.Name == AvoidedFinding }):
		return Warn, "the nftables table drops the SYNs that would go to the dead node; a client sends its SYN again"
	case b.Policy != "" && b.AdmitsAddresses:
		return Warn, fmt.Sprintf("NetworkPolicy %s may admit your clients, and keep %s out: try it from a client", b.Policy, a.Asker)
	case b.Policy != "":
		return Fail, "NetworkPolicy " + b.Policy + " admits nobody from outside the cluster: add an ingress rule for your clients"
	case p.Opened > 0 && elsewhere:
		return Fail, "only some pods are reached; " + podNetwork
	case p.Opened > 0:
		return Fail, "a pod on " + owner + " does not answer, or the network loses packets"
	case elsewhere && !slices.Contains(b.Nodes, owner):
		return Fail, owner + " has no pod of it, and " + podNetwork + " Otherwise check kube-proxy and the firewall on " + owner
	}
	do := fmt.Sprintf("a firewall on or in front of %s probably drops TCP port %d: allow it; otherwise check kube-proxy on %[1]s", owner, p.Port)
	if elsewhere { // all SYNs may have gone to those pods
		do += ", and the pod network between the nodes"
	}
	return Fail, do
}

// Requests sums up an attempt for status, as a finding about one Service. A node is not a
// client, and a firewall may keep just nodes out, so only refusals at all ports count as a failure.
func Requests(a Attempt, service string) []Check {
	var steps []Check
	allRefused := true
	for _, l := range a.Check.Value.Links {
		steps = append(steps, answerStep(a, l))
		for _, p := range l.Ports {
			if p.Service == service && p.State != debugpage.PortNotTried {
				step := portStep(a, l, p)
				step.Seen = fmt.Sprintf("port %d%s", p.Port, strings.TrimPrefix(step.Seen, service))
				steps, allRefused = append(steps, step), allRefused && p.State == debugpage.PortClosed
			}
		}
	}
	i := slices.IndexFunc(steps, func(c Check) bool { return c.Verdict == Fail })
	if i < 0 || a.Check.Value.Owner != a.Verdict.Owner {
		return nil
	}
	c := Check{RequestsFinding, Warn, "a test from " + a.Asker + " failed, so clients probably fail too: " + steps[i].Seen, steps[i].Do}
	if allRefused && strings.HasPrefix(steps[i].Name, "tcp") {
		c.Verdict, c.Seen = Fail, steps[i].Seen
	}
	return []Check{c}
}
