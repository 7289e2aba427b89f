package migrate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// ciliumObject returns a YAML document with one of Cilium's resources. Its name is also a label.
func ciliumObject(kind, name, spec string) string {
	return fmt.Sprintf("---\n{apiVersion: cilium.io/v2, kind: %s, metadata: {name: %s, labels: {name: %[2]s}}, spec: {%s}}\n", kind, name, spec)
}

// ciliumPoolIn returns a pool for one namespace, or for all if namespace is empty.
func ciliumPoolIn(name, namespace, cidr string) string {
	spec := fmt.Sprintf("blocks: [{cidr: %q}]", cidr)
	if namespace != "" {
		spec += ", serviceSelector: " + inNamespace(namespace)
	}
	return ciliumObject("CiliumLoadBalancerIPPool", name, spec)
}

func inNamespace(name string) string {
	return "{matchLabels: {" + serviceNamespace + ": " + name + "}}"
}

// ciliumRoutesWith returns a CiliumBGPAdvertisement. It takes further keys of its service section,
// its selector, and the keys of its attributes.
func ciliumRoutesWith(name, service, selector, attributes string) string {
	const format = "advertisements: [{advertisementType: Service, selector: %s, attributes: {%s}, service: {addresses: [LoadBalancerIP], %s}}]"
	return ciliumObject("CiliumBGPAdvertisement", name, fmt.Sprintf(format, cmp.Or(selector, "{}"), attributes, service))
}

// ciliumRouterFor returns a peer on the nodes that nodeSelector selects. families has its address
// families, each with the name of its advertisement, as in "ipv4=four".
func ciliumRouterFor(name, address, nodeSelector string, families ...string) string {
	var items []string
	for _, text := range families {
		afi, advertisement, _ := strings.Cut(text, "=")
		items = append(items, fmt.Sprintf("{afi: %s, advertisements: {matchLabels: {name: %s}}}", afi, advertisement))
	}
	const cluster = "nodeSelector: {%s}, bgpInstances: [{localASN: 64500, peers: [{name: %s, peerAddress: %s, peerASN: 64500, peerConfigRef: {name: %[2]s}}]}]"
	return ciliumObject("CiliumBGPClusterConfig", name, fmt.Sprintf(cluster, nodeSelector, name, address)) +
		ciliumObject("CiliumBGPPeerConfig", name, "families: ["+strings.Join(items, ", ")+"]")
}

// hasLoss imports text, and reports whether a loss contains words.
func hasLoss(t *testing.T, text, words string) bool {
	t.Helper()
	r, err := Import([]Source{{Name: "f", Text: []byte(text)}})
	if err != nil {
		t.Fatal(err)
	}
	return slices.ContainsFunc(r.Losses, func(r Remark) bool { return strings.Contains(r.String(), words) })
}

