package ui

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/servicecheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
)

// failures contains the failed probes that the page keeps from one refresh to the next. Without
// them, a broken Service would turn green whenever a refresh has no result for its IP.
type failures map[target]failure

// target is one IP of one Service. The address is 0.0.0.0 or :: while the Service has no IP of that
// family.
type target struct {
	service string
	address netip.Addr
}

// failure is the last conclusive result for a target.
type failure struct {
	uid         types.UID // of the Service that was probed
	finding     finding.Finding
	evidence    evidence
	untestable  string     // why no TCP probe could test the IP at that time, if the Service ruled that out
	probedIP    netip.Addr // differs from the target's address if the Service has changed its IP since
	probedAt    time.Time
	attemptedAt time.Time // later than probedAt if the probes since then were inconclusive
}

// evidence is the kind of probe that has shown a failure. The kind that tests the most of the
// clients' path comes first.
type evidence int

const (
	tcpToIP    evidence = iota
	resolution          // ARP or NDP, while no TCP probe took the clients' path
	tcpToPods           // only the direct probes of pods
)

// evidenceOf returns the kind of probe on which the finding about address rests.
func evidenceOf(s servicecheck.Service, address netip.Addr) evidence {
	switch partial, isPartial := s.Partial[address]; {
	case !isPartial:
		return tcpToIP
	case partial.ResolutionFailed:
		return resolution
	}
	return tcpToPods
}

// probesByAddress indexes the probe results of one refresh.
type probesByAddress map[netip.Addr]*model.Probe

func indexProbes(m *model.Cluster) probesByAddress {
	probes := probesByAddress{}
	for i := range m.Probes.Value {
		probes[m.Probes.Value[i].Verdict.Address] = &m.Probes.Value[i]
	}
	return probes
}

// targetsOf returns a target for each valid IP of s.
func targetsOf(s servicecheck.Service) (targets []target) {
	for _, text := range s.Addresses {
		if address, err := netip.ParseAddr(text); err == nil {
			targets = append(targets, target{s.Service, address})
		}
	}
	return targets
}

// next returns the failures after a refresh that has read m and diagnosed services: the new
// failures, and each failure of f that has not ended.
func (f failures) next(m *model.Cluster, services []servicecheck.Service) failures {
	if len(services) == 0 { // the installation may be unreadable
		return f
	}
	uids := map[string]types.UID{}
	for i := range m.Services.Value {
		uids[model.Key(&m.Services.Value[i])] = m.Services.Value[i].UID
	}
	probes, next := indexProbes(m), f.onCurrentIPs(services)
	maps.DeleteFunc(next, func(t target, old failure) bool { return old.uid != uids[t.service] }) // it was created again
	untestable := observed.New(m).Untestable()
	for _, s := range services {
		neverProbed := s.LeftToOthers() || m.Reports.Plan.ObserveOnly
		for _, t := range targetsOf(s) {
			probe := probes[t.address]
			found, fails := probeFinding(s, t)
			old, failedBefore := next[t]
			obstacle := untestable[observed.ServiceIP{Service: s.Service, Address: t.address}]
			becameUntestable := obstacle != "" && obstacle != old.untestable // as by an edit to only UDP ports
			switch {
			case fails && failedBefore && old.outlastsWeakerFailure(probe, s):
				old.attemptedAt = probe.Time
				next[t] = old
			case fails:
				next[t] = failure{
					uid: uids[s.Service], finding: found, evidence: evidenceOf(s, t.address), untestable: obstacle,
					probedIP: t.address, probedAt: probe.Time, attemptedAt: probe.Time,
				}
			case !failedBefore || neverProbed || becameUntestable:
				delete(next, t)
			case probe == nil || !slices.Contains(probe.Verdict.Services, s.Service):
				// There is no result, or the announcer still has the Service that had the IP before.
			case old.isEndedBy(probe, s):
				delete(next, t)
			default:
				old.attemptedAt = probe.Time
				next[t] = old
			}
		}
	}
	return next
}

// onCurrentIPs returns the failures of the Services that still exist. If a Service has lost the IP
// that failed, the failure moves to its IPs of the same family.
func (f failures) onCurrentIPs(services []servicecheck.Service) failures {
	current := map[string][]target{}
	for _, s := range services {
		current[s.Service] = targetsOf(s)
	}
	moved := failures{}
	for _, t := range f.longestWaitingFirst() {
		targets, exists := current[t.service]
		switch {
		case !exists:
		case slices.Contains(targets, t):
			moved[t] = f[t]
		default:
			for _, successor := range t.successors(targets) {
				if _, taken := moved[successor]; !taken {
					moved[successor] = f[t]
				}
			}
		}
	}
	return moved
}

