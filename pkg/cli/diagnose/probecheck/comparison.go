package probecheck

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/serviceproxy"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/servicecheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/locate"
)

// This file groups the announcers' probe results into comparisons, which package locate evaluates.

// tallyOf returns how many connection attempts to a port were sent, accepted and refused.
func tallyOf(p debugapi.CheckedPort) locate.Tally {
	return locate.Tally{Sent: p.Sent, Opened: p.Opened, Refused: p.Refused}
}

// ownerIsReachable reports whether the probing node has received any packet from the IP's owner on
// interface l, other than replies to its SYNs.
func ownerIsReachable(l debugapi.CheckedLink) bool { return len(l.Answers) > 0 || l.Hello || l.Heard }

// compare groups the probe results of all nodes by Service and port, and locates the fault in each
// group. It returns nil if the IP was moving to another node during the probe.
func (r Result) compare(cache backendCache) (out []locate.Comparison) {
	moving := r.Check.Value.Links != nil && r.Check.Value.Owner != r.Verdict.Owner
	if moving {
		return nil
	}
	for _, service := range r.Verdict.Services {
		byPort := r.comparisonsOf(service)
		for _, port := range slices.Sorted(maps.Keys(byPort)) {
			c := byPort[port]
			slices.SortStableFunc(c.Pods, func(x, y locate.Probe) int { return cmp.Or(cmp.Compare(x.Node, y.Node), x.Target.Compare(y.Target)) })
			c.Backends = cache.backends(service, port)
			if !r.causeIsKnown(c) {
				c.Fault = locate.Locate(*c)
			}
			out = append(out, *c)
		}
	}
	return out
}

// comparisonsOf collects the probes of one Service, by port.
func (r Result) comparisonsOf(service string) map[uint16]*locate.Comparison {
	empty, podNames := r.emptyComparison(service), podNames(r.obs, service)
	byPort := map[uint16]*locate.Comparison{}
	at := func(port uint16) *locate.Comparison {
		if byPort[port] == nil {
			byPort[port] = new(empty)
			byPort[port].Port = port
		}
		return byPort[port]
	}
	isEntry := func(node string) bool {
		return slices.Contains(empty.Serving, node) || slices.Contains(empty.Standby, node)
	}
	addThrough := func(from, node string, heard bool, ports []debugapi.CheckedPort) {
		for _, p := range ports {
			t := locate.Probe{From: from, Node: node, Tally: tallyOf(p)}
			arrived := heard || t.Opened+t.Refused > 0 // otherwise the two nodes may be on different LANs
			if p.Service == service && r.tested(p) && arrived && isEntry(node) {
				c := at(p.Port)
				c.Through = append(c.Through, t)
				c.NodePort = p.NodePort
				if p.NodePort != 0 && p.State == debugapi.PortSilent && !p.NodePortSilent {
					c.ResetsNodePort = append(c.ResetsNodePort, node)
				}
			}
		}
	}
	for _, from := range slices.Sorted(maps.Keys(r.Compared)) {
		answer := r.Compared[from]
		for _, l := range answer.Links {
			addThrough(from, answer.Owner, ownerIsReachable(l), l.Ports)
		}
		for _, n := range answer.Through {
			addThrough(from, n.Node, n.Heard, n.Ports)
		}
		for _, p := range answer.Pods {
			t := locate.Probe{
				From: from, Node: p.Node, Pod: cmp.Or(podNames[p.Target.Addr()], p.Target.Addr().String()), Target: p.Target,
				Tally: locate.Tally{Sent: p.Sent, Opened: p.Opened, Refused: p.Refused},
			}
			getsRequests := !empty.Plan.Local || t.OnOwnNode() && isEntry(from)
			if p.Service == service && p.Sent > 0 && getsRequests {
				at(p.Port).Pods = append(at(p.Port).Pods, t)
			}
		}
	}
	return byPort
}

