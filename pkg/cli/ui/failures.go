package ui

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/servicecheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
)

// failures contains the failed probes that the page keeps from one refresh to the next. Without
// them, a broken Service would turn green whenever a refresh has no result for its IP.
type failures map[target]failure

// target is one IP of one Service.
type target struct {
	service string
	address netip.Addr
}

// failure is the last conclusive result for a target.
type failure struct {
	finding     finding.Finding
	probedAt    time.Time
	attemptedAt time.Time // later than probedAt if the probes since then were inconclusive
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
	probes, next := indexProbes(m), failures{}
	for _, s := range services {
		neverProbed := s.LeftToOthers() || m.Reports.Plan.ObserveOnly
		for _, t := range targetsOf(s) {
			probe := probes[t.address]
			found, fails := probeFinding(s, t)
			old, failedBefore := f[t]
			switch {
			case fails:
				next[t] = failure{found, probe.Time, probe.Time}
			case !failedBefore || neverProbed:
			case probe == nil:
				next[t] = old
			case !old.isEndedBy(probe, s):
				next[t] = failure{old.finding, old.probedAt, probe.Time}
			}
		}
	}
	return next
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
// if it has passed, or if it shows that s can no longer be probed, as with source ranges.
func (f failure) isEndedBy(probe *model.Probe, s servicecheck.Service) bool {
	// The probes of a Service that is not served for another reason are not evaluated.
	if !s.Healthy() || !probe.Time.After(f.probedAt) {
		return false
	}
	_, notProbed := s.NotProbed[probe.Verdict.Address.String()]
	return !notProbed || !probe.Incomplete
}

// addresses returns the IPs to probe again. The IP that has waited longest comes first.
func (f failures) addresses() (addresses []netip.Addr) {
	longestWait := func(a, b target) int {
		return cmp.Or(f[a].attemptedAt.Compare(f[b].attemptedAt), a.address.Compare(b.address))
	}
	for _, t := range slices.SortedFunc(maps.Keys(f), longestWait) {
		addresses = append(addresses, t.address)
	}
	return slices.Compact(addresses)
}

// addTo returns s with the findings of its failures that this refresh has not repeated.
func (f failures) addTo(s servicecheck.Service) servicecheck.Service {
	for _, t := range targetsOf(s) {
		old, failed := f[t]
		_, repeated := probeFinding(s, t)
		if failed && !repeated && s.Healthy() {
			s.Findings = slices.Concat([]finding.Finding{old.finding}, s.Findings)
		}
	}
	return s
}

// probedAt returns the time of the oldest probe on which the state of s rests, or the zero time if
// there is none.
func (f failures) probedAt(s servicecheck.Service, probes probesByAddress) time.Time {
	var failed, passed []time.Time
	for _, t := range targetsOf(s) {
		if old, found := f[t]; found {
			failed = append(failed, old.probedAt)
		} else if s.Probed {
			passed = append(passed, probes[t.address].Time)
		}
	}
	cause, _ := s.Cause()
	switch {
	case !s.Healthy() && cause.Name != servicecheck.RequestsFinding: // no probe decides its state
		return time.Time{}
	case len(failed) > 0:
		return slices.MinFunc(failed, time.Time.Compare)
	case len(passed) > 0:
		return slices.MinFunc(passed, time.Time.Compare)
	}
	return time.Time{}
}
