package diagnose

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/printable"
)

const inConfigMap = " in the ConfigMap ccm-baremetal"

// Unadvertised quotes the part of the configuration that keeps every node from announcing an
// address of a Service with these labels. It returns no finding if the cause is another one.
func Unadvertised(s plan.Snapshot, v *plan.Verdict, labels map[string]string) []Check {
	pool, pooled := s.Config.PoolOf(v.Address)
	ofPool := slices.DeleteFunc(slices.Clone(s.Config.Advertisements), func(ad config.Advertisement) bool {
		return len(ad.Pools) > 0 && !slices.Contains(ad.Pools, pool.Name)
	})
	byLayer2 := slices.DeleteFunc(slices.Clone(ofPool), func(ad config.Advertisement) bool {
		return ad.Layer2 == nil || !ad.ServiceSelector.Matches(labels)
	})
	ofAllNodes := func(why plan.Reason) bool { return MostLeftOut(v) == why && len(v.LeftOut) == 1 && len(byLayer2) > 0 }
	var seen, do string
	switch {
	case !pooled || len(v.Routed) > 0:
		return nil
	case v.Reason == plan.NoAdvertisement && len(ofPool) == 0:
		seen, do = fmt.Sprintf("no advertisement lists its pool %q", pool.Name), fmt.Sprintf("add %q to the pools of an advertisement", pool.Name)
	case v.Reason == plan.NoAdvertisement:
		seen = "the Service's labels do not match the serviceSelector of " + quoteEach(ofPool, func(ad config.Advertisement) string { return selectorText(ad.ServiceSelector) })
		do = "label the Service, or correct the serviceSelector"
	case ofAllNodes(plan.NotSelected):
		seen = "no Node matches the nodeSelector of " + quoteEach(byLayer2, func(ad config.Advertisement) string { return selectorText(ad.NodeSelector) })
		do = "label a Node, or correct the nodeSelector"
	case ofAllNodes(plan.NoInterface) && !slices.ContainsFunc(byLayer2, func(ad config.Advertisement) bool { return len(ad.Layer2.Interfaces) == 0 }):
		seen = "no node has an interface that matches layer2.interfaces of " + quoteEach(byLayer2, func(ad config.Advertisement) string { return strings.Join(ad.Layer2.Interfaces, ", ") })
		do = "the nodes have " + printable.Few(linkNames(s)) + ": correct layer2.interfaces"
	default:
		return nil
	}
	return []Check{{ConfigFinding, Fail, seen, do + inConfigMap}}
}

// quoteEach names advertisements, each with one of its values.
func quoteEach(ads []config.Advertisement, value func(config.Advertisement) string) string {
	var parts []string
	for _, ad := range ads {
		parts = append(parts, fmt.Sprintf("advertisement %q (%s)", ad.Name, value(ad)))
	}
	return printable.Few(parts)
}

func selectorText(s config.Selector) string {
	var choices []string
	for _, one := range s {
		choices = append(choices, one.String())
	}
	return strings.Join(choices, " or ")
}

// linkNames returns the names of all members' links, each once.
func linkNames(s plan.Snapshot) (names []string) {
	links := slices.Clone(s.Links)
	for i := range s.Members {
		links = append(links, s.Members[i].Links...)
	}
	for _, l := range links {
		names = append(names, l.Name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
