package servicecheck

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/advice"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// unadvertised fails if the configuration prevents every node from announcing an IP of the Service,
// and quotes the responsible setting. It returns nil if the IP is announced, or is unannounced for
// another reason.
func unadvertised(obs observed.State, svc *v1.Service, address netip.Addr) []finding.Finding {
	v := obs.Reports.Verdict(address)
	if !v.Address.IsValid() || v.Owner != "" || !meta.IsStatusConditionFalse(svc.Status.Conditions, config.ConditionAnnounced) {
		return nil
	}
	seen, do := whyUnadvertised(obs.Reports.Snapshot, v, svc.Labels)
	if seen == "" {
		return nil
	}
	return []finding.Finding{finding.Failure(ConfigFinding, seen, do+" in "+advice.ConfigSource(obs))}
}

// whyUnadvertised returns the setting that prevents the IP of v from being announced (seen), and
// the fix (do). labels are the Service's labels. Both results are empty if no such setting is
// found.
func whyUnadvertised(s plan.Snapshot, v *plan.Verdict, labels map[string]string) (seen, do string) {
	pool, pooled := s.Config.PoolOf(v.Address)
	ofPool := slices.DeleteFunc(slices.Clone(s.Config.Advertisements), func(ad config.Advertisement) bool {
		return !ad.CoversPool(pool.Name)
	})
	byLayer2 := slices.DeleteFunc(slices.Clone(ofPool), func(ad config.Advertisement) bool {
		return ad.Layer2 == nil || !ad.Selects(pool.Name, labels)
	})
	ofAllNodes := func(why plan.Reason) bool {
		return v.Reason == plan.NoEligibleNode && v.LeftOut[why] > 0 && len(v.LeftOut) == 1 && len(byLayer2) > 0
	}
	family := config.FamilyOf(v.Address)
	unrouted := slices.ContainsFunc(config.UnroutedFamilies(s.Config), func(u config.UnroutedFamily) bool {
		return u.Pool == pool.Name && u.Family == family && !u.Layer2
	})
	switch {
	case !pooled || len(v.Routed) > 0:
	case v.Reason == plan.NoEligibleNode && unrouted:
		seen = fmt.Sprintf("no BGP session carries %s, so no router learns of %s", family, v.Address)
		do = fmt.Sprintf("add families: [IPv4, IPv6] to a peer whose router takes both, or add an %s peer,", family)
	case v.Reason == plan.NoAdvertisement && len(ofPool) == 0:
		seen, do = fmt.Sprintf("no advertisement lists its pool %q", pool.Name), fmt.Sprintf("add %q to the pools of an advertisement, or set announcedByOthers if another program announces it,", pool.Name)
	case v.Reason == plan.NoAdvertisement:
		seen = "the Service's labels do not match the serviceSelector of " + quoteEach(ofPool, func(ad config.Advertisement) string { return selectorText(ad.ServiceSelector) })
		do = "label the Service, or correct the serviceSelector"
	case ofAllNodes(plan.NotSelected):
		seen = "no Node matches the nodeSelector of " + quoteEach(byLayer2, func(ad config.Advertisement) string { return selectorText(ad.NodeSelector) })
		do = "label a Node, or correct the nodeSelector"
	case ofAllNodes(plan.NoInterface) && !slices.ContainsFunc(byLayer2, func(ad config.Advertisement) bool { return len(ad.Layer2.Interfaces) == 0 }):
		seen = "no node has an interface that matches layer2.interfaces of " + quoteEach(byLayer2, func(ad config.Advertisement) string { return strings.Join(ad.Layer2.Interfaces, ", ") })
		do = "the nodes have " + output.ShortList(linkNames(s)) + ": correct layer2.interfaces"
	}
	return seen, do
}

// quoteEach formats ads as a short list of `advertisement "NAME" (VALUE)`, where value returns the
// setting to show.
func quoteEach(ads []config.Advertisement, value func(config.Advertisement) string) string {
	var parts []string
	for _, ad := range ads {
		parts = append(parts, fmt.Sprintf("advertisement %q (%s)", ad.Name, value(ad)))
	}
	return output.ShortList(parts)
}

func selectorText(s config.Selector) string {
	var choices []string
	for _, one := range s {
		choices = append(choices, one.String())
	}
	return strings.Join(choices, " or ")
}

// linkNames returns the interface names of all announcers' nodes, sorted and without duplicates.
func linkNames(s plan.Snapshot) (names []string) {
	links := slices.Clone(s.Links)
	for i := range s.Members {
		links = append(links, s.Members[i].Links...)
	}
	for _, l := range links {
		names = append(names, l.Name)
	}
	return finding.Distinct(names)
}
