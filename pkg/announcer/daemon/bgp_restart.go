package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/prober"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

const (
	// shutdownSignDelay is how long after SIGTERM the first sign of a node shutdown may appear.
	// systemd can stop the kubelet and the containers at the same time, and during a graceful node
	// shutdown the kubelet stops pods without waiting for the Node's status update.
	shutdownSignDelay     = time.Second
	shutdownCheckInterval = 100 * time.Millisecond

	ownKubeletTimeout = time.Second
)

// shutdownCheck distinguishes a restart of the announcer from a shutdown of its node. Both send
// SIGTERM.
type shutdownCheck struct {
	node    func() (plan.Node, error)
	kubelet func(node string) netip.AddrPort
	dial    prober.Dial
	log     *slog.Logger
}

// nodeStays reports whether only the announcer is stopping while the node stays up, so that routers
// may keep its routes. It polls for shutdownSignDelay, and returns false at the first sign of a
// node shutdown. It implements bgp.Options.NodeStays.
func (c shutdownCheck) nodeStays(ctx context.Context) bool {
	for began := time.Now(); ; time.Sleep(shutdownCheckInterval) {
		if err := c.checkForShutdown(ctx); err != nil {
			c.log.Info("withdrawing BGP routes, because this node may be shutting down", "reason", err)
			return false
		}
		if time.Since(began) >= shutdownSignDelay {
			c.log.Info("BGP routers keep this node's routes for the next announcer")
			return true
		}
	}
}

// checkForShutdown returns an error if this node may be about to shut down: its Node is not Ready,
// is cordoned, drained or being removed, or its kubelet is unreachable.
func (c shutdownCheck) checkForShutdown(ctx context.Context) error {
	n, err := c.node()
	switch {
	case err != nil:
		return err
	case !n.Ready:
		return errors.New("the Node is not Ready")
	case n.Cordoned || n.Drain:
		return errors.New("the Node is cordoned or drained")
	case n.Deleting || slices.ContainsFunc(n.Taints, plan.IsAway):
		return errors.New("the Node is being removed")
	}
	kubelet := c.kubelet(n.Name)
	if !kubelet.IsValid() {
		return errors.New("the Node has no InternalIP at which to probe its kubelet")
	}
	ctx, cancel := context.WithTimeout(ctx, ownKubeletTimeout)
	defer cancel()
	conn, err := c.dial(ctx, "tcp", kubelet.String())
	if err != nil {
		return fmt.Errorf("the kubelet does not respond: %w", err)
	}
	_ = conn.Close() // nothing was written
	return nil
}
