package balancer

import (
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/internal/lbrequest"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// This file has the entries of changedRules. Remove it with the next release.

// staysPrivateDespiteKey reports whether only the previous release lets the Service join another
// namespace's IP in an open public pool. The Service requests neither that IP nor a pool, has no public
// IP yet, and a private pool precedes all public pools for it.
func (d difference) staysPrivateDespiteKey() bool {
	hasKeyAlone := d.svc.Annotations[lbrequest.AnnotationSharingKey] != "" && d.svc.Annotations[lbrequest.AnnotationPool] == ""
	hadPublicIP := slices.ContainsFunc(d.had, func(a netip.Addr) bool { return isPublic(d.pool(a)) })
	isPublicAlready := hadPublicIP && !d.isCreated()
	if !hasKeyAlone || isPublicAlready || !d.privatePoolComesFirst() {
		return false
	}
	return slices.ContainsFunc(except(d.lost, d.svc.requested()), func(a netip.Addr) bool {
		return isOpen(d.pool(a)) && isPublic(d.pool(a)) && d.belongsOnlyToOtherNamespaces(a)
	})
}

// belongsOnlyToOtherNamespaces reports whether another namespace has a with the previous release or requests
// it in an edit, and no Service of this namespace has it both before and after the script.
func (d difference) belongsOnlyToOtherNamespaces(a netip.Addr) bool {
	isOutsider := func(s replayService) bool { return s.Namespace != d.svc.Namespace && slices.Contains(s.IPs, a) }
	isNeighbour := func(s replayService) bool {
		other := d.differenceOf(s)
		return s.Namespace == d.svc.Namespace && slices.Contains(s.IPs, a) && slices.Contains(other.had, a) && !other.isCreated()
	}
	isOutsidersRequest := func(step replayStep) bool {
		return step.Edit != nil && step.Edit.Namespace != d.svc.Namespace && slices.Contains(step.Edit.requested(), a)
	}
	hasOutsider := slices.ContainsFunc(d.was, isOutsider) || slices.ContainsFunc(d.steps, isOutsidersRequest)
	return hasOutsider && !slices.ContainsFunc(d.is, isNeighbour)
}

// privatePoolComesFirst reports whether a private pool precedes all public pools, among the active
// autoAssign pools that select the Service.
func (d difference) privatePoolComesFirst() bool {
	pools := slices.DeleteFunc(slices.Clone(d.config.Pools), func(p config.Pool) bool {
		selects := (len(p.Namespaces) == 0 || slices.Contains(p.Namespaces, d.svc.Namespace)) && p.ServiceSelector.Matches(d.svc.Labels)
		return !selects || !p.AutoAssign || p.State != config.Active || !hasIPv4(p)
	})
	slices.SortStableFunc(pools, func(a, b config.Pool) int { return b.Priority - a.Priority })
	winsTie := func(p config.Pool) bool { return !isPublic(p) && !isOpen(p) && p.Priority == pools[0].Priority }
	return len(pools) > 0 && (!isPublic(pools[0]) || slices.ContainsFunc(pools, winsTie))
}

func isPublic(p config.Pool) bool { return hasIPv4(p) && !p.Ranges[0].From().IsPrivate() }

func isOpen(p config.Pool) bool { return p.AutoAssign && len(p.Namespaces)+len(p.ServiceSelector) == 0 }

func hasIPv4(p config.Pool) bool { return len(p.Ranges) > 0 && p.Ranges[0].From().Is4() }
