package daemon

import (
	"errors"
	"net/http"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/witness"
)

// witnessRoutes tell controllers which machines the gossip has found dead.
func witnessRoutes(g *gossip, changed *witness.Signal) map[string]http.Handler {
	return map[string]http.Handler{"GET " + witness.Path: &witness.Server{Dead: g.dead, Keys: g.signingKeys, Changed: changed}}
}

func (g *gossip) dead() (map[string]time.Time, error) {
	m, err := g.started()
	if err != nil {
		return nil, errors.New("the gossip has not started")
	}
	return m.Dead(), nil
}

func (g *gossip) signingKeys() ([][]byte, error) {
	if g.o.secret == nil {
		return nil, errors.New("--insecure-membership: there is no key to sign reports with")
	}
	return g.keys()
}
