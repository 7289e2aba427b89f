package probecheck

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/serviceproxy"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/servicecheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/locate"
)

// This file reports which Services were probed along their clients' path, and why the others were not.

// probed reports whether a Service was probed along the path that its clients use. Probes that a
// NetworkPolicy may block on purpose do not count, nor do probes that failed too early, unless the
// lack of an ARP or NDP reply is reported for them.
func (r Result) probed(service string) bool {
	_, reported := failedResolution(r)
	return slices.ContainsFunc(r.ports(service), func(c locate.Comparison) bool {
		discarded := r.failedTooEarly(c) && !reported
		return c.Served().Sum().Sent > 0 && c.Fault.Certainty != locate.Intended && !discarded
	})
}

// markProbed sets Probed, NotProbed and Partial in each Service.
func markProbed(obs observed.State, services []servicecheck.Service, results []Result) {
	byAddress := map[netip.Addr]*Result{}
	for i := range results {
		byAddress[results[i].Verdict.Address] = &results[i]
	}
	dependent, untestable := obs.Reports.DependentOnDownNodes(obs.Now), obs.Untestable()
	for i := range services {
		s := &services[i]
		s.NotProbed, s.Partial = map[string]string{}, map[netip.Addr]servicecheck.PartialResult{}
		for _, text := range s.Addresses {
			address, _ := netip.ParseAddr(text) // an invalid IP is neither announced nor probed
			switch r := byAddress[address]; {
			case r == nil:
				obstacle := cmp.Or(untestable[observed.ServiceIP{Service: s.Service, Address: address}], dependent[address])
				s.NotProbed[text] = whyNotSelected(obs, address, obstacle)
			case !r.probed(s.Service):
				s.NotProbed[text] = r.whyNotProbed(s.Service)
				_, resolutionFailed := failedResolution(*r)
				s.Partial[address] = servicecheck.PartialResult{ResolutionFailed: resolutionFailed, PodsAnswer: r.podsAnswer(s.Service)}
			}
		}
		s.Probed = len(s.Addresses) > 0 && len(s.NotProbed) == 0
	}
}

// whyNotSelected returns why no probe of address was requested, or "" if it is only outside the
// sample. obstacle is why a probe would have proved nothing, or "".
func whyNotSelected(obs observed.State, address netip.Addr, obstacle string) string {
	switch v := obs.Reports.Verdict(address); {
	case obs.Reports.Err != nil:
		return finding.NoAnnouncer
	case obs.Probes.Why != "":
		return obs.Probes.Why
	case v.Reason == plan.AnnouncedByOthers:
		return "another program announces the IP"
	case v.Owner == "" && len(v.Routed) == 0:
		return "no node announces the IP"
	case obstacle != "":
		return obstacle
	case obs.Sampled:
		return ""
	}
	return "the next probes are due within a minute" // the results of an earlier read were reused
}

// whyNotProbed returns why none of the requested probes of a Service has taken its clients' path.
func (r Result) whyNotProbed(service string) string {
	ports := r.ports(service)
	why := cmp.Or(r.obs.ServiceProxy.WhyNot(serviceproxy.TestBySYN), r.skippedPort(service).Why)
	switch {
	case slices.ContainsFunc(ports, func(c locate.Comparison) bool { return c.Fault.Certainty == locate.Intended }):
		return "a NetworkPolicy may block the probes"
	case why == "" && slices.ContainsFunc(ports, r.failedTooEarly):
		why = r.whyNotResponding()
	case why == "":
		why = r.whyNoSource()
	}
	if r.podsAnswer(service) {
		why += "; the pods answer"
	}
	return why
}

// podsAnswer reports whether the pods of a Service were probed directly, and answer at each probed port.
func (r Result) podsAnswer(service string) bool {
	ports := r.ports(service)
	return len(ports) > 0 && !slices.ContainsFunc(ports, func(c locate.Comparison) bool { return !c.PodsAnswer() })
}

// whyNoSource returns why no node has delivered a probe to a node that serves the IP.
func (r Result) whyNoSource() string {
	v, check := &r.Verdict, r.Check.Value
	failedRequest := r.describeFailedRequest()
	running := slices.DeleteFunc(r.obs.LiveNodes(), debugapi.NodeSet{Names: r.MissingAnnouncers}.Has)
	switch {
	case r.obs.Reports.OwnerUncertain(v.Address, v.Owner):
		return "the announcers cannot reach each other"
	case len(r.obs.LiveNodes()) == 1:
		return "a probe of the IP needs a second running node"
	case r.onlyRouted() && !v.LacksSessions() && failedRequest != "":
		return failedRequest
	case r.onlyRouted() && len(r.Entries) == 0:
		return "no reachable node advertises the IP"
	case r.onlyRouted() && len(running) == 1:
		return "a probe of the IP needs a second running announcer"
	case r.onlyRouted():
		return "that needs an announcer on the same LAN as an advertising node"
	case r.ClientNode == "":
		return "no other node in the owner's network has an announcer that can send a probe"
	case r.Check.Why != "" || check.Skipped != "":
		return r.ClientNode + " sent no probe: " + r.Check.Why + check.Skipped
	case check.Owner != v.Owner:
		return "the IP is moving to another node"
	}
	return r.ClientNode + " gets no reply from " + v.Owner
}

// describeFailedRequest names the first node that has failed a request for probes, or else that got
// none because its announcer is a member and does not respond. It returns "" if there is no such node.
func (r Result) describeFailedRequest() string {
	if len(r.FailedRequests) > 0 {
		node := slices.Min(slices.Collect(maps.Keys(r.FailedRequests)))
		return node + " sent no probe: " + r.FailedRequests[node]
	}
	for _, node := range r.MissingAnnouncers {
		if why := r.obs.Reports.Unread[node]; why != "" && !r.obs.Problems.Explains(node) {
			return node + " sent no probe: " + why
		}
	}
	return ""
}

// CountProbed returns the number of Services whose IPs were all probed.
func CountProbed(services []servicecheck.Service) (n int) {
	for i := range services {
		if services[i].Probed {
			n++
		}
	}
	return n
}

// DescribeProbed returns a phrase such as "probed 8 of 20" for the probed Services. If --try-all
// would probe more, a second line mentions that flag.
func DescribeProbed(services []servicecheck.Service) string {
	text := fmt.Sprintf("probed %d of %d", CountProbed(services), len(services))
	if slices.ContainsFunc(services, servicecheck.Service.OutsideSample) {
		text += "\nthe sample has the most recently changed Services (--try-all probes all)"
	}
	return text
}
