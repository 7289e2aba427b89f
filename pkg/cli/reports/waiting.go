package reports

import (
	"regexp"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
)

// Waiting is the reason why an announcer has not synced, from its debug page. It is empty if the
// announcer has synced.
type Waiting string

// denial matches the API server's error for a forbidden request. Announcers of every release pass
// it on unchanged.
var denial = regexp.MustCompile(`is forbidden: User "[^"]*" cannot \w+ resource "([^"]+)"`)

// The errors of an announcer that cannot start its gossip.
var (
	gossipPortInUse = regexp.MustCompile(`open gossip on .*address already in use`)
	secretLacksKey  = regexp.MustCompile(`the gossip key: the Secret \S+ has no key`)
)

// Denied returns the resources that the announcer has no permission to read, sorted.
func (w Waiting) Denied() (resources []string) {
	for _, match := range denial.FindAllStringSubmatch(string(w), -1) {
		resources = append(resources, match[1])
	}
	slices.Sort(resources)
	return slices.Compact(resources)
}

// GossipPortInUse reports whether another program has the gossip port on the announcer's node.
func (w Waiting) GossipPortInUse() bool { return gossipPortInUse.MatchString(string(w)) }

// SecretLacksKey reports whether the gossip's Secret exists, but has no entry for the key. The
// controller does not repair such a Secret.
func (w Waiting) SecretLacksKey() bool { return secretLacksKey.MatchString(string(w)) }

// String returns the reason, with RBAC errors shortened to a list of the denied resources.
func (w Waiting) String() string {
	if denied := w.Denied(); len(denied) > 0 {
		return "its service account has no permission to read " + output.List(denied)
	}
	return string(w)
}
