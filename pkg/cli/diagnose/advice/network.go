package advice

import (
	"fmt"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/shell"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// SameMAC is the advice for nodes that share a MAC address.
const SameMAC = "give each interface its own MAC; clones derive that of a bond or bridge from /etc/machine-id"

// ForeignHost is the advice for a Service IP that a host outside the cluster also uses.
const ForeignHost = "remove the address from the host with that MAC unless it is the control plane's IP, or give the Service another address; no pool may overlap a DHCP range"

// OutsideSubnets is the advice for layer 2 IPs that lie in no node's subnet. Behind NAT, no packet for
// such an IP reaches a node, so naming the interface would only end the warning.
const OutsideSubnets = "if that is a mistake, give the pool unused addresses of the nodes' subnet\n" +
	"if a router translates these addresses (NAT), do the same, and make the router translate to the Service's new IP\n" +
	"if a router sends them to the nodes without NAT, name the interface in layer2.interfaces"

// PodRange is the advice for a LAN that overlaps kube-proxy's clusterCIDR.
//
// kube-proxy treats every client in its clusterCIDR as a pod. It sends a pod's requests to all
// endpoints, whatever the externalTrafficPolicy, and with Local it does not masquerade them. A pod
// on another node then replies straight to the client, from its own address.

const PodRange = "set detectLocalMode: NodeCIDR or InterfaceNamePrefix, as fits your CNI, in the ConfigMap kube-system/kube-proxy and restart its pods; " +
	"or use externalTrafficPolicy: Cluster; a new cluster needs a pod range outside the LAN\n" + ClusterAdmitsAll

// RPFilter returns the advice for an interface on which rp_filter drops all IPv4 traffic
// because it has no IPv4 address. Findings name only the current owner, but the other nodes are
// usually configured alike.
func RPFilter(link string) string {
	return "on each node where the interface has no IPv4 address, give it one, or run: sysctl net.ipv4.conf.all.rp_filter=0 net/ipv4/conf/" + shell.Quote(link) + "/rp_filter=0"
}

// NoDefaultRoute returns a warning, called name, that node has no default route for family, with
// the fix. l is the node's interface that receives the requests.
func NoDefaultRoute(obs observed.State, name, node string, l debugapi.HostLink, family config.Family) finding.Finding {
	c := finding.Warning(name, fmt.Sprintf("%s has no %s default route", node, family), "add the route on "+node)
	if others := obs.WithDefaultRoute(family); len(others) > 0 {
		c.Seen += ", unlike " + output.ShortList(others)
	}
	c.Seen += ", so clients behind a router get no reply from it unless another route covers them"
	if observed.IgnoresRouters(l, family) {
		c.Do += "; with forwarding and accept_ra=1 its kernel ignores router advertisements, so to use those: sysctl net/ipv6/conf/" + shell.Quote(l.Name) + "/accept_ra=2"
	}
	return c
}

// UnknownCause is the advice for a failure whose cause the evidence does not identify.
type UnknownCause struct {
	Differences string   // how the node differs from the others; may be empty
	Possible    []string // the causes that fit the symptom
	Test        string   // a command that distinguishes these causes
}

// String formats the advice as several lines, for Finding.Do.
func (u UnknownCause) String() string {
	text := "the cause is not known"
	if u.Differences != "" {
		text += "\n" + u.Differences
	}
	for _, cause := range u.Possible {
		text += "\npossible: " + cause
	}
	return text + "\nto tell them apart, " + u.Test
}

// Capture returns the instruction to run tcpdump for ARP and NDP on a node's interface while the
// check command runs.
func Capture(node, link string) string {
	return "run this on " + node + " during kubectl baremetal check: " + shell.Command("tcpdump -pni %s arp or icmp6", link)
}

// UnreachableLink returns the advice for a node's interface that has a carrier, but whose frames do
// not reach the other nodes.
func UnreachableLink(obs observed.State, node, link string) string {
	if twins := obs.SameMAC(node, link); twins != "" {
		return twins + ": " + SameMAC
	}
	return UnknownCause{
		Differences: obs.Differences(node, link),
		Possible: []string{
			"its cable, switch port or VLAN is wrong (no frames of its LAN arrive)",
			"the nodes' switch ports are isolated from each other, and clients are served (only frames of other hosts arrive)",
			"a filter drops what " + node + " sends (frames of other nodes arrive)",
		},
		Test: Capture(node, link),
	}.String()
}
