package kube

import (
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/kubenode"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/settling"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// node is the cached form of a Node: a plan.Node plus the fields needed for gossip, probes and
// interface selection.
type node struct {
	plan.Node
	internal []netip.Addr // InternalIPs, in status order
	notReady bool         // the Ready condition is False, not merely Unknown

	kubeletPort uint16 // zero if not reported
	boot        settling.Boot
}

// convertNode reduces a Node to its cached form, which omits all fields that a heartbeat changes.
// It always returns true, because every Node is cached.
func convertNode(o *corev1.Node) (node, bool) {
	converted := kubenode.Convert(o)
	converted.Labels = internLabels(converted.Labels)
	return node{
		Node:        converted,
		internal:    kubenode.Addresses(o, corev1.NodeInternalIP),
		notReady:    kubenode.Condition(o, corev1.NodeReady) == corev1.ConditionFalse,
		kubeletPort: uint16(o.Status.DaemonEndpoints.KubeletEndpoint.Port),
		boot:        settling.Boot{ID: o.Status.NodeInfo.BootID, NodeUID: string(o.UID)},
	}, true
}

// gossipFamily returns the IP family that all announcers use for gossip. It is IPv6 if every Node
// has an IPv6 InternalIP, and either all Nodes list it first or some Node has no IPv4 InternalIP.
// Otherwise it is IPv4. Windows Nodes and Nodes without an InternalIP are ignored.
func gossipFamily(nodes map[string]node) config.Family {
	all4, all6, first6 := true, true, true
	for _, n := range nodes {
		if !n.canRunAnnouncer() || len(n.internal) == 0 {
			continue
		}
		all4 = all4 && slices.ContainsFunc(n.internal, netip.Addr.Is4)
		all6 = all6 && slices.ContainsFunc(n.internal, netip.Addr.Is6)
		first6 = first6 && n.internal[0].Is6()
	}
	if all6 && (first6 || !all4) {
		return config.IPv6
	}
	return config.IPv4
}

// contacts caches the Nodes' gossip addresses, with the settings used to select them.
type contacts struct {
	family    config.Family
	advertise netip.Prefix
	addresses map[string]netip.Addr
}

func gossipAddresses(nodes map[string]node, family config.Family, advertise netip.Prefix) map[string]netip.Addr {
	addresses := map[string]netip.Addr{}
	for name, n := range nodes {
		if address, err := n.prefer(family).gossipAddress(advertise); err == nil && n.canRunAnnouncer() {
			addresses[name] = address
		}
	}
	return addresses
}

// prefer returns a copy of n with its first InternalIP of the given family, if any, moved to the
// front.
func (n node) prefer(family config.Family) node {
	of := func(a netip.Addr) bool { return config.FamilyOf(a) == family }
	if i := slices.IndexFunc(n.internal, of); i > 0 {
		n.internal = append([]netip.Addr{n.internal[i]}, slices.Delete(slices.Clone(n.internal), i, i+1)...)
	}
	return n
}

// gossipAddress returns the IP on which the node's announcer gossips: the node's first IP within
// advertise or, if advertise is the zero Prefix, its first InternalIP.
func (n node) gossipAddress(advertise netip.Prefix) (netip.Addr, error) {
	if !advertise.IsValid() {
		switch {
		case len(n.internal) > 0:
			return n.internal[0], nil
		case len(n.Addresses) > 0: // an ExternalIP is no default, because its network may be public
			return netip.Addr{}, fmt.Errorf("node %s has an ExternalIP but no InternalIP: to gossip over ExternalIPs, set membership.advertise to a prefix that contains them", n.Name)
		}
		return netip.Addr{}, fmt.Errorf("node %s has no InternalIP yet", n.Name)
	}
	i := slices.IndexFunc(n.Addresses, advertise.Contains)
	if i < 0 {
		return netip.Addr{}, fmt.Errorf("node %s has no address inside membership.advertise %s", n.Name, advertise)
	}
	return n.Addresses[i], nil
}

// canRunAnnouncer reports whether the node's operating system can run an announcer, that is,
// whether it is not Windows.
func (n node) canRunAnnouncer() bool {
	return n.Labels[corev1.LabelOSStable] != "windows"
}
