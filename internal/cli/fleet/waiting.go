package fleet

import (
	"regexp"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
)

// Waiting is why an announcer has not synced, as its page says. It is empty if it has.
type Waiting string

// denial matches the words in which the API server denies a request. Announcers of every release
// pass them on.
var denial = regexp.MustCompile(`is forbidden: User "[^"]*" cannot \w+ resource "([^"]+)"`)

// Denied returns the resources that the announcer has no permission to read, sorted.
func (w Waiting) Denied() (resources []string) {
	for _, match := range denial.FindAllStringSubmatch(string(w), -1) {
		resources = append(resources, match[1])
	}
	slices.Sort(resources)
	return slices.Compact(resources)
}

// OldReleaseRefusesKey tells whether the announcer refuses the configuration because of a key of a
// later release. It matches the words of released announcers, which have no field for that. Current
// ones ignore such a key in the accepted configuration.
func (w Waiting) OldReleaseRefusesKey() bool { return strings.Contains(string(w), "unknown key") }

// String says it in one short line.
func (w Waiting) String() string {
	if denied := w.Denied(); len(denied) > 0 {
		return "its service account has no permission to read " + output.List(denied)
	}
	return string(w)
}
