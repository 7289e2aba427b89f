package diagnose

import (
	"fmt"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/serviceproxy"
)

// backend is what is known of the pods behind a Service whose port does not open.
type backend struct {
	port  v1.ServicePort // zero if the Service was not read
	pods  []*v1.Pod
	nodes []string // that have a pod to which the owner may send a request

	// policy names a NetworkPolicy that selects the pods, unless one of those admits everybody.
	// admitsAddresses tells whether one admits a block of addresses, which may be the clients'.
	policy          string
	admitsAddresses bool
}

func (a attempt) backend(tried debugapi.CheckedPort) (b backend) {
	key := tried.Service
	for _, s := range a.facts.Fleet.Plan.World.Services {
		if s.Namespace+"/"+s.Name != key {
			continue
		}
		b.nodes = s.Endpoints.Ready
		if s.Local {
			b.nodes = []string{a.Verdict.Owner}
		}
	}
	svc := a.facts.service(key)
	if svc == nil {
		return b
	}
	for _, p := range svc.Spec.Ports {
		if p.Protocol == v1.ProtocolTCP && p.Port == int32(tried.Port) {
			b.port = p
		}
	}
	b.pods = a.facts.podsOf(svc)
	if len(b.pods) > 0 {
		b.policy, b.admitsAddresses = restriction(a.facts.NetworkPolicies[svc.Namespace], b.pods[0].Labels)
	}
	return b
}

// restriction names a policy that restricts who may connect to a pod, and tells whether one
// admits a block of addresses. It does not compare ports.
func restriction(policies []networking.NetworkPolicy, pod labels.Set) (name string, admitsAddresses bool) {
	for _, p := range policies {
		selector, err := metav1.LabelSelectorAsSelector(&p.Spec.PodSelector)
		if err != nil || !selector.Matches(pod) || !slices.Contains(p.Spec.PolicyTypes, networking.PolicyTypeIngress) {
			continue
		}
		if !admitsAddresses {
			name = p.Name
		}
		for _, rule := range p.Spec.Ingress {
			if len(rule.From) == 0 {
				return "", false
			}
			admitsAddresses = admitsAddresses || slices.ContainsFunc(rule.From, func(from networking.NetworkPolicyPeer) bool { return from.IPBlock != nil })
		}
	}
	return name, admitsAddresses
}

// portStep judges the SYNs to one port. One lost SYN is only a warning.
func portStep(a attempt, l debugapi.CheckedLink, p debugapi.CheckedPort) Check {
	name, owner := "tcp", a.Verdict.Owner
	if p.Port != 0 {
		name = fmt.Sprint("tcp/", p.Port)
	}
	count := ""
	if p.Sent > 0 { // an older announcer stops at the first answer, and does not count
		count = fmt.Sprintf(": %d of %d SYNs answered", p.Opened, p.Sent)
	}
	switch untestable := a.facts.proxy.WhyNot(serviceproxy.TestBySYN); {
	case untestable != "":
		return unknown(name, p.Service+" cannot be tested from a node: "+untestable, "try it from a client")
	case p.State == debugapi.PortNotTried:
		return unknown(name, p.Service+" is not tried: "+p.Why, "try it from a client")
	case p.State == debugapi.PortClosed || p.Refused > 0:
		return refused(name, a, p)
	case p.State == debugapi.PortOpen && p.Opened == p.Sent && len(l.Answers) == 0:
		return Check{name, OK, fmt.Sprintf("%s opens through %s for a sender that already knows its MAC%s", p.Service, owner, count), ""}
	case p.State == debugapi.PortOpen && p.Opened == p.Sent:
		return Check{name, OK, fmt.Sprintf("%s opens through %s%s", p.Service, owner, count), ""}
	case p.State == debugapi.PortOpen && p.Opened == p.Sent-1 && Worst(a.findings[p.Service]) != Fail:
		return Check{name, Warn, fmt.Sprintf("%s mostly opens through %s%s", p.Service, owner, count), "check again: one packet may have been lost"}
	case p.State == debugapi.PortSilent && len(l.Answers) == 0 && a.heldBack() != "":
		return unknown(name, p.Service+" gives no reply yet", "")
	case p.State == debugapi.PortSilent && len(l.Answers) == 0 && !l.Hello:
		return unknown(name, p.Service+" gives no reply, as the owner is not heard at all", "")
	}
	c := Check{name, Fail, fmt.Sprintf("%s gives no reply through %s%s", p.Service, owner, count), ""}
	if p.Opened > 0 {
		c.Seen = fmt.Sprintf("%s opens only sometimes through %s%s", p.Service, owner, count)
	}
	c.Verdict, c.Do = whySilent(a, p, a.backend(p))
	return c
}