// Cilium sends the advertisement "own" for one family, and "other" only for the other family. We send
// both for both, which is a loss unless "own" already has all routes of "other".
func TestCiliumAdvertisementOfTheOtherFamily(t *testing.T) {
	type routes struct{ service, selector, attributes string }
	var (
		plain = routes{}
		web   = routes{selector: "{matchLabels: {tier: web}}"}
		db    = routes{selector: "{matchLabels: {tier: db}}"}
		shop  = routes{selector: inNamespace("shop")}
		blog  = routes{selector: inNamespace("blog")}
		mail  = routes{selector: inNamespace("mail")}
	)
	communities := func(list string) routes { return routes{attributes: "communities: {standard: [" + list + "]}"} }
	localPref := func(value string) routes { return routes{attributes: "localPreference: " + value} }
	pools := ciliumPoolIn("shop", "shop", "192.0.2.0/28") + ciliumPoolIn("shop6", "shop", "2001:db8::/64") +
		ciliumPoolIn("blog", "blog", "192.0.2.16/28") + ciliumPoolIn("mail6", "mail", "2001:db8:1::/64")

	for name, c := range map[string]struct {
		family     string
		own, other routes
		lost       bool
	}{
		"the same":                   {"IPv4", plain, plain, false},
		"fewer Services":             {"IPv4", plain, web, false},
		"the same Services":          {"IPv4", web, web, false},
		"other Services":             {"IPv4", web, db, true},
		"more Services":              {"IPv4", web, plain, true},
		"fewer pools":                {"IPv4", plain, shop, false},
		"the same pools":             {"IPv4", shop, shop, false},
		"other pools":                {"IPv4", shop, blog, true},
		"more pools":                 {"IPv4", shop, plain, true},
		"pools without the family":   {"IPv4", shop, mail, false},
		"fewer communities":          {"IPv4", communities("'1:1', '1:2'"), communities("'1:1'"), false},
		"more communities":           {"IPv4", communities("'1:1'"), communities("'1:1', '1:2'"), true},
		"no local preference":        {"IPv4", localPref("200"), plain, false},
		"the same local preference":  {"IPv4", localPref("200"), localPref("200"), false},
		"a local preference":         {"IPv4", plain, localPref("200"), true},
		"an IPv4 aggregate":          {"IPv4", plain, routes{service: "aggregationLengthIPv4: 28"}, true},
		"the default IPv4 length":    {"IPv4", plain, routes{service: "aggregationLengthIPv4: 32"}, false},
		"an IPv6 aggregate":          {"IPv6", plain, routes{service: "aggregationLengthIPv6: 64"}, true},
		"the default IPv6 length":    {"IPv6", plain, routes{service: "aggregationLengthIPv6: 128"}, false},
		"another family's aggregate": {"IPv4", plain, routes{service: "aggregationLengthIPv6: 64"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			families := []string{"ipv4=own", "ipv6=other"}
			if c.family == "IPv6" {
				families = []string{"ipv4=other", "ipv6=own"}
			}
			text := pools + ciliumRouterFor("tor", "198.51.100.1", "", families...) +
				ciliumRoutesWith("own", c.own.service, c.own.selector, c.own.attributes) +
				ciliumRoutesWith("other", c.other.service, c.other.selector, c.other.attributes)
			if lost := hasLoss(t, text, "does not use it for "+c.family); lost != c.lost {
				t.Errorf("loss: %t, want %t", lost, c.lost)
			}
		})
	}
}

func TestCiliumAdvertisementOfAnotherPeerOrProductIsNoLoss(t *testing.T) {
	pool := ciliumPoolIn("lan", "", "203.0.113.0/28")
	routes := ciliumRoutesWith("a", "", "", "") + ciliumRoutesWith("b", "", "", "localPreference: 200")
	for name, text := range map[string]string{
		"another peer": pool + routes + ciliumRouterFor("one", "198.51.100.1", "", "ipv4=a") + ciliumRouterFor("two", "198.51.100.2", "", "ipv4=b"),
		// Only MetalLB's pool has IPv6 addresses.
		"another product": ipAddressPool + pool + routes + ciliumRouterFor("one", "198.51.100.1", "", "ipv4=b", "ipv6=a"),
	} {
		if hasLoss(t, text, "does not use it for") {
			t.Errorf("%s: a loss", name)
		}
	}
}

// ciliumService returns a Service with the label tier=web. metadata has further keys, and ip may be empty.
func ciliumService(metadata, class, ip string) string {
	const format = "---\n{apiVersion: v1, kind: Service, spec: {type: LoadBalancer, loadBalancerClass: %q}, " +
		"status: {loadBalancer: {ingress: [{ip: %q}]}}, metadata: {name: web, labels: {tier: web}, %s}}\n"
	return fmt.Sprintf(format, class, ip, metadata)
}

func ciliumLayer2With(keys string) string {
	return ciliumObject("CiliumL2AnnouncementPolicy", "lan", "loadBalancerIPs: true, "+keys)
}

