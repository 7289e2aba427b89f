package gather

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/reports"
)

// A sample contains the sampleFirst most recently changed IPs, and then one IP for each further
// combination of owner, interface and family, up to maxSample. With Scope.Repeated, rotation gives
// half of the first places to the IPs that have waited longest.
const (
	sampleFirst = debugapi.MaxChecks
	maxSample   = 4 * debugapi.MaxChecks
)

// maxFailed is how many IPs of Scope.Failed one Read probes. They fit into one request to each
// announcer, so their timeouts overlap.
const maxFailed = debugapi.MaxChecks

// A Chooser selects the IPs to probe. It receives the election results for all IPs, the most
// urgent first, and may modify that slice.
type Chooser func(reports.Set, []plan.Verdict) []plan.Verdict

// TryAllUsage describes the flag --try-all, by which a command takes All instead of a sample.
const TryAllUsage = "probe every IP, and not only a sample"

// All is a Chooser that selects every announced IP for probing.
func All(_ reports.Set, all []plan.Verdict) []plan.Verdict {
	return slices.DeleteFunc(all, func(v plan.Verdict) bool { return !isAnnounced(v) })
}

// SampleUnaffected is like Sample, but omits the IPs that depend on a node that is down. That outage
// would explain their failure, and the timeouts would only make the user wait.
func SampleUnaffected(set reports.Set, all []plan.Verdict) []plan.Verdict {
	canProbe := probeFilter(set)
	return Sample(set, slices.DeleteFunc(all, func(v plan.Verdict) bool { return !canProbe(v) }))
}

// probeFilter returns a function that reports whether an IP is announced, and depends on no node
// that is down.
func probeFilter(set reports.Set) func(plan.Verdict) bool {
	dependent := set.DependentOnDownNodes(time.Now())
	return func(v plan.Verdict) bool { return isAnnounced(v) && dependent[v.Address] == "" }
}

// Sample is a Chooser that selects a limited number of announced IPs for probing: the most
// urgent, and then one for each further combination of owner, interface and family.
func Sample(_ reports.Set, all []plan.Verdict) (chosen []plan.Verdict) {
	seen := map[string]bool{}
	for _, v := range all {
		kind := fmt.Sprint(v.Owner, v.OwnerLinks, v.Address.Is4())
		wanted := len(chosen) < sampleFirst || !seen[kind] && len(chosen) < maxSample
		if isAnnounced(v) && wanted {
			seen[kind] = true
			chosen = append(chosen, v)
		}
	}
	return chosen
}

// chooseFailed returns the verdicts of the first maxFailed IPs in failed that are announced. Like
// SampleUnaffected, it omits the IPs that depend on a node that is down.
func chooseFailed(set reports.Set, all []plan.Verdict, failed []netip.Addr) (chosen []plan.Verdict) {
	canProbe := probeFilter(set)
	candidates := map[netip.Addr]*plan.Verdict{}
	for i, v := range all {
		if canProbe(v) {
			candidates[v.Address] = &all[i]
		}
	}
	for _, address := range failed {
		if v := candidates[address]; v != nil && len(chosen) < maxFailed {
			chosen = append(chosen, *v)
		}
	}
	return chosen
}

func isAnnounced(v plan.Verdict) bool { return v.Owner != "" || len(v.Routed) > 0 }

func countAnnounced(verdicts []plan.Verdict) (n int) {
	for _, v := range verdicts {
		if isAnnounced(v) {
			n++
		}
	}
	return n
}

// changeTimes records when each Service was last written. The task that reads the Services sets it,
// and the task that chooses the sample waits for it.
type changeTimes struct {
	read      chan struct{} // closed by set
	byService map[string]time.Time
}

func (c *changeTimes) set(services []v1.Service) {
	c.byService = map[string]time.Time{}
	for i := range services {
		c.byService[model.Key(&services[i])] = lastChange(&services[i])
	}
	close(c.read)
}

// lastChange returns when a Service was last written, according to its managedFields. A move of its
// IP to another node counts, because that changes a condition.
func lastChange(svc *v1.Service) time.Time {
	times := []time.Time{svc.CreationTimestamp.Time}
	for _, write := range svc.ManagedFields {
		if write.Time != nil {
			times = append(times, write.Time.Time)
		}
	}
	return slices.MaxFunc(times, time.Time.Compare)
}

// sortNewestFirst waits for set, and sorts verdicts by the last change of their Services. The
// addresses of one Service stay together.
func (c *changeTimes) sortNewestFirst(verdicts []plan.Verdict) {
	<-c.read
	changed := func(v plan.Verdict) (last time.Time) {
		for _, service := range v.Services {
			if at := c.byService[service]; at.After(last) {
				last = at
			}
		}
		return last
	}
	slices.SortStableFunc(verdicts, func(a, b plan.Verdict) int {
		if order := changed(b).Compare(changed(a)); order != 0 {
			return order
		}
		return slices.Compare(a.Services, b.Services)
	})
}
