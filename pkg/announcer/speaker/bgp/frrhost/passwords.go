package frrhost

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/frr"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const (
	passwordRefreshInterval = 30 * time.Second // once the password has been read
	passwordTimeout         = 5 * time.Second
)

// passwords caches the passwords from Secrets. It reads them in the background, so an unresponsive
// API server blocks nothing. It is safe for concurrent use.
type passwords struct {
	read   func(ctx context.Context, secret string) (string, error)
	onRead func() // called after each attempt to read a Secret

	reading sync.WaitGroup

	mu    sync.Mutex
	known map[string]*secret
}

// secret is the cache entry for one Secret.
type secret struct {
	value     string    // the password; empty if unknown
	inherited bool      // value comes from a previous announcer's frr.conf
	err       error     // error of the last read
	unusable  error     // why the Secret had no usable password when it was last read, or nil
	tried     time.Time // when the last read finished
	busy      bool      // a read is in progress
}

var errNotRead = errors.New("the Secret has not been read yet")

func (p *passwords) secret(name string) *secret {
	if p.known[name] == nil {
		p.known[name] = &secret{err: errNotRead}
	}
	return p.known[name]
}

// seed initializes the cache entry of the named Secret with the password that a previous announcer
// used. That password applies until the Secret has been read, so an unreachable API server ends no
// session.
func (p *passwords) seed(name, value string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if s := p.secret(name); value != "" && s.value == "" && s.tried.IsZero() {
		s.value = value
		s.inherited = true
	}
}

// refresh starts reading the named Secret in the background, unless a read is in progress or has
// finished recently.
func (p *passwords) refresh(ctx context.Context, name string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s, again := p.secret(name), idlePollInterval
	if s.value != "" && !s.inherited {
		again = passwordRefreshInterval
	}
	if s.busy || time.Since(s.tried) < again {
		return
	}
	s.busy = true
	p.reading.Go(func() { p.fetch(ctx, name) })
}

func (p *passwords) fetch(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(ctx, passwordTimeout)
	defer cancel()
	value, err := p.read(ctx, name)
	if err == nil {
		if unfit := frr.CheckPassword(value); unfit != nil {
			err = bgp.NoPasswordError{Why: unfit.Error()}
		}
	}
	p.mu.Lock()
	p.secret(name).record(value, err)
	p.mu.Unlock()
	p.onRead()
}

// record stores the result of reading the Secret. As in package bgp, a password that was once read
// survives all later errors. A password inherited from a previous announcer is dropped once the
// Secret is known to contain no usable password.
func (s *secret) record(value string, err error) {
	s.busy = false
	s.tried = time.Now()
	s.err = err
	switch none := (bgp.NoPasswordError{}); {
	case err == nil:
		s.value = value
		s.inherited = false
		s.unusable = nil
	case errors.As(err, &none):
		s.unusable = err
		if s.inherited {
			s.value = ""
			s.inherited = false
		}
	}
}

// get returns the cached password of the named Secret, or an error that explains why there is none.
func (p *passwords) get(name string) (string, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.secret(name)
	if s.value == "" {
		return "", s.err
	}
	return s.value, nil
}

// outdated returns an error if the named Secret no longer has a usable password, so that get
// returns an earlier password. A Secret that merely cannot be read is no such error.
func (p *passwords) outdated(name string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.known[name]
	if s == nil || s.value == "" || s.unusable == nil {
		return nil
	}
	return fmt.Errorf("the old password of Secret %s stays in use until the announcer restarts: %w", name, s.unusable)
}

// router identifies a neighbour in FRR: by VRF, and by interface or address.
type router struct{ vrf, name string }

func routerOf(p config.Peer) router {
	if p.Interface != "" {
		return router{p.VRF, p.Interface}
	}
	return router{p.VRF, p.Address.WithZone("").String()}
}

// passwordsIn extracts each neighbour's password from the text of frr.conf. The result is empty
// unless an announcer wrote the file.
func passwordsIn(text string) map[router]string {
	out := map[router]string{}
	if !frr.Ours(text) {
		return out
	}
	vrf := ""
	for line := range strings.Lines(text) {
		switch words := strings.Fields(line); {
		case len(words) > 1 && words[0] == "router" && words[1] == "bgp":
			vrf = ""
			if len(words) == 5 {
				vrf = words[4]
			}
		case len(words) == 4 && words[0] == "neighbor" && words[2] == "password":
			out[router{vrf, words[1]}] = words[3]
		}
	}
	return out
}
