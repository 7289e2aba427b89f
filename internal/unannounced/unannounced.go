// Package unannounced has the rules for an allocated IP that no node has announced yet.
//
// A pool may overlap the IPs of running hosts. So when the controller picks an IP automatically, it
// marks the IP as unannounced in the Allocated condition. While another host responds to ARP or NDP
// for a marked IP, announcers withhold it (do not announce it) and report that in the Announced
// condition. The controller removes the mark once Announced shows that a node announces the IP. It
// replaces a withheld IP if no client can depend on it, and likewise an IP that announcers report as
// the network or broadcast address of its subnet.
package unannounced

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/internal/shell"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// SparesHosts reports whether conflict detection mode d leaves a newly allocated IP to another host
// that already uses it.
func SparesHosts(d config.ConflictDetection) bool {
	return d == config.ConflictAuto || d == config.ConflictRefuse
}

// SparesHostsAt reports whether address is covered by a layer 2 advertisement that leaves a newly
// allocated IP to another host that already uses it.
func SparesHostsAt(c config.Config, address netip.Addr) bool {
	pool, inPool := c.PoolOf(address)
	return !c.OthersAnnounce(address) && slices.ContainsFunc(c.Advertisements, func(a config.Advertisement) bool {
		// Every advertisement announces an address that has left its pool.
		covers := !inPool || len(a.Pools) == 0 || slices.Contains(a.Pools, pool.Name)
		return covers && a.Layer2 != nil && SparesHosts(a.Layer2.ConflictDetection)
	})
}

// Replaceable reports whether the controller may automatically replace address when another host
// turns out to use it. That requires conflictDetection: auto, and that a Service with serviceLabels
// is announced on only one interface and not by BGP. A conflict is reported for one interface, so
// clients might still reach the Service by another path.
func Replaceable(c config.Config, address netip.Addr, serviceLabels map[string]string) bool {
	pool, _ := c.PoolOf(address)
	interfaces := map[string]bool{} // "" means the interface in the IP's subnet
	for _, a := range c.Advertisements {
		if !a.Selects(pool.Name, serviceLabels) {
			continue
		}
		if a.BGP != nil || a.Layer2.ConflictDetection != config.ConflictAuto {
			return false
		}
		names := strings.Join(a.Layer2.Interfaces, ",")
		if len(a.Layer2.Interfaces) > 1 || strings.ContainsAny(names, "*?[") {
			return false
		}
		interfaces[names] = true
	}
	return len(interfaces) == 1
}

// DeclineCommand returns the kubectl command that makes a Service give up an IP that another host
// uses. It picks the first IP in marked (the IPs not announced yet) that the Announced message
// reports as withheld, and returns "" if there is none.
func DeclineCommand(namespace, name string, marked []netip.Addr, message string) string {
	for _, address := range marked {
		if slices.Contains(condition.WithheldIn(message), address) {
			return shell.Command("kubectl -n %s annotate service %s --overwrite %s=%s", namespace, name, config.AnnotationDecline, address)
		}
	}
	return ""
}
