package inspect

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/exit"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// objection returns the error for --exit-code: the most serious objection of the preview to one of
// files, or nil if it has none. Each file must have an Impact.
func objection(files []checkedFile) error {
	var unchecked error
	for _, f := range files {
		i := f.Impact
		fail := func(code int, why string) error {
			return exit.With(code, fmt.Errorf("%s: %s", someOf(1, []string{f.File}), why))
		}
		switch {
		case i.isActive:
		case i.Affected > 0:
			return fail(exit.HarmfulEdit, output.Addresses(i.Affected)+" in use would change")
		case len(i.newWarnings) > 0:
			return fail(exit.HarmfulEdit, "the edit adds "+output.Count(len(i.newWarnings), "warning", "warnings")+
				output.If(len(i.newWarnings) > 1, ", the first is")+": "+i.newWarnings[0].Error())
		case unchecked == nil && (i.reliesOnAssumptions() || len(i.unchecked) > 0):
			unchecked = fail(exit.UncheckedEdit, "not checked: "+i.NotChecked)
		}
	}
	return unchecked
}

// sameSettings reports whether two configurations differ at most in comments and layout.
func sameSettings(a, b config.Config) bool {
	sameText := a.WrittenHash() == b.WrittenHash() // host parts may have been resolved to other subnets
	a.Hash, a.Origin = b.Hash, b.Origin
	return sameText || reflect.DeepEqual(a, b)
}

// listItem matches an item of a list in the path of a warning, such as "pools[1] (dmz)". The groups
// are the path of the list and the item's name, which is optional.
var listItem = regexp.MustCompile(`([\w.]*)\[\d+\](?: \(([^)]*)\))?`)

// addedWarnings returns the warnings in after, about the configuration next, that have no match in
// before, the warnings about active. Reordering or renaming the items of a list adds no warning.
func addedWarnings(active, next config.Config, before, after []config.Error) (added []config.Error) {
	activeNames, nextNames := itemNames(active), itemNames(next)
	identify := func(w config.Error) string {
		path := listItem.ReplaceAllStringFunc(w.Path, func(item string) string {
			match := listItem.FindStringSubmatch(item)
			list, name := match[1], match[2]
			if slices.Contains(activeNames[list], name) && slices.Contains(nextNames[list], name) {
				return list + "[" + name + "]"
			}
			return list + "[]" // matches a renamed item
		})
		return path + ": " + w.Message
	}
	unmatched := map[string]int{}
	for _, w := range before {
		unmatched[identify(w)]++
	}
	for _, w := range after {
		unmatched[identify(w)]--
		if unmatched[identify(w)] < 0 {
			added = append(added, w)
		}
	}
	return added
}

// itemNames returns the names of the pools, advertisements and peers of c, by the path of their list.
// A name is unique only within its list.
func itemNames(c config.Config) map[string][]string {
	names := map[string][]string{}
	for _, p := range c.Pools {
		names["pools"] = append(names["pools"], p.Name)
	}
	for _, ad := range c.Advertisements {
		names["advertisements"] = append(names["advertisements"], ad.Name)
	}
	for _, p := range c.BGP.Peers {
		names["bgp.peers"] = append(names["bgp.peers"], p.Name)
	}
	return names
}
