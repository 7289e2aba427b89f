package kube

import (
	"errors"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// OwnNode returns this announcer's Node, or an error if what is known of it may be out of date.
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
