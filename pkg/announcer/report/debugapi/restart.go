package debugapi

import (
	"slices"
	"strings"
)

// The beginnings of the entries in NeedsRestart that change where an announcer gossips. Announcers
// of every release write them, so changing one is an API change.
const (
	GossipPortChange    = "membership.port"
	GossipAddressChange = "gossip address"
)

// Awaits reports whether the announcer needs a restart to apply change, which is GossipPortChange or
// GossipAddressChange.
func (s Summary) Awaits(change string) bool {
	return slices.ContainsFunc(s.NeedsRestart, func(entry string) bool { return strings.HasPrefix(entry, change) })
}
