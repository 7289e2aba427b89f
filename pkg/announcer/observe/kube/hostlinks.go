package kube

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/observe/links"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// netSysctls is the directory of the network sysctls.
const netSysctls = "/proc/sys/net"

// HostLinks describes the interfaces that this node may announce on, with their sysctls, for the
// debug API. The result is sorted by name, and is empty until the interfaces and the configuration
// have been read.
func (w *Watcher) HostLinks() []debugapi.HostLink {
	out := []debugapi.HostLink{}
	from, err := w.o.Links.Table()
	if err != nil {
		return out
	}
	c, configErr := w.Config()
	for _, l := range from.Links {
		if configErr == nil && mayUse(c, l) {
			out = append(out, debugapi.HostLink{
				Name:            l.Name,
				MTU:             l.MTU,
				ReversePath:     ReversePath(l.Name),
				NoIPv4:          !slices.ContainsFunc(l.Addresses, netip.Addr.Is4),
				NeighbourLimit4: neighbourLimit(netSysctls, "ipv4"),
				NeighbourLimit6: neighbourLimit(netSysctls, "ipv6"),
				Kind:            l.Kind,
				Addresses:       l.Addresses,
				Sysctls:         linkSysctls(netSysctls, l),
				DefaultRoutes:   defaultRoutes(from),
			})
		}
	}
	return out
}

func defaultRoutes(t *links.Table) (families []config.Family) {
	if t.Default4 {
		families = append(families, config.IPv4)
	}
	if t.Default6 {
		families = append(families, config.IPv6)
	}
	return families
}

// linkSysctls reads an interface's accept_ra sysctl below dir and, for a bridge, the bridge
// netfilter sysctls. It omits sysctls that cannot be read.
func linkSysctls(dir string, l links.Link) map[debugapi.Sysctl]int {
	paths := map[debugapi.Sysctl]string{debugapi.AcceptRA: "ipv6/conf/" + l.Name + "/accept_ra"}
	if l.Kind == "bridge" {
		paths[debugapi.BridgeFilter4] = "bridge/bridge-nf-call-iptables"
		paths[debugapi.BridgeFilter6] = "bridge/bridge-nf-call-ip6tables"
	}
	values := map[debugapi.Sysctl]int{}
	for name, path := range paths {
		if value, err := readNumber(dir + "/" + path); err == nil {
			values[name] = value
		}
	}
	return values
}

// ReversePath returns the effective rp_filter value of the named interface, or -1 if it cannot be
// read.
func ReversePath(link string) int { return reversePath(netSysctls+"/ipv4/conf", link) }

// reversePath reads the effective rp_filter value of an interface from the sysctl directory dir:
// the maximum of its own value and the value for "all". It returns -1 if either cannot be read.
func reversePath(dir, link string) int {
	all, err := readNumber(fmt.Sprintf("%s/all/rp_filter", dir))
	if err != nil {
		return -1
	}
	own, err := readNumber(fmt.Sprintf("%s/%s/rp_filter", dir, link))
	if err != nil {
		return -1
	}
	return max(all, own)
}

// neighbourLimit returns the maximum size (gc_thresh3) of the neighbour table for family, "ipv4" or
// "ipv6", or 0 if it cannot be read. The sysctl exists only in the initial network namespace, so it
// is missing on nodes that are containers.
func neighbourLimit(dir, family string) int {
	limit, err := readNumber(dir + "/" + family + "/neigh/default/gc_thresh3")
	if err != nil {
		return 0
	}
	return limit
}

func readNumber(path string) (int, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(strings.TrimSpace(string(text)))
}
