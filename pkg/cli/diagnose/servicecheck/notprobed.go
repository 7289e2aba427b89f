package servicecheck

import (
	"cmp"
	"maps"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
)

// PartialResult is the result of the other probes of an IP, if no TCP probe has taken its clients' path.
type PartialResult struct {
	ResolutionFailed bool // ARP or NDP has failed
	PodsAnswer       bool // the pods accept direct connections
}

// NotProbed maps each Service that is reported as not probed to the reason.
type NotProbed map[string]string

// FindNotProbed returns the Services that were not probed, except those that are only outside the
// sample. Unless nothing was probed, it also omits the Services that are idle, not served or
// announced by others.
func FindNotProbed(services []Service) NotProbed {
	someProbed := slices.ContainsFunc(services, func(s Service) bool { return s.Probed })
	reasons := NotProbed{}
	for _, s := range services {
		if someProbed && (!s.Healthy() || s.LeftToOthers()) {
			continue
		}
		var why string
		if len(s.Addresses) == 0 {
			why = "it has no IP"
		}
		for _, address := range s.Addresses {
			why = cmp.Or(why, s.NotProbed[address])
		}
		if why != "" {
			reasons[s.Service] = why
		}
	}
	return reasons
}

// OutsideSample reports whether an IP of s was not probed only because it is outside the sample.
func (s Service) OutsideSample() bool {
	return slices.Contains(slices.Collect(maps.Values(s.NotProbed)), "")
}

// Sentences returns one sentence for each reason.
func (n NotProbed) Sentences() []string {
	byReason := finding.NodesByText{}
	for _, service := range slices.Sorted(maps.Keys(n)) {
		byReason.Add(n[service], service)
	}
	return byReason.Sentences("%s not probed: %s")
}