// refused judges a port that has answered SYNs with resets.
func refused(name string, a attempt, p debugapi.CheckedPort) Check {
	owner, b := a.Verdict.Owner, a.backend(p)
	c := Check{name, Fail, fmt.Sprintf("%s is refused through %s", p.Service, owner), ""}
	if p.Sent > 0 {
		c.Seen += fmt.Sprintf(": %d of %d SYNs were reset", p.Refused, p.Sent)
	}
	if unnamedPort(b.port, b.pods) != nil {
		return c // a finding about the Service is the cause
	}
	target, port := targetOf(b.port, b.pods), "the Service's targetPort"
	if target != 0 {
		port = fmt.Sprintf("port %d, %s", target, port)
	}
	declared := declaredPorts(b.pods, v1.ProtocolTCP)
	isDeclared := slices.ContainsFunc(declared, func(p v1.ContainerPort) bool { return p.ContainerPort == target })
	if len(declared) > 0 && !isDeclared && p.Opened == 0 {
		c.Do = describePorts(declared) + ", and not " + port + ": correct that, or the pods"
		return c
	}
	pods := "the pods"
	if p.Opened > 0 {
		pods = "some pods that the selector matches"
	}
	c.Do = undecided{
		possible: []string{
			pods + " do not listen on " + port + ", or only on localhost (the reset comes from a pod's address)",
			"a firewall or the service proxy on " + owner + " rejects it (no SYN leaves for a pod)",
		},
		test: b.capture(owner, p.Port),
	}.String()
	return c
}

// capture returns the command that shows the SYNs to a port before and after their translation.
func (b backend) capture(owner string, port uint16) string {
	filter := fmt.Sprint("tcp port ", port)
	switch target := targetOf(b.port, b.pods); {
	case target == 0:
		filter += " or TARGETPORT"
	case target != int32(port):
		filter += fmt.Sprint(" or ", target)
	}
	return capture(owner, "any", filter)
}

// whySilent names the cause of SYNs without a reply if there is evidence for one, and otherwise
// lists the possible ones.
func whySilent(a attempt, p debugapi.CheckedPort, b backend) (Verdict, string) {
	link := hostLink(a.facts.Fleet.Summaries[a.Verdict.Owner], ownerLink(&a.Verdict))
	switch {
	case Worst(a.findings[p.Service]) == Fail || unnamedPort(b.port, b.pods) != nil:
		return Fail, "" // the finding is the cause
	case p.Opened > 0 && slices.ContainsFunc(a.findings[p.Service], func(c Check) bool { return c.Name == AvoidedFinding }):
		return Warn, "the nftables table drops the SYNs that would go to the dead node; a client sends its SYN again"
	case a.facts.sameMAC(a.Verdict.Owner, link.Name) != "":
		return Fail, sameMACRemedy
	case b.policy != "" && b.admitsAddresses:
		return Warn, fmt.Sprintf("NetworkPolicy %s may admit your clients, and keep %s out: try it from a client", b.policy, a.Asker)
	case b.policy != "":
		return Fail, "NetworkPolicy " + b.policy + " admits nobody from outside the cluster: add an ingress rule for your clients"
	}
	return Fail, silentCauses(a, p, b, link).String()
}

