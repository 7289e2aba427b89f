package daemon

import (
	"errors"
	"net/http"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/witness"
)

// witnessRoutes tell controllers which nodes are gone.
func witnessRoutes(g *gossip, p probes, changed *witness.Signal) map[string]http.Handler {
	return map[string]http.Handler{"GET " + witness.Path: &witness.Server{Dead: goneNodes(g, p), Keys: g.signingKeys, Changed: changed}}
}

// goneNodes returns the one answer to which nodes are gone. Those are the nodes on which nothing
// of Kubernetes answers (evidence.Vitals), and sooner those that several members find silent
// (liveness.Table.Dead).
func goneNodes(g *gossip, p probes) func() (map[string]witness.Finding, error) {
	return func() (map[string]witness.Finding, error) {
		m, err := g.started()
		if err != nil {
			return nil, errors.New("the gossip has not started")
		}
		gone := map[string]witness.Finding{}
		for name, f := range p.Gone() {
			gone[name] = witness.Finding{Since: f.Since, Alone: f.Alone}
		}
		for name, since := range m.Dead() {
			gone[name] = witness.Finding{Since: since, Silent: true}
		}
		return gone, nil
	}
}

func (g *gossip) signingKeys() ([][]byte, error) {
	if g.o.secret == nil {
		return nil, errors.New("--insecure-membership: there is no key to sign reports with")
	}
	return g.keys()
}
