package gather

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/reports"
)

// A sample contains the sampleFirst most recently changed IPs, and then one IP for each further
// combination of owner, interface and family, up to maxSample. With Scope.Repeated, rotation decides
// which IPs get the first places.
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
