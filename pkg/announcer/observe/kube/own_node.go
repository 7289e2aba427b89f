package kube

import (
	"errors"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/settling"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// OwnNode returns this announcer's Node from the cache. It fails if the Node does not exist, or if
// the API server is unreachable and the cache may be stale.
func (w *Watcher) OwnNode() (plan.Node, error) {
	if !w.apiLostSince(time.Now()).IsZero() {
		return plan.Node{}, errors.New("the API server does not answer")
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	n, exists := w.nodes.rows[w.o.Node]
	if !exists {
		return plan.Node{}, errors.New("the Node does not exist")
	}
	return n.Node, nil
}

// ownBoot returns the boot that this announcer's Node reports, or zero if the Node does not exist.
func (w *Watcher) ownBoot() settling.Boot {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.nodes.rows[w.o.Node].boot
}