// emptyComparison returns a Comparison without probes, in which only the fields that are the same
// for all ports of the Service are set.
func (r Result) emptyComparison(service string) locate.Comparison {
	c := locate.Comparison{Service: service, Serving: []string{}, Standby: []string{}, Through: locate.Probes{}, Pods: locate.Probes{}}
	for _, s := range r.obs.Reports.Plan.World.Services {
		if slices.Contains(s.Addresses, r.Verdict.Address) && s.Namespace+"/"+s.Name == service {
			c.Plan = s
		}
	}
	c.Cilium = r.obs.ServiceProxy == serviceproxy.Cilium || r.obs.ServiceProxy == serviceproxy.MaybeCilium
	c.Masquerades = !c.Plan.Local && !r.obs.ServiceProxy.ReplacesKubeProxy() && !c.Cilium
	namespace, _, _ := strings.Cut(service, "/")
	_, listed := r.obs.NetworkPolicies[namespace]
	c.PoliciesRead = listed && r.obs.OtherPolicies.Why == "" && r.obs.Service(service) != nil
	c.OtherPolicyAPI, _ = otherPolicyAPI(r.obs, namespace)
	c.OnlyNetworkPolicies = c.PoliciesRead && c.OtherPolicyAPI == ""
	c.Unread = unreadList(r.obs, service)
	for _, answer := range r.Compared {
		c.ReadyPods = max(c.ReadyPods, answer.ReadyPods[service])
	}
	for _, e := range r.Entries {
		lacksPod := c.Plan.Local && !slices.Contains(c.Plan.Endpoints.Ready, e.Node)
		switch {
		case lacksPod && e.Node != r.Verdict.Owner: // it receives requests only for another Service on this IP
		case e.Standby:
			c.Standby = append(c.Standby, e.Node)
		default:
			c.Serving = append(c.Serving, e.Node)
		}
	}
	return c
}

// podNames maps the IPs of a Service's pods to the pods' names. It is empty if the pods were not
// read.
func podNames(obs observed.State, service string) map[netip.Addr]string {
	names := map[netip.Addr]string{}
	for _, p := range backendOf(obs, service, 0).pods {
		for _, ip := range p.Status.PodIPs {
			if address, err := netip.ParseAddr(ip.IP); err == nil {
				names[address] = p.Name
			}
		}
	}
	return names
}

// causeIsKnown reports whether another finding already explains failures at the port of c. Locating
// the fault would then only show a symptom.
func (r Result) causeIsKnown(c *locate.Comparison) bool {
	b := backendOf(r.obs, c.Service, c.Port)
	return r.failedTooEarly(*c) || r.avoidsDeadNode(c.Service) || finding.Worst(r.findings[c.Service]) == finding.Fail || servicecheck.UnnamedPort(b.port, b.pods) != nil
}

// failedTooEarly reports whether no probe of c opened a connection, while the owner had not started
// to announce the IP. Such probes prove nothing, because kube-proxy may not have its rules yet.
func (r Result) failedTooEarly(c locate.Comparison) bool {
	return r.whyNotResponding() != "" && c.Served().Sum().Opened == 0
}

func (r Result) avoidsDeadNode(service string) bool {
	return slices.ContainsFunc(r.findings[service], func(c finding.Finding) bool { return c.Name == servicecheck.AvoidedFinding })
}

// tested reports whether the probe result p is meaningful: SYNs were sent, and the service proxy
// handles them like a client's.
func (r Result) tested(p debugapi.CheckedPort) bool {
	return p.State != debugapi.PortNotTried && r.obs.ServiceProxy.WhyNot(serviceproxy.TestBySYN) == ""
}

// backend is one port of a Service, and the pods behind it.
type backend struct {
	port v1.ServicePort // zero if the Service was not read
	pods []*v1.Pod
}

func backendOf(obs observed.State, service string, port uint16) (b backend) {
	svc := obs.Service(service)
	if svc == nil {
		return b
	}
	return backend{tcpPort(svc, port), obs.SelectedPods(svc)}
}

// tcpPort returns the TCP port of svc with the given number, or the zero value if there is none.
func tcpPort(svc *v1.Service, port uint16) v1.ServicePort {
	for _, p := range svc.Spec.Ports {
		if p.Protocol == v1.ProtocolTCP && p.Port == int32(port) {
			return p
		}
	}
	return v1.ServicePort{}
}