func TestCiliumClassOfOneProtocol(t *testing.T) {
	var (
		lan        = ciliumPoolIn("lan", "", "203.0.113.0/28")
		layer2     = ciliumLayer2With("")
		bgp        = ciliumRouterFor("tor", "198.51.100.1", "", "ipv4=all") + ciliumRoutesWith("all", "", "", "")
		shopLayer2 = ciliumPoolIn("shop", "shop", "203.0.113.0/28") + ciliumPoolIn("blog", "blog", "203.0.113.16/28") +
			ciliumLayer2With("serviceSelector: "+inNamespace("shop"))
		bgpOnly    = ciliumService("namespace: shop", ciliumBGPClass, "")
		layer2Only = ciliumService("namespace: shop", ciliumLayer2Class, "")
	)
	for name, c := range map[string]struct {
		text string
		lost bool
	}{
		"BGP's class with layer 2":     {lan + layer2 + bgpOnly, true},
		"BGP's class with BGP":         {lan + bgp + bgpOnly, false},
		"layer 2's class with BGP":     {lan + bgp + layer2Only, true},
		"layer 2's class with layer 2": {lan + layer2 + layer2Only, false},
		"no class":                     {lan + layer2 + bgp + ciliumService("", "", ""), false},
		"a class that is not served":   {lan + layer2 + bgpOnly + ciliumService("namespace: blog", ownClass, ""), false},
		"MetalLB's advertisement":      {ipAddressPool + "---\n" + l2Advertisement + lan + bgpOnly, false},

		"selected by a label":     {lan + ciliumLayer2With("serviceSelector: {matchLabels: {tier: web}}") + bgpOnly, true},
		"not selected by a label": {lan + ciliumLayer2With("serviceSelector: {matchLabels: {tier: db}}") + bgpOnly, false},

		"in the pool's namespace": {shopLayer2 + bgpOnly, true},
		"in another namespace":    {shopLayer2 + ciliumService("namespace: blog", ciliumBGPClass, ""), false},
		"in an unknown namespace": {shopLayer2 + ciliumService("", ciliumBGPClass, ""), true},
		"an IP of the pool":       {shopLayer2 + ciliumService("namespace: blog", ciliumBGPClass, "203.0.113.1"), true},
		"an IP of another pool":   {shopLayer2 + ciliumService("namespace: shop", ciliumBGPClass, "203.0.113.17"), false},
	} {
		t.Run(name, func(t *testing.T) {
			if lost := hasLoss(t, c.text, "Cilium does not announce this class"); lost != c.lost {
				t.Errorf("loss: %t, want %t", lost, c.lost)
			}
		})
	}
}

func TestCiliumServiceOnSomeNodes(t *testing.T) {
	const (
		edge     = "matchLabels: {role: edge}"
		edgeRack = "matchLabels: {role: edge, rack: a}"
	)
	layer2On := func(nodes string) string { return ciliumLayer2With("nodeSelector: {" + nodes + "}") }
	bgpOn := func(nodes string) string {
		return ciliumRouterFor("tor", "198.51.100.1", nodes, "ipv4=all") + ciliumRoutesWith("all", "", "", "")
	}
	for name, c := range map[string]struct {
		objects, selector string
		lost              bool
	}{
		"layer 2 on all nodes":      {layer2On(""), "role=edge", true},
		"layer 2 on the same nodes": {layer2On(edge), "role=edge", false},
		"layer 2 on fewer nodes":    {layer2On(edgeRack), "role=edge", false},
		"layer 2 on more nodes":     {layer2On(edge), "role=edge,zone=a", true},
		"layer 2 on other nodes":    {layer2On(edge), "role=core", true},
		"two equals signs":          {layer2On(edge), "role==edge", false},
		"an invalid selector":       {layer2On(edge), "role in", true},
		"BGP on all nodes":          {bgpOn(""), "role=edge", true},
		"BGP on the same nodes":     {bgpOn(edge), "role=edge", false},
		"an unrelated peer":         {bgpOn(edge) + ciliumRouterFor("other", "198.51.100.2", "", "ipv4=none"), "role=edge", false},
		"one of two advertisements": {bgpOn(edge) + layer2On(""), "role=edge", true},
	} {
		t.Run(name, func(t *testing.T) {
			service := ciliumService(fmt.Sprintf("annotations: {%s: %q}", ciliumNodeSelector, c.selector), "", "")
			if lost := hasLoss(t, ciliumPoolIn("lan", "", "203.0.113.0/28")+c.objects+service, ciliumNodeSelector); lost != c.lost {
				t.Errorf("loss: %t, want %t", lost, c.lost)
			}
		})
	}
}
