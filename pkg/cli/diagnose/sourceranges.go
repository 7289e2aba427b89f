package diagnose

import (
	"cmp"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/servicecheck"
)

const sourceRangesCheck = "source-ranges"

// sourceRanges warns of the Services that have no source range for one of their families. It is a
// check of its own, so that other problems cannot hide these Services.
func sourceRanges(obs observed.State) []finding.Finding {
	var seen []string
	var do string
	services, _ := servicecheck.EvaluateAll(obs)
	for _, s := range services {
		for _, c := range s.Findings {
			if c.Name == servicecheck.RangesFinding {
				seen = append(seen, s.Service+": "+c.Seen)
				do = cmp.Or(do, c.Do)
			}
		}
	}
	if len(seen) == 0 {
		return nil
	}
	if len(seen) > 1 {
		do += "\nkubectl baremetal services -o json lists all, with a finding named " + servicecheck.RangesFinding
	}
	return []finding.Finding{finding.Warning(sourceRangesCheck, finding.Lines(seen), do)}
}
