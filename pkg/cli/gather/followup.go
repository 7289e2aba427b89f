package gather

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
)

// This file decides which probes follow the first round, and merges their results. It has no I/O.

// needsPodProbes reports whether the pods behind an address must be probed directly. That is
// unnecessary if the probes of the address have sampled the pods of each Service, and all succeeded.
func needsPodProbes(p *model.Probe, services []*plan.Service) bool {
	opened := map[string]bool{} // by Service
	for _, c := range p.Compared {
		for _, port := range c.AddressPorts() {
			if port.TimedOut() || port.Refused > 0 || port.State == debugapi.PortClosed {
				return true
			}
			if port.State == debugapi.PortOpen {
				opened[port.Service] = true
			}
		}
	}
	return slices.ContainsFunc(services, func(svc *plan.Service) bool {
		// With affinity, all SYNs of a node reach the same pod. With source ranges, some nodes may
		// not have been probed.
		sampled := opened[svc.Namespace+"/"+svc.Name] && !svc.Affinity && !svc.Restricted
		return len(svc.TCPPorts()) > 0 && !sampled
	})
}

// hasPodOn reports whether one of the Services has a ready pod on one of the nodes.
func hasPodOn(services []*plan.Service, nodes []string) bool {
	for _, svc := range services {
		for _, node := range nodes {
			if slices.Contains(svc.Endpoints.Ready, node) {
				return true
			}
		}
	}
	return false
}

func hasProbes(q debugapi.Question) bool {
	return q.AsClient || len(q.Through) > 0 || len(q.PodsOn) > 0
}

// allTimedOut reports whether every element of checks contains a probe that timed out, and none was
// discarded because the announcer itself was too slow.
func allTimedOut(checks []debugapi.Check) bool {
	for _, c := range checks {
		if !hasProbes(timedOutPaths(c)) || wasTooSlow(c) {
			return false
		}
	}
	return true
}

// wasTooSlow reports whether the announcer has discarded a result because of its own delay.
func wasTooSlow(c debugapi.Check) bool {
	return c.Skipped == debugapi.TooSlow ||
		slices.ContainsFunc(c.AddressPorts(), func(p debugapi.CheckedPort) bool { return p.Why == debugapi.TooSlow }) ||
		slices.ContainsFunc(c.Pods, func(p debugapi.CheckedPod) bool { return p.Why == debugapi.TooSlow })
}

// lowestDiscardedAddress returns the lowest IP for which an announcer was too slow, or the zero Addr.
func lowestDiscardedAddress(byNode map[string][]*probeSet) (lowest netip.Addr) {
	for _, questions := range byNode {
		for _, q := range questions {
			if wasTooSlow(q.result.Value) && (!lowest.IsValid() || q.Address.Less(lowest)) {
				lowest = q.Address
			}
		}
	}
	return lowest
}

// timedOutPaths returns a probe request that repeats each path of c on which a probe timed out.
func timedOutPaths(c debugapi.Check) debugapi.Question {
	q := debugapi.Question{Address: c.Address, AsClient: clientTimedOut(c)}
	for _, n := range c.Through {
		if slices.ContainsFunc(n.Ports, debugapi.CheckedPort.TimedOut) {
			q.Through = append(q.Through, n.Node)
		}
	}
	for _, p := range c.Pods {
		if p.TimedOut() && !slices.Contains(q.PodsOn, p.Node) {
			q.PodsOn = append(q.PodsOn, p.Node)
		}
	}
	return q
}

// clientTimedOut reports whether ARP, NDP or a SYN through the owner timed out.
func clientTimedOut(c debugapi.Check) bool {
	return c.Skipped == debugapi.TooSlow || slices.ContainsFunc(c.Links, func(l debugapi.CheckedLink) bool {
		return l.QueryTimedOut() || slices.ContainsFunc(l.Ports, debugapi.CheckedPort.TimedOut)
	})
}

// replaceTimeouts replaces each result of c that timed out with the result of its repetition. A
// timeout that could not be repeated becomes "not probed". All other results stay, so every timeout
// that remains has happened twice.
func replaceTimeouts(c *debugapi.Check, repeated model.Known[debugapi.Check]) {
	again := repeated.Value
	why := "a probe timed out, and could not be repeated"
	if repeated.Why != "" {
		why += ": " + repeated.Why
	}
	if clientTimedOut(*c) {
		replaceClientTimeouts(c, again, why)
	}
	for i := range c.Through {
		n := &c.Through[i]
		second, _ := find(again.Through, func(other debugapi.CheckedNode) bool { return other.Node == n.Node })
		n.Heard = n.Heard || second.Heard
		replacePortTimeouts(n.Ports, second.Ports, why)
	}
	for i, p := range c.Pods {
		if !p.TimedOut() {
			continue
		}
		second, found := find(again.Pods, func(other debugapi.CheckedPod) bool {
			return other.Service == p.Service && other.Port == p.Port && other.Target == p.Target
		})
		if !found {
			second = p.NotTried(why)
		}
		c.Pods[i] = second
	}
}

// replaceClientTimeouts replaces the timed-out results of the probes that a node sent as a client
// (ARP or NDP, and SYNs through the owner) with their repetition in again. A probe that was not
// repeated is marked as not probed, with the reason why.
func replaceClientTimeouts(c *debugapi.Check, again debugapi.Check, why string) {
	sameName := func(a, b debugapi.CheckedLink) bool { return a.Name == b.Name }
	switch {
	case len(again.Links) == 0:
		c.Links = nil
		c.Skipped = cmp.Or(again.Skipped, why)
	case again.Owner != c.Owner || !slices.EqualFunc(c.Links, again.Links, sameName):
		// The first attempt was discarded, or it took other paths.
		c.Owner, c.StandIn = again.Owner, again.StandIn
		c.Links, c.Skipped = again.Links, again.Skipped
	default:
		for i := range c.Links {
			l, second := &c.Links[i], again.Links[i]
			if l.QueryTimedOut() {
				l.Answers = second.Answers
			}
			l.Hello = l.Hello || second.Hello
			l.Heard = l.Heard || second.Heard
			replacePortTimeouts(l.Ports, second.Ports, why)
		}
	}
}

func replacePortTimeouts(ports, again []debugapi.CheckedPort, why string) {
	for i, p := range ports {
		if !p.TimedOut() {
			continue
		}
		second, found := find(again, func(other debugapi.CheckedPort) bool { return other.Service == p.Service && other.Port == p.Port })
		if !found {
			second = p.NotTried(why)
		}
		ports[i] = second
	}
}

// find returns the first element that matches, and whether there is one.
func find[T any](list []T, matches func(T) bool) (element T, found bool) {
	if i := slices.IndexFunc(list, matches); i >= 0 {
		return list[i], true
	}
	return element, false
}
