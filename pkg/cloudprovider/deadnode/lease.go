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

const (
	leaseTimeout = 2 * time.Second // for one read of a Lease

	// Where the evidence is weak, the Leases of a suspect and of up to maxOtherLeases nodes
	// that seem alive are read every leaseInterval.
	leaseInterval  = time.Second
	maxOtherLeases = 3
)

// A lease records the node Leases read since a node was reported dead. Comparing resourceVersions
// detects a renewal without relying on the node's clock.
type lease struct {
	firstRead time.Time // when the suspect's Lease was first read; zero if not yet
	version   string    // its resourceVersion then; empty if it did not exist

	lastRead     time.Time         // when followLeases last read the Leases
	others       map[string]string // resourceVersions of other nodes' Leases; used only by Run
	otherRenewed bool              // one of others has changed, so renewing a Lease was possible
}

// readFirstLeases records the resourceVersion of each suspect node's Lease, once per report, as the
// baseline for detecting renewals.
func (m *Marker) readFirstLeases(ctx context.Context, suspects []decide.Node) error {
	for _, n := range suspects {
		if !n.LeaseRead.Before(n.Reported) {
			continue
		}
		version, err := m.readLease(ctx, n.Name)
		if err != nil {
			return err
		}
		m.evidence.update(n.Name, func(c *machine) {
			c.lease = lease{firstRead: time.Now(), version: version, others: map[string]string{}}
		})
	}
	return nil
}

// compareLeases rereads the suspects' Leases and returns, by node name, whether each was renewed
// since readFirstLeases.
func (m *Marker) compareLeases(ctx context.Context, suspects []decide.Node) (map[string]decide.Lease, error) {
	states := map[string]decide.Lease{}
	for _, n := range suspects {
		version, err := m.readLease(ctx, n.Name)
		if err != nil {
			return nil, err
		}
		states[n.Name] = decide.LeaseUnchanged
		if version != m.evidence.machine(n.Name).lease.version {
			states[n.Name] = decide.LeaseRenewed
		}
	}
	return states, nil
}

// followLeases polls node Leases, at most once per leaseInterval. If suspect has renewed its Lease,
// its dead-node report is closed. Otherwise followLeases records whether another node has renewed,
// which proves that renewal was possible.
func (m *Marker) followLeases(ctx context.Context, s decide.Snapshot, suspect string) error {
	l := m.evidence.machine(suspect).lease
	if l.firstRead.IsZero() || time.Since(l.lastRead) < leaseInterval {
		return nil
	}
	switch version, err := m.readLease(ctx, suspect); {
	case err != nil:
		return err
	case version != l.version:
		m.close(suspect, decide.Renewed)
		return nil
	}
	others := s.Controls()
	for _, other := range others[:min(len(others), maxOtherLeases)] {
		if l.otherRenewed {
			break
		}
		version, err := m.readLease(ctx, other.Name)
		if err != nil {
			return err
		}
		before, known := l.others[other.Name]
		l.others[other.Name] = version
		l.otherRenewed = known && version != before
	}
	l.lastRead = time.Now()
	m.evidence.update(suspect, func(c *machine) { c.lease = l })
	return nil
}

// readLease returns the resourceVersion of a node's Lease, or "" if the Lease does not exist.
func (m *Marker) readLease(ctx context.Context, node string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, leaseTimeout)
	defer cancel()
	object, err := m.o.Client.CoordinationV1().Leases(v1.NamespaceNodeLease).Get(ctx, node, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return "", nil
	case err != nil:
		return "", fmt.Errorf("get the lease of node %s: %w", node, err)
	}
	return object.ResourceVersion, nil
}
