package diagnose

import (
	"cmp"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/internal/sourceranges"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/servicecheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
)

const sourceRangesCheck = "source-ranges"

// sourceRanges warns of the Services whose source ranges may exclude more clients than their owners
// expect. It is a check of its own, so that other problems cannot hide these Services, and make
// deploy can show it.
func sourceRanges(obs observed.State) []finding.Finding {
	found := slices.Concat(closedFamilies(obs), closedByUpgrade(obs))
	if len(found) == 0 {
		return nil
	}
	merged := finding.Merge(found)
	if len(found) > 1 {
		merged.Do = found[0].Do + "\n" + found[1].Do // the first advice ends with a command
	}
	return []finding.Finding{merged}
}

// closedByUpgrade lists the places that an announcer of v0.15.0 leaves open to every client, and that
// this release's nftables rules close. No other command lists them, so the list is not shortened.
func closedByUpgrade(obs observed.State) []finding.Finding {
	var old []string
	for node, s := range obs.Reports.Summaries {
		if node != "" && !s.HasRangeFilter {
			old = append(old, node)
		}
	}
	unknown := len(obs.Summaries) == 0 && len(old) == 0 && obs.AnnouncersCanRun()
	if len(old) == 0 && !unknown || obs.ServiceProxy.ReplacesKubeProxy() {
		return nil
	}
	var places []string
	for i := range obs.Services.Value {
		svc := &obs.Services.Value[i]
		if e := servicecheck.ExposureOf(svc, obs.ServiceProxy); !e.IsEmpty() && !sourceranges.Of(svc).DenyList {
			places = append(places, model.Key(svc)+": "+e.String())
		}
	}
	if len(places) == 0 {
		return nil
	}
	seen := "the upgrade closes these to clients outside the Service's source ranges:\n" + strings.Join(places, "\n")
	const do = "add the outside proxies and monitors that use them to spec.loadBalancerSourceRanges, and the pods that cross a router to a node port\n" +
		"that field overrides the annotation, so move any annotated ranges there too"
	if unknown {
		return []finding.Finding{finding.Inconclusive(sourceRangesCheck, finding.NoAnnouncer+"; if they are older than v0.16.0, "+seen, do)}
	}
	return []finding.Finding{finding.Warning(sourceRangesCheck, "the announcer is older than v0.16.0 on "+finding.List(finding.Distinct(old))+"; "+seen, do)}
}

// closedFamilies lists the Services that have no source range for one of their families.
func closedFamilies(obs observed.State) []finding.Finding {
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
