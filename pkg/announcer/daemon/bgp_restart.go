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
	// shutdownSignDelay is how long after SIGTERM a shutdown may first show. systemd can stop the
	// kubelet and the containers at the same time, and a kubelet that shuts its node down does not
	// wait for the Node's status before it stops pods.
	shutdownSignDelay     = time.Second
	shutdownCheckInterval = 100 * time.Millisecond

	ownKubeletTimeout = time.Second
)

// shutdownCheck tells a restart of the announcer from a shutdown of its machine. Both send SIGTERM.
type shutdownCheck struct {
	node    func() (plan.Node, error)
	kubelet func(node string) netip.AddrPort
	dial    prober.Dial
	log     *slog.Logger
}

// nodeStays implements bgp.Options.NodeStays. It returns false at the first doubt.
func (c shutdownCheck) nodeStays(ctx context.Context) bool {
	for began := time.Now(); ; time.Sleep(shutdownCheckInterval) {
		if err := c.doubt(ctx); err != nil {
			c.log.Info("withdrawing BGP routes, because this node may be shutting down", "reason", err)
			return false
		}
		if time.Since(began) >= shutdownSignDelay {
			c.log.Info("BGP routers keep this node's routes for the next announcer")
			return true
		}
	}
}

// doubt returns why the machine may be about to stop, or nil.
func (c shutdownCheck) doubt(ctx context.Context) error {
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
		return errors.New("the Node has no InternalIP at which to ask its kubelet")
	}
	ctx, cancel := context.WithTimeout(ctx, ownKubeletTimeout)
	defer cancel()
	conn, err := c.dial(ctx, "tcp", kubelet.String())
	if err != nil {
		return fmt.Errorf("the kubelet does not answer: %w", err)
	}
	_ = conn.Close() // nothing was written
	return nil
}
