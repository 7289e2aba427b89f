// Package kubenode converts a Kubernetes Node into the plan.Node that decisions are made from.
// The announcer, the controller and the plugin all use it, so they read a Node the same way.
package kubenode

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Convert extracts the fields of n that decisions depend on. A kubelet heartbeat changes none of
// them. The result shares its label map with n.
func Convert(n *corev1.Node) plan.Node {
	// An invalid value counts as false.
	drain, _ := strconv.ParseBool(strings.TrimSpace(n.Annotations[config.AnnotationDrain]))
	return plan.Node{
		Name:               n.Name,
		Labels:             n.Labels,
		Addresses:          Addresses(n, corev1.NodeInternalIP, corev1.NodeExternalIP),
		Taints:             taintKeys(n),
		Deleting:           n.DeletionTimestamp != nil,
		NetworkUnavailable: Condition(n, corev1.NodeNetworkUnavailable) == corev1.ConditionTrue,
		Drain:              drain,
		Cordoned:           n.Spec.Unschedulable,
		Ready:              Condition(n, corev1.NodeReady) == corev1.ConditionTrue,
	}
}

// Addresses returns n's IPs of the given types, in status order. It unmaps IPv4-mapped addresses,
// and drops zones because they are only meaningful on one host.
func Addresses(n *corev1.Node, types ...corev1.NodeAddressType) []netip.Addr {
	var addresses []netip.Addr
	for _, entry := range n.Status.Addresses {
		if !slices.Contains(types, entry.Type) {
			continue
		}
		if address, err := netip.ParseAddr(entry.Address); err == nil {
			addresses = append(addresses, address.Unmap().WithZone(""))
		}
	}
	return addresses
}

// Condition returns the status of one of the Node's conditions, Unknown if it is missing.
func Condition(n *corev1.Node, kind corev1.NodeConditionType) corev1.ConditionStatus {
	for _, c := range n.Status.Conditions {
		if c.Type == kind {
			return c.Status
		}
	}
	return corev1.ConditionUnknown
}

// taintKeys returns the sorted, distinct keys of n's taints.
func taintKeys(n *corev1.Node) []string {
	var keys []string
	for _, taint := range n.Spec.Taints {
		keys = append(keys, taint.Key)
	}
	slices.Sort(keys)
	return slices.Clip(slices.Compact(keys))
}
