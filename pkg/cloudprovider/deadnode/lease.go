package deadnode

import (
	"context"
	"fmt"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/deadnode/decide"
)

// leaseWithin bounds one reading of a Lease.
const leaseWithin = 2 * time.Second

// A leaseVersion is a node's Lease at one moment. Two of them show a renewal without
// trusting the node's clock.
type leaseVersion struct {
	read    time.Time
	version string // empty: there is no Lease
}

// noteLeases reads the Lease of each suspect once after its report.
func (m *Marker) noteLeases(ctx context.Context, suspects []decide.Node) error {
	for _, n := range suspects {
		if !m.leases[n.Name].read.Before(n.Reported) {
			continue
		}
		lease, err := m.readLease(ctx, n.Name)
		if err != nil {
			return err
		}
		m.leases[n.Name] = lease
	}
	return nil
}

// compareLeases reads the Leases again, and tells which were renewed since noteLeases.
func (m *Marker) compareLeases(ctx context.Context, suspects []decide.Node) (map[string]decide.Lease, error) {
	states := map[string]decide.Lease{}
	for _, n := range suspects {
		lease, err := m.readLease(ctx, n.Name)
		if err != nil {
			return nil, err
		}
		states[n.Name] = decide.LeaseUnchanged
		if lease.version != m.leases[n.Name].version {
			states[n.Name] = decide.LeaseRenewed
		}
	}
	return states, nil
}

func (m *Marker) readLease(ctx context.Context, node string) (leaseVersion, error) {
	ctx, cancel := context.WithTimeout(ctx, leaseWithin)
	defer cancel()
	lease, err := m.o.Client.CoordinationV1().Leases(v1.NamespaceNodeLease).Get(ctx, node, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return leaseVersion{read: time.Now()}, nil
	case err != nil:
		return leaseVersion{}, fmt.Errorf("get the lease of node %s: %w", node, err)
	}
	return leaseVersion{time.Now(), lease.ResourceVersion}, nil
}
