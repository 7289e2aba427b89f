package diagnose

import (
	"strings"
	"testing"
)

func TestAdviceForAnAnnouncerThatCannotStartItsGossip(t *testing.T) {
	for waiting, want := range map[string]string{
		"start gossip: open gossip on 192.0.2.2:7956: listen tcp 192.0.2.2:7956: bind: address already in use":         "on n2: ss -tulpn 'sport = :7956'",
		"the gossip key: the Secret lb/ccm-baremetal-gossip has no key":                                                "kubectl -n lb delete secret ccm-baremetal-gossip",
		`the gossip key: secrets "ccm-baremetal-gossip" is forbidden: User "announcer" cannot list resource "secrets"`: restoreRBAC,
	} {
		s := healthy(t)
		s.pages[1].World.Members = nil
		s.pages[1].Error = "waiting for " + waiting
		if c := find(Status(s.read()).Checks, NodesCheck); !strings.HasSuffix(c.Do, want) {
			t.Errorf("the advice of %+v does not end with %s", c, want)
		}
	}
}
