package balancer

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/lbrequest"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// This file has the entries of changedRules. Remove it with the next release.

func TestRollbackGivesPublicIPsToWaitingServices(t *testing.T) {
	suite.Slow(t, "builds the previous release")
	single := []v1.IPFamily{v1.IPv4Protocol}
	shared := map[string]string{lbrequest.AnnotationSharingKey: "k"}
	var creation []replayStep
	for _, s := range []replayService{
		{Name: "dual", Families: append(single, v1.IPv6Protocol), Policy: v1.IPFamilyPolicyPreferDualStack},
		{Name: "http", Families: single, Annotations: shared, Port: 80},
		{Name: "https", Families: single, Annotations: shared, Port: 443},
	} {
		s.Namespace = "shop"
		creation = append(creation, replayStep{Create: &s})
	}
	cluster := replayCluster{Config: poolsDocument([]randomPool{{number: 1, size: 1, v4: true}, {number: 2, size: 5, v4: true, v6: true, public: true}})}
	cluster.Services = replayJob{cluster, [][]replayStep{creation}}.run(t)[0]
	rolledBack := startPreviousRelease(t)(replayJob{cluster, [][]replayStep{nil}})[0]
	for i, want := range []string{"[10.0.1.1] [10.0.1.1 2001:db8:2::1]", "[] [198.18.2.1]", "[] [198.18.2.1]"} {
		if got := fmt.Sprint(cluster.Services[i].IPs, rolledBack[i].IPs); got != want {
			t.Errorf("before and after the rollback, %s has %s, want %s", rolledBack[i].Name, got, want)
		}
	}
}

// turnsPrivate reports whether the previous release gives the Service a new IP of an open public pool,
// and only this release counts the Service as private. The Service requests no pool, and is not public
// already.
func (d difference) turnsPrivate() bool {
	isOpenAndPublic := func(a netip.Addr) bool { return isOpen(d.pool(a)) && isPublic(d.pool(a)) }
	if d.svc.Annotations[lbrequest.AnnotationPool] != "" || !slices.ContainsFunc(d.lost, isOpenAndPublic) {
		return false
	}
	own := d.requested()
	if !d.isCreated() || d.isRecreatedAtOnce() {
		was := ipsOf(d.was, d.svc.key())
		own = append(own, except(d.had, except(d.had, was))...) // the previous release keeps them or gives them back
	}
	if slices.ContainsFunc(own, func(a netip.Addr) bool { return isPublic(d.pool(a)) }) {
		return false
	}
	return d.isNewlySelectedAsPrivate() || d.hasIPOfOpenPrivatePool()
}

// isNewlySelectedAsPrivate reports whether a private pool precedes all public pools, and is neither of
// the two that the previous release considers.
func (d difference) isNewlySelectedAsPrivate() bool {
	pools := slices.DeleteFunc(d.automaticPools(), func(p config.Pool) bool { return !hasIPv4(p) })
	if len(pools) == 0 {
		return false
	}
	first := pools[0]
	if isPrivate(first) {
		return isOpen(first)
	}
	winsTie := func(p config.Pool) bool { return isPrivate(p) && !isOpen(p) && p.Priority == first.Priority }
	return !isOpen(first) && slices.ContainsFunc(pools, winsTie)
}

// hasIPOfOpenPrivatePool reports whether the Service requests, keeps, shares, gets back or has reserved
// an IP of an open private pool.
func (d difference) hasIPOfOpenPrivatePool() bool {
	own := slices.Concat(d.requested(), d.had, slices.DeleteFunc(slices.Clone(d.svc.IPs), func(a netip.Addr) bool {
		return !d.isShared(a) && d.svc.Annotations[lbrequest.AnnotationAddressCount] == "" // it keeps the first of two
	}))
	for _, text := range d.svc.ExternalIPs { // a request counts even while it is not met
		own = append(own, netip.MustParseAddr(text))
	}
	return slices.ContainsFunc(d.config.Pools, func(p config.Pool) bool {
		isOwn := slices.ContainsFunc(own, func(a netip.Addr) bool { return d.pool(a).Name == p.Name })
		return isPrivate(p) && isOpen(p) && (isOwn || len(d.reservedIn(p)) > 0)
	})
}