// successors returns the elements of targets that have the IP family of t. If there is none, it
// returns a target with that family's unspecified address.
func (t target) successors(targets []target) []target {
	sameFamily := slices.DeleteFunc(slices.Clone(targets), func(other target) bool { return other.address.Is4() != t.address.Is4() })
	switch {
	case len(sameFamily) > 0:
		return sameFamily
	case t.address.Is4():
		return []target{{t.service, netip.IPv4Unspecified()}}
	}
	return []target{{t.service, netip.IPv6Unspecified()}}
}

// probeFinding returns the finding about the probes of t in this refresh, and whether they failed.
func probeFinding(s servicecheck.Service, t target) (finding.Finding, bool) {
	for _, found := range s.FindingsAbout(t.address) {
		if found.Name == servicecheck.RequestsFinding {
			return found, true
		}
	}
	return finding.Finding{}, false
}

// isEndedBy reports whether probe, which has led to no finding about s, ends the failure. It does
// if the kind of probe that had failed has passed, or if s can no longer be probed for a lasting reason.
func (f failure) isEndedBy(probe *model.Probe, s servicecheck.Service) bool {
	// The probes of a Service that is not served for another reason are not evaluated.
	if !s.Healthy() || !probe.Time.After(f.probedAt) {
		return false
	}
	partial, isPartial := s.Partial[probe.Verdict.Address]
	switch {
	case !isPartial, f.evidence == tcpToPods && partial.PodsAnswer:
		return true
	case probe.Incomplete:
		return false
	case f.evidence == resolution && len(probe.Check.Value.Links) > 0:
		return true
	}
	return f.evidence == tcpToPods || !probe.DuringOutage()
}

// outlastsWeakerFailure reports whether f stays although probe has led to a new finding about s. If, for
// example, a failure of the pods replaced a failure of the IP during an outage, the pods' repair would
// end both.
func (f failure) outlastsWeakerFailure(probe *model.Probe, s servicecheck.Service) bool {
	isWeaker := evidenceOf(s, probe.Verdict.Address) > f.evidence
	return isWeaker && (probe.Incomplete || probe.DuringOutage())
}

// addresses returns the IPs to probe again. The IP that has waited longest comes first.
func (f failures) addresses() (addresses []netip.Addr) {
	for _, t := range f.longestWaitingFirst() {
		if !t.address.IsUnspecified() {
			addresses = append(addresses, t.address)
		}
	}
	return slices.Compact(addresses)
}

// longestWaitingFirst returns the targets, sorted by the time of their last probe.
func (f failures) longestWaitingFirst() []target {
	return slices.SortedFunc(maps.Keys(f), func(a, b target) int {
		return cmp.Or(f[a].attemptedAt.Compare(f[b].attemptedAt), a.address.Compare(b.address))
	})
}

// addTo returns s with the findings of its failures that this refresh has not repeated.
func (f failures) addTo(s servicecheck.Service) servicecheck.Service {
	for _, t := range targetsOf(s) {
		old, failed := f[t]
		current, _ := probeFinding(s, t)
		if !failed || current == old.finding || !s.Healthy() {
			continue
		}
		if old.probedIP != t.address {
			old.finding.Seen = "at its previous IP " + old.probedIP.String() + ", " + old.finding.Seen
		}
		s.Findings = slices.Concat([]finding.Finding{old.finding}, s.Findings)
	}
	return s
}

// probedAt returns the time of the oldest failed probe of s, or else of its oldest passed probe. It
// returns the zero time if there is neither.
func (f failures) probedAt(s servicecheck.Service, probes probesByAddress) time.Time {
	var failed, passed []time.Time
	for _, t := range targetsOf(s) {
		if old, found := f[t]; found {
			failed = append(failed, old.probedAt)
		} else if s.Probed {
			passed = append(passed, probes[t.address].Time)
		}
	}
	switch {
	case len(failed) > 0:
		return slices.MinFunc(failed, time.Time.Compare)
	case len(passed) > 0:
		return slices.MinFunc(passed, time.Time.Compare)
	}
	return time.Time{}
}
