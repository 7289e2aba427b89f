package controlplane

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// replaceKey replaces the key file of a running host, and waits until the host has read it.
func (m *machine) replaceKey(key string) {
	m.Must(os.Rename(m.lan.file("key", key), m.flags.KeyFile))
	m.lan.eventually(func() error {
		if !strings.Contains(m.log.String(), "gossip keys changed") {
			return fmt.Errorf("%s has not read the new key", m.Name)
		}
		return nil
	})
}

// Under systemd the process outlives a reinstallation of Kubernetes, which replaces the key file.
func TestHostWithTheNewKeyJoinsALoneHost(t *testing.T) {
	l, a, b, _ := newLAN(t)
	l.only(a)
	l.boot()
	a.replaceKey("another")
	b.flags.KeyFile = a.flags.KeyFile
	b.start() // without an API server, it can join only through the VIP
	l.agree(a, a, b)
}

func TestFormerMemberRejoinsALoneHostWithEitherKey(t *testing.T) {
	slow(t)
	for name, key := range map[string]string{"old": "secret", "new": "another"} {
		t.Run(name, func(t *testing.T) {
			l, a, b, _ := newLAN(t)
			l.only(a, b)
			l.boot()
			b.crash()
			l.agree(a, a)
			a.replaceKey("another")
			b.flags.KeyFile = l.file("key", key)
			b.start()
			l.agree(a, a, b)
		})
	}
}
