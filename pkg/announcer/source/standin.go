package source

import (
	"context"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// StandIn returns, for every Node by name, for how long it keeps its addresses
// without its announcer. That is not at all unless it is Ready and stays.
func (w *World) StandIn() map[string]time.Duration {
	c, _ := w.Config() // without one nobody is stood in for
	w.mu.Lock()
	defer w.mu.Unlock()
	limits := make(map[string]time.Duration, len(w.nodes.rows))
	for name, n := range w.nodes.rows {
		limits[name] = c.Membership.StandIn
		if !n.Ready || n.cordoned || n.Drain || n.Deleting || slices.ContainsFunc(n.Taints, plan.IsAway) {
			limits[name] = 0
		}
	}
	return limits
}

// Unwell tells whether the kube-proxy of a Node says that it does not work.
func (w *World) Unwell(ctx context.Context, node string) bool {
	c, err := w.Config()
	return err == nil && c.DataPathCheck == config.DataPathAuto && w.askProxyOf(ctx, node) == probeUnhealthy
}
