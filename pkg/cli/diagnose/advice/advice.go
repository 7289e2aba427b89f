// Package advice contains the fixes and commands that more than one kind of check suggests. Advice
// that only one check gives stays with that check. The package is pure.
package advice

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
)

// remedies maps a reason to its advice. The reason comes from a condition that is not True, or is
// why most nodes are ineligible. Other reasons have their advice in their message, or in another
// check.
var remedies = map[string]string{
	"NoPool":              "compare the Service's annotation ccm-baremetal.io/pool, namespace and labels with the pools in CONFIGMAP",
	"PoolExhausted":       "add unused addresses to the pool, delete a Service that has one, or let Services with different ports share one: give them the same annotation ccm-baremetal.io/sharing-key",
	"AddressNotInPool":    "request an address from a pool, or add this one to a pool if no host and no API server uses it; if the Service also requests a pool, the address must be in that pool",
	"AddressInUse":        addressInUse,
	"NamespaceNotAllowed": "add the namespace to the pool in CONFIGMAP, reserve an address of the pool for the Service, or use another pool",
	"SharingRefused":      "Services on one address need the same sharing key, different ports and the same externalTrafficPolicy; with Local, also the same selector",
	"FamilyUnavailable":   "add unused addresses of that family to a pool that the Service may use; in a dual-stack cluster, you can instead set its ipFamilyPolicy to PreferDualStack",
	"SubnetUnknown":       "the message says what the pool waits for; the pool's key subnet chooses between subnets",
	"SourceRangesIgnored": "change the Service as the message says; see docs/security.md#who-may-connect",
	"InvalidRequest":      "correct the Service's annotations",
	"QuotaExceeded":       "raise the pool's maxPerNamespace, or delete a Service of the namespace",
	"NodeAddress":         "request another address",
	"NextHop":             "if it is a router's address, exclude it from its pool and request another one; otherwise remove the route via it from a node",
	"Overruled":           "give the Services on the address the same selector and advertisement, or different addresses",
	"NoEndpoints":         "that is normal if its workload is scaled to zero; otherwise check its pods and EndpointSlices",
	"NoAdvertisement":     "add its pool to an advertisement in CONFIGMAP, and check that advertisement's serviceSelector; if another program announces the pool, set announcedByOthers",
	"NotSelected":         "label a node, or correct the advertisement's nodeSelector in CONFIGMAP",
	"ExcludeLabel":        "remove that label from a node, or set excludeLabel: ignore in CONFIGMAP",
	"NoInterface":         "set layer2.interfaces in CONFIGMAP to a working interface that kubectl baremetal members shows; without that key, a node needs an interface in the IP's subnet, or a default route",
}

// addressInUse also covers an IP that no Service has, such as a reserved one.
const addressInUse = "request another address\n" +
	"if a Service has this one, you can instead share it, or move that Service, which breaks its connections and DNS records; " +
	"see docs/troubleshooting.md#another-service-has-the-requested-ip"

// ClusterAdmitsAll must follow any advice to change to externalTrafficPolicy Cluster, or to admit nodes
// to the pods of such a Service. kube-proxy masquerades the clients, so a NetworkPolicy or a firewall
// cannot distinguish them from the nodes.
const ClusterAdmitsAll = "with Cluster, a rule that admits the nodes admits every client, so first list your clients in loadBalancerSourceRanges"

// ForReason returns the advice for a condition's reason, such as PoolExhausted, or "" if there is
// none.
func ForReason(obs observed.State, reason string) string {
	return strings.ReplaceAll(remedies[reason], "CONFIGMAP", ConfigSource(obs))
}

// ForLeftOut returns the advice for an IP for which no node is eligible. explain is the command that
// shows each node's reason.
func ForLeftOut(obs observed.State, l observed.LeftOut, explain string) string {
	do := cmp.Or(ForReason(obs, string(l.Reason)), explain)
	if len(l.PodNodes) > 0 {
		do = "run a pod on another node, or make " + output.ShortList(l.PodNodes) + " eligible: " + do
	}
	if len(l.ServedAsCluster) > 0 {
		// Services that share an IP must have the same policy.
		do += "\nif neither is possible, as on Windows, set externalTrafficPolicy: Cluster on " + output.ShortList(l.ServedAsCluster) +
			"; the pods then no longer see the clients' IPs\n" + ClusterAdmitsAll
	}
	return do
}

// LinkDown returns the advice for an IP whose owner's interface is down. No other interface takes the
// IP while that one has its subnet. The advice has no command that sets the interface down: on another
// node, the same name may belong to the main interface, and the reports do not cover every node or the
// ports of bonds and bridges.
func LinkDown(obs observed.State, v *plan.Verdict) string {
	owner, link := obs.Reports.Summaries[v.Owner], observed.OwnerLink(v)
	for _, l := range owner.Member.Links {
		inSubnet := slices.ContainsFunc(l.Prefixes, func(p netip.Prefix) bool { return p.Contains(v.Address) })
		if inSubnet && !l.Up {
			link = l.Name
		}
	}
	check := "check that " + link + " is up on " + v.Owner + ", its cable and its switch port"
	// The main interface cannot be retired. Without the owner's report, any interface may be that one.
	if main := observed.MainLink(owner).Name; main == "" || link == main {
		return check
	}
	return check + "\n" +
		"only if that network is retired for good, and a router sends the IP to another interface, follow docs/layer2.md#retire-an-interface"
}

// CiliumIPAM is the advice for keeping Cilium's LB-IPAM away from our Services. Helm changes only
// Cilium's ConfigMap, which the operator reads when it starts.
const CiliumIPAM = "set defaultLBServiceIPAM: none in Cilium's Helm values and then restart the Deployment cilium-operator, " +
	"or give the Services our loadBalancerClass"

// KubeVIP is the advice for keeping kube-vip away from our Services. It has no command, because a
// file or a ConfigMap may decide whether kube-vip serves the control plane. If it does, stopping it
// makes the API server unreachable. If not, svc_enable=false stalls its rollout.
const KubeVIP = "if kube-vip also holds the control plane's IP, it must keep running, with Services turned off; " +
	"if it serves only Services, it must stop. Find out which in step 5 of docs/migrate.md#from-kube-vip"

// DisableServiceLB is the only remedy against serviceLB, which clears the status of a Service at
// each change of its endpoints, whatever its class.
const DisableServiceLB = "restart every k3s server with --disable=servicelb, one at a time; a loadBalancerClass does not help"
