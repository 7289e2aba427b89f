package lab

import (
	"fmt"
	"net/netip"
	"slices"
)

// The hosts other than the nodes. Nodes are called n1, n2 and so on.
const (
	ControlPlane = "cp" // runs etcd, kube-apiserver and kube-controller-manager
	Client       = "c1" // a machine of a user in the same LAN
	Router       = "r1" // the default route of all others; forwards packets
)

// MaxNodes is how many nodes have room in the LAN below the pools' addresses.
const MaxNodes = 80

// The links of a host. It has the second only in a lab with Options.SecondLink.
const (
	FirstLink  = "eth0"
	SecondLink = "eth1"
)

// RouterBridgeMAC is the MAC for a bridge that a test adds to the router. Without a fixed MAC, a
// bridge uses the lowest MAC of its ports, and changes it silently when that port leaves. Nodes
// then send their IPv6 replies to the old MAC for up to a minute.
const RouterBridgeMAC = "02:03:00:00:00:01"

// The networks of the first and of the second links, in both families.
var (
	LANv4 = netip.MustParsePrefix("198.51.100.0/24")
	LANv6 = netip.MustParsePrefix("2001:db8:51::/64")

	SecondLANv4 = netip.MustParsePrefix("192.0.2.0/24")
	SecondLANv6 = netip.MustParsePrefix("2001:db8:2::/64")
)

const (
	podsV4     = "10.244.0.0/16"
	podsV6     = "fd00:244::/56"
	servicesV4 = "10.96.0.0/16"
	servicesV6 = "fd00:96::/108"
)

// The source addresses of Watch's ARP and NDP requests. No host has them.
const (
	firstProbeSource = 201
	lastProbeSource  = 254
)

func probeSources() (v4, v6 []netip.Addr) {
	for i := firstProbeSource; i <= lastProbeSource; i++ {
		v4 = append(v4, netip.MustParseAddr(fmt.Sprintf("198.51.100.%d", i)))
		v6 = append(v6, netip.MustParseAddr(fmt.Sprintf("2001:db8:51::%d", i)))
	}
	return v4, v6
}

// A Host is a machine of the lab: a network namespace with a link in the LAN.
type Host struct {
	Name      string
	Namespace string // name of its network namespace, for `ip netns exec`
	Link             // the first

	// Second exists only in a lab with Options.SecondLink.
	Second Link

	// The pod CIDRs, set only for nodes.
	PodsV4 netip.Prefix
	PodsV6 netip.Prefix
}

// A Link is a network interface of a host.
type Link struct {
	MAC        string
	IPv4, IPv6 netip.Addr

	device string // its name in the host
	port   string // the other end, in the switch
}

// lan names the bridge of the switch that the link belongs to.
func (l Link) lan() string { return "lan-" + l.device }

// island names the bridge that Split moves the link to.
func (l Link) island() string { return "island-" + l.device }

// links returns the links that a host has in this lab.
func (l *Lab) links(h Host) []Link {
	if l.state.SecondLink {
		return []Link{h.Link, h.Second}
	}
	return []Link{h.Link}
}

// IsNode reports whether the host is a Kubernetes node.
func (h Host) IsNode() bool { return h.PodsV4.IsValid() }

func planHosts(lab string, nodes int) []Host {
	hosts := []Host{planHost(lab, Router, 1), planHost(lab, ControlPlane, 5), planHost(lab, Client, 200)}
	for i := 1; i <= nodes; i++ {
		h := planHost(lab, fmt.Sprintf("n%d", i), 10+i)
		h.PodsV4 = netip.MustParsePrefix(fmt.Sprintf("10.244.%d.0/24", i))
		h.PodsV6 = netip.MustParsePrefix(fmt.Sprintf("fd00:244:0:%d::/64", i))
		hosts = append(hosts, h)
	}
	return hosts
}

// planHost numbers everything of a host alike: 11 is 198.51.100.11,
// 2001:db8:51::11 and 02:51:00:00:00:11, and on the second link 192.0.2.11.
func planHost(lab, name string, number int) Host {
	return Host{
		Name:      name,
		Namespace: lab + "-" + name,
		Link: Link{
			MAC:    fmt.Sprintf("02:51:00:00:%02d:%02d", number/100, number%100),
			IPv4:   netip.MustParseAddr(fmt.Sprintf("198.51.100.%d", number)),
			IPv6:   netip.MustParseAddr(fmt.Sprintf("2001:db8:51::%d", number)),
			device: FirstLink, port: name + "-" + FirstLink,
		},
		Second: Link{
			MAC:    fmt.Sprintf("02:02:00:00:%02d:%02d", number/100, number%100),
			IPv4:   netip.MustParseAddr(fmt.Sprintf("192.0.2.%d", number)),
			IPv6:   netip.MustParseAddr(fmt.Sprintf("2001:db8:2::%d", number)),
			device: SecondLink, port: name + "-" + SecondLink,
		},
	}
}

// Hosts returns all hosts: the router, the control plane, the client, and the
// nodes in their order.
func (l *Lab) Hosts() []Host { return slices.Clone(l.hosts) }

// Nodes returns the hosts that are nodes, in their order.
func (l *Lab) Nodes() []Host {
	return slices.DeleteFunc(l.Hosts(), func(h Host) bool { return !h.IsNode() })
}

// Host returns the host called name.
func (l *Lab) Host(name string) (Host, error) {
	for _, h := range l.hosts {
		if h.Name == name {
			return h, nil
		}
	}
	return Host{}, fmt.Errorf("lab %s has no host %q", l.state.Name, name)
}

// router and controlPlane return the hosts that planHosts puts first.
func (l *Lab) router() Host       { return l.hosts[0] }
func (l *Lab) controlPlane() Host { return l.hosts[1] }

// HostOf returns the name of the host whose first interface has the given MAC, or mac itself if
// there is no such host.
func (l *Lab) HostOf(mac string) string {
	for _, h := range l.hosts {
		if h.MAC == mac {
			return h.Name
		}
	}
	return mac
}

// namespace returns the name of a host's network namespace. It does not check that the host exists.
func (l *Lab) namespace(host string) string { return l.state.Name + "-" + host }
