package daemon

import (
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/nodereport"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer"
)

// deadNodes is the single source of truth on dead nodes, for controllers and for the nftables
// rules.
type deadNodes struct {
	gossip  *gossipRunner
	probes  *probes
	changed *nodereport.Signal

	mu  sync.Mutex
	due time.Time // see announcer.Pass.OthersDue
}

// routes returns the HTTP handler, keyed by its pattern, that serves signed reports of dead nodes
// to controllers.
func (g *deadNodes) routes() map[string]http.Handler {
	server := &nodereport.Server{Dead: g.report, Keys: g.gossip.signingKeys, Changed: g.changed}
	return map[string]http.Handler{"GET " + nodereport.Path: server}
}

// findings returns the dead nodes by name. It combines the nodes on which package healthcheck gets
// no response from any Kubernetes component with the nodes that package detector has declared dead,
// which happens sooner. It fails until the gossip has started.
func (g *deadNodes) findings() (map[string]nodereport.Finding, error) {
	m, err := g.gossip.started()
	if err != nil {
		return nil, errors.New("the gossip has not started")
	}
	dead := map[string]nodereport.Finding{}
	for name, f := range g.probes.Gone() {
		dead[name] = nodereport.Finding{Since: f.Since, Alone: f.MayBeCutOff}
	}
	for name, since := range m.Dead() {
		dead[name] = nodereport.Finding{Since: since, Silent: true}
	}
	return dead, nil
}

// report returns the dead nodes to report to controllers. It returns none just after this node's
// carrier has returned, because a switch may have rebooted and the other nodes need time to
// recover. A node's downtime counts from the end of that wait, so controllers need not handle
// switch reboots.
func (g *deadNodes) report() (map[string]nodereport.Finding, error) {
	dead, err := g.findings()
	due := g.othersDue()
	if time.Now().Before(due) {
		return nil, err
	}
	for name, f := range dead {
		if f.Since.Before(due) {
			f.Since = due
			dead[name] = f
		}
	}
	return dead, err
}

func (g *deadNodes) othersDue() time.Time {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.due
}

// observe records p.OthersDue, the end of the grace period for other nodes after a carrier loss. It
// wakes the controllers' long-poll requests when that period starts and when it ends.
func (g *deadNodes) observe(p announcer.Pass) {
	if p.OthersDue.Equal(g.othersDue()) {
		return
	}
	g.mu.Lock()
	g.due = p.OthersDue
	g.mu.Unlock()
	g.changed.Notify()
	time.AfterFunc(time.Until(p.OthersDue), g.changed.Notify)
}

// signingKeys returns the gossip keys, which also sign the reports to controllers.
func (g *gossipRunner) signingKeys() ([][]byte, error) {
	if g.o.secret == nil {
		return nil, errors.New("--insecure-membership: there is no key to sign reports with")
	}
	return g.keys()
}