// silentCauses says how far unanswered SYNs got, and what may have dropped them. The proxy chooses
// a pod for each SYN, and the asking node does not see which.
func silentCauses(a attempt, p debugapi.CheckedPort, b backend, link debugapi.HostLink) undecided {
	owner := a.Verdict.Owner
	elsewhere := slices.DeleteFunc(slices.Clone(b.nodes), func(node string) bool { return node == owner })
	u := undecided{differences: a.facts.differences(owner, link.Name), test: b.capture(owner, p.Port)}

	// That is known to break only pod networks that are routed via the bridge, and no node reports that.
	if sysctl := debugapi.BridgeFilterOf(a.Verdict.Address); link.Sysctls[sysctl] == 1 && len(elsewhere) > 0 {
		u.possible = append(u.possible, fmt.Sprintf("%s is a bridge with net.bridge.%s=1, which breaks requests to pods that are routed via %s: "+
			"check this first, by docs/troubleshooting.md#an-address-on-a-bridge", onLink(owner, link.Name), sysctl, link.Name))
	}
	if p.Opened > 0 {
		u.reached = "requests get through " + owner + " to at least one pod"
	} else {
		u.reached = a.Asker + " reaches " + owner + ", but no pod answers"
		u.possible = append(u.possible,
			"a filter in front of "+owner+" drops the port (no SYN arrives)",
			"a firewall on "+owner+" drops it, or its service proxy lacks the rules (no SYN leaves for a pod)")
	}
	switch {
	case len(b.nodes) == 0:
	case len(elsewhere) == 0:
		u.reached += "; the requests go only to pods on " + owner + " itself"
	case len(elsewhere) == len(b.nodes):
		u.reached += "; all pods are on other nodes: " + sanitize.Few(elsewhere)
	default:
		u.reached += "; there are pods on " + owner + " itself, and on " + sanitize.Few(elsewhere)
	}
	if len(elsewhere) > 0 {
		u.possible = append(u.possible, "a route, tunnel or firewall of the pod network fails between the nodes (no pod of some other node answers)")
	}
	u.possible = append(u.possible, "a pod hangs, or a network policy drops its requests (SYNs leave for that pod, and it does not answer)")
	if p.Opened > 0 {
		u.possible = append(u.possible, "the network loses packets (a pod answers only sometimes)")
	}
	return u
}

// requests sums up an attempt for status, as a finding about one Service. A node is not a
// client, and a firewall may keep just nodes out, so only refusals at all ports count as a failure.
func requests(a attempt, service string) []Check {
	var steps []Check
	allRefused := true
	for _, l := range a.Check.Value.Links {
		steps = append(steps, answerStep(a, l))
		for _, p := range l.Ports {
			if p.Service == service && a.tested(p) {
				step := portStep(a, l, p)
				step.Seen = fmt.Sprintf("port %d%s", p.Port, strings.TrimPrefix(step.Seen, service))
				steps, allRefused = append(steps, step), allRefused && p.State == debugapi.PortClosed
			}
		}
	}
	i := slices.IndexFunc(steps, func(c Check) bool { return c.Verdict == Fail && c.Do != "" }) // without a remedy, a finding has the cause
	if i < 0 || a.Check.Value.Owner != a.Verdict.Owner {
		return nil
	}
	c := Check{RequestsFinding, Warn, "a test from " + a.Asker + " failed: " + steps[i].Seen, steps[i].Do}
	if allRefused && strings.HasPrefix(steps[i].Name, "tcp") {
		c.Verdict, c.Seen = Fail, steps[i].Seen
	}
	return []Check{c}
}

// tested tells whether SYNs went to a port as a client's do.
func (a attempt) tested(p debugapi.CheckedPort) bool {
	return p.State != debugapi.PortNotTried && a.facts.proxy.WhyNot(serviceproxy.TestBySYN) == ""
}

// untestedServices returns those of the probed Services of which no port could be tested.
func untestedServices(f facts) (names []string) {
	tested := map[string]bool{}
	for _, a := range f.attempts(nil) {
		for _, l := range a.Check.Value.Links {
			for _, p := range l.Ports {
				tested[p.Service] = tested[p.Service] || a.tested(p)
			}
		}
		names = append(names, a.Verdict.Services...)
	}
	return slices.DeleteFunc(distinct(names), func(name string) bool { return tested[name] })
}
