package cloudprovider

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	coordination "k8s.io/client-go/kubernetes/typed/coordination/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/fence"
)

const (
	resignTimeout = 3 * time.Second

	// standbyConnectionTimeout is how long a standby keeps a connection on a shared port open. It
	// differs from the usual scrape intervals, so that the close does not coincide with a request.
	standbyConnectionTimeout = 7 * time.Second
)

// leadership tracks this process's state in the leader election, which the framework runs.
type leadership struct {
	fence  *fence.Fence
	leases coordination.LeaseInterface // its requests bypass the fence
	name   string
}

// Resign blocks all further writes and releases the Lease if this process holds it, so that a
// standby need not wait for it to expire. The framework never releases the Lease itself.
//
// The fence closes first, so no write can follow the release.
func (p *Provider) Resign(ctx context.Context) {
	if p.leadership == nil {
		return
	}
	if err := p.leadership.resign(ctx); err != nil {
		newLogger().Info("lease not released, it will expire", "err", err)
	}
}

func (l *leadership) resign(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, resignTimeout)
	defer cancel()
	if err := l.fence.Close(ctx); err != nil {
		return fmt.Errorf("wait for writes: %w", err)
	}
	if !l.fence.Leads() {
		return nil
	}
	lease, err := l.leases.Get(ctx, l.name, metav1.GetOptions{})
	if err != nil {
		return fmt.Errorf("get lease %s: %w", l.name, err)
	}
	// The framework does not expose its holder identity. But a Lease that was read within the renew
	// deadline is still ours, and the update is conditional on its resourceVersion.
	host, err := os.Hostname()
	if err != nil {
		return err
	}
	holder := lease.Spec.HolderIdentity
	holderIsThisHost := holder != nil && strings.HasPrefix(*holder, host+"_")
	if !l.fence.Leads() || !holderIsThisHost {
		return nil
	}
	lease.Spec.HolderIdentity = new("")
	if _, err := l.leases.Update(ctx, lease, metav1.UpdateOptions{}); err != nil {
		return fmt.Errorf("update lease %s: %w", l.name, err)
	}
	return nil
}

// PreferLeader wraps the listener of a port that replicas on one host share, so that a standby
// closes each connection after a few seconds. The kernel hands a connection to either replica, and
// Prometheus would keep it forever. This way Prometheus reconnects until it reaches the leader.
func (p *Provider) PreferLeader(l net.Listener) net.Listener {
	if p.leadership == nil {
		return l
	}
	return standbyListener{l, p.leadership.fence.Leads}
}

type standbyListener struct {
	net.Listener
	leads func() bool
}

// Accept returns the next connection. On a standby, the connection is closed after
// standbyConnectionTimeout unless the replica has become the leader by then.
func (l standbyListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err == nil && !l.leads() {
		time.AfterFunc(standbyConnectionTimeout, func() {
			if !l.leads() {
				_ = conn.Close() // it may be closed already
			}
		})
	}
	return conn, err
}
