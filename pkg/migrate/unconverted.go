package migrate

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// An unconvertedKind is a kind of object that configures a load balancer, and that Import reports
// instead of converting it.
type unconvertedKind struct {
	groups []string // nil means the group of any custom resource
	kind   string
	advice string

	// only selects the objects that concern a load balancer, if the kind has other uses too.
	only func(*object) bool

	// harmless reports whether nothing is lost, so that the advice is only a note. It may be nil.
	harmless func(*importer) bool
}

var (
	openELBGroups = []string{"network.kubesphere.io"} // KubeSphere has unrelated kinds in it too
	calicoGroups  = []string{"projectcalico.org", "crd.projectcalico.org"}
)

const (
	fromOpenELB     = "OpenELB's resources are not supported, so this one is not converted: "
	fromLoxilb      = "loxilb's configuration is not converted: "
	loxilbPolicy    = fromLoxilb + "set communities, localPref and asPathPrepend in advertisements[].bgp, and filter routes on the router"
	egressIsForeign = "pods' outgoing traffic uses their node's address: leave egress to the component that handles it now"
)

var unconvertedKinds = []unconvertedKind{
	{groups: openELBGroups, kind: "Eip", advice: fromOpenELB + "add its spec.address to a pool, with a layer2 or bgp advertisement for its spec.protocol"},
	{groups: openELBGroups, kind: "BgpConf", advice: fromOpenELB + "write its spec.as as bgp.localASN"},
	{groups: openELBGroups, kind: "BgpPeer", advice: fromOpenELB + "add its spec.conf.neighborAddress and spec.conf.peerAs to bgp.peers, as address and asn"},

	{groups: calicoGroups, kind: "IPPool", only: isCalicoServicePool,
		advice: "Calico's pools for Services are not converted: add its spec.cidr to a pool, " +
			"and stop Calico from allocating and from responding to ARP and NDP (docs/migrate.md#from-calico). " +
			"If Calico advertises the range by BGP, give that pool announcedByOthers"},
	{groups: calicoGroups, kind: "BGPConfiguration",
		only:     func(o *object) bool { return len(calicoPrefixes(o)) > 0 },
		harmless: func(*importer) bool { return true },
		advice:   "Calico keeps advertising its serviceLoadBalancerIPs: pools in these ranges need announcedByOthers, and Calico's routers must not be in bgp.peers"},

	{groups: []string{"apps"}, kind: "Deployment", only: hasLoxilbPools,
		advice: fromLoxilb + "add the ranges in its flags to pools, and write --setBGP as bgp.localASN and --extBGPPeers as bgp.peers"},
	{groups: []string{"loxiurl.loxilb.io"}, kind: "LoxiURL", advice: fromLoxilb + "if its spec.type is cidrpool, add its spec.loxiURL to a pool"},
	{groups: []string{"bgppeer.loxilb.io"}, kind: "BGPPeerService", advice: fromLoxilb + "add its spec.ipAddress and spec.remoteAs to bgp.peers, as address and asn"},
	{groups: []string{"bgppolicydefinedsets.loxilb.io"}, kind: "BGPPolicyDefinedSetsService", advice: loxilbPolicy},
	{groups: []string{"bgppolicydefinition.loxilb.io"}, kind: "BGPPolicyDefinitionService", advice: loxilbPolicy},
	{groups: []string{"bgppolicyapply.loxilb.io"}, kind: "BGPPolicyApplyService", advice: loxilbPolicy},

	{groups: []string{"metallb.io"}, kind: "MetalLB",
		harmless: func(im *importer) bool { return im.hasSpeakers },
		advice:   "only its loadBalancerClass is carried over: the operator's other settings are read from the speakers' DaemonSet, which must be in the input too"},

	{kind: "Egress", advice: egressIsForeign},
	{kind: "ClusterEgress", advice: egressIsForeign},
	{kind: "CiliumEgressGatewayPolicy", advice: egressIsForeign},
}

// unconverted returns the row of unconvertedKinds that applies to o, or nil.
func (o *object) unconverted() *unconvertedKind {
	for i, k := range unconvertedKinds {
		inGroup := slices.Contains(k.groups, o.group) || k.groups == nil && strings.Contains(o.group, ".")
		if inGroup && k.kind == o.kind && (k.only == nil || k.only(o)) {
			return &unconvertedKinds[i]
		}
	}
	return nil
}

// report records the advice for o, as a loss or as a note.
func (k *unconvertedKind) report(o *object) {
	if k.harmless != nil && k.harmless(o.im) {
		o.note("", "%s", k.advice)
		return
	}
	o.lose("", "%s", k.advice)
}

// unambiguousKinds returns the unconverted kinds whose name alone identifies a load balancer's
// object.
func unambiguousKinds() (names []string) {
	for _, k := range unconvertedKinds {
		if k.groups != nil && k.only == nil {
			names = append(names, k.kind)
		}
	}
	return names
}

// specItems returns the items of a list in o's spec. It records no error, because o may turn out to
// be unrelated.
func specItems(o *object, key string) []*yaml.Node {
	return itemsUnder(under(o.node, "spec"), key)
}

func isCalicoServicePool(o *object) bool {
	return slices.ContainsFunc(specItems(o, "allowedUses"), func(use *yaml.Node) bool { return use.Value == "LoadBalancer" })
}

// calicoPrefixes returns the ranges of Service IPs that o, a BGPConfiguration, advertises.
func calicoPrefixes(o *object) (cidrs []string) {
	for _, item := range specItems(o, "serviceLoadBalancerIPs") {
		cidrs = append(cidrs, scalarUnder(item, "cidr"))
	}
	return cidrs
}

// hasLoxilbPools reports whether the workload o has the flags that define kube-loxilb's pools.
func hasLoxilbPools(o *object) bool {
	return o.containerWith("--cidrPools", "--cidr6Pools", "--externalCIDR") != nil
}
