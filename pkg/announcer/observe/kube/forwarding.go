package kube

import (
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// ForwardingOff returns the sysctls that keep this host from forwarding what arrives on a link.
// A sysctl that cannot be read counts as on.
func ForwardingOff(link string) plan.Sysctls { return forwardingOff(netSysctls, link) }

func forwardingOff(dir, link string) (off plan.Sysctls) {
	is := func(name string, want int) bool {
		value, err := readNumber(dir + "/" + name)
		return err == nil && value == want
	}

	// IPv4 goes by the link alone. Writing ip_forward sets all links, so that is the usual cause.
	if own := "ipv4/conf/" + link + "/forwarding"; is(own, 0) {
		off.IPv4 = "net/" + own // with slashes, because the name of a VLAN has a dot
		if is("ipv4/ip_forward", 0) {
			off.IPv4 = "net.ipv4.ip_forward"
		}
	}

	// In IPv6 a link's own "forwarding" only chooses between the roles of host and router.
	// force_forwarding exists since Linux 6.17.
	if is("ipv6/conf/all/forwarding", 0) && !is("ipv6/conf/"+link+"/force_forwarding", 1) {
		off.IPv6 = "net.ipv6.conf.all.forwarding"
	}
	return off
}

// usesHostNetwork tells whether a Service has endpoints, and each has an address of its Node. The
// caller holds the mutex.
func (w *Watcher) usesHostNetwork(service string) (uses bool) {
	for part := range w.slicesFor(service) {
		for _, e := range part.endpoints {
			if !slices.Contains(w.nodes.rows[e.Node].Addresses, e.Address) {
				return false
			}
			uses = true
		}
	}
	return uses
}