// skipsListedIP reports whether only the previous release gives the Service an IP that a ClusterIP
// Service lists. The Service neither requests it, nor has it reserved, nor had it under this controller.
// It does not share the IP with a Service that has it with both releases.
// The IP may also have let the Service follow a pool without autoAssign.
func (d difference) skipsListedIP() bool {
	return d.lacksFamilyForListedIP() || slices.ContainsFunc(d.lost, func(a netip.Addr) bool {
		isOwn := slices.Contains(slices.Concat(d.requested(), d.reservedIn(d.pool(a)), d.svc.FormerIPs), a) ||
			slices.Contains(d.had, a) && (!d.isCreated() || d.isRecreatedAtOnce())
		isSharable := slices.ContainsFunc(d.is, func(s replayService) bool {
			return slices.Contains(s.IPs, a) && slices.Contains(ipsOf(d.was, s.key()), a)
		})
		return slices.Contains(d.cluster.Listed, a.String()) && !isOwn && !isSharable
	})
}

// lacksFamilyForListedIP reports whether a dual-stack Service misses IPs of a pool without autoAssign,
// because an automatic pool has only listed IPs left in that family. The first pool only stands in for
// the second.
func (d difference) lacksFamilyForListedIP() bool {
	mayFollow := len(d.svc.Families) == 2 && d.svc.Annotations[lbrequest.AnnotationPool] == ""
	return mayFollow && slices.ContainsFunc(d.cluster.Listed, func(text string) bool {
		listed := netip.MustParseAddr(text)
		inFamily := func(a netip.Addr) bool { return a.Is4() == listed.Is4() }
		followed := slices.ContainsFunc(d.lost, func(a netip.Addr) bool { return inFamily(a) && !d.pool(a).AutoAssign })
		wasFreed := slices.ContainsFunc(d.is, func(s replayService) bool { return slices.Contains(s.FormerIPs, listed) })
		isBlamed := d.pool(listed).AutoAssign && (wasFreed || strings.Contains(d.svc.Message, "is an external IP of"))
		return followed && isBlamed && !slices.ContainsFunc(d.gained, inFamily)
	})
}

// requested returns the IPs that the Service requests.
func (d difference) requested() []netip.Addr {
	out := lbrequest.Addresses(d.svc.Annotations, "", nil).Value
	if len(out) > 0 || d.svc.Annotations[lbrequest.AnnotationPool] != "" {
		return out
	}
	for _, text := range d.svc.ExternalIPs {
		if a := netip.MustParseAddr(text); slices.Contains(d.svc.IPs, a) {
			out = append(out, a)
		}
	}
	return out
}

// reservedIn returns the IPs of p that are reserved for the Service.
func (d difference) reservedIn(p config.Pool) (out []netip.Addr) {
	for _, r := range p.Reservations {
		if r.Namespace == d.svc.Namespace && r.Name == d.svc.Name {
			out = append(out, r.Ranges[0].From())
		}
	}
	return out
}

// isShared reports whether another Service has a with this release.
func (d difference) isShared(a netip.Addr) bool {
	return slices.ContainsFunc(d.is, func(s replayService) bool { return s.key() != d.svc.key() && slices.Contains(s.IPs, a) })
}

// automaticPools returns the active autoAssign pools that select the Service, in search order.
func (d difference) automaticPools() (out []config.Pool) {
	for _, p := range d.config.Pools {
		selects := (len(p.Namespaces) == 0 || slices.Contains(p.Namespaces, d.svc.Namespace)) && p.ServiceSelector.Matches(d.svc.Labels)
		if selects && p.AutoAssign && p.State == config.Active {
			out = append(out, p)
		}
	}
	slices.SortStableFunc(out, func(a, b config.Pool) int { return b.Priority - a.Priority })
	return out
}

func isPublic(p config.Pool) bool { return hasIPv4(p) && !p.Ranges[0].From().IsPrivate() }

func isPrivate(p config.Pool) bool { return hasIPv4(p) && !isPublic(p) }

func isOpen(p config.Pool) bool { return p.AutoAssign && len(p.Namespaces)+len(p.ServiceSelector) == 0 }

func hasIPv4(p config.Pool) bool { return len(p.Ranges) > 0 && p.Ranges[0].From().Is4() }
