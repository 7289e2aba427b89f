package balancer

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/internal/unannounced"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Unannounced returns the IPs of svc that qualify for the "not announced yet" mark, which stops
// announcers from taking an IP from another host (see condition.MarkUnannounced). An automatically
// chosen IP qualifies if it is already marked, or is new to svc and not shared. The caller removes
// the IPs that have been announced since.
func (b *Balancer) Unannounced(svc *v1.Service) []netip.Addr {
	var marked []netip.Addr
	if c := Allocated(svc); c != nil {
		marked = condition.UnannouncedIn(c.Message)
	}
	had := append(IngressIPs(svc), ConfirmedBy(Allocated(svc))...)

	b.mu.Lock()
	defer b.mu.Unlock()
	key := KeyOf(svc)
	var out []netip.Addr
	for _, a := range b.alloc.Assigned(key) {
		isNew := !slices.Contains(had, a) && len(b.alloc.Holders(a)) == 1
		if !isNew && !slices.Contains(marked, a) {
			continue
		}
		if b.alloc.Chose(key, a) && unannounced.SparesHostsAt(b.config, a) {
			out = append(out, a)
		}
	}
	return out
}

// DeclineAnnotation returns the IP in the config.AnnotationDecline annotation of svc, and reports
// whether there is a valid one.
func DeclineAnnotation(svc *v1.Service) (netip.Addr, bool) {
	address, err := netip.ParseAddr(strings.TrimSpace(svc.Annotations[config.AnnotationDecline]))
	return address, err == nil
}

// declined returns the IP in the decline annotation of svc, but only if the Announced message
// reports that IP as withheld (left to another host). Otherwise it returns the zero Addr, so a
// leftover annotation never replaces a working IP.
func declined(svc *v1.Service, announced string) netip.Addr {
	address, ok := DeclineAnnotation(svc)
	if !ok || !slices.Contains(condition.WithheldIn(announced), address) {
		return netip.Addr{}
	}
	return address
}

// inUse returns the IPs of svc that may be replaced automatically: another host or the subnet itself
// uses them, and no client can have reached the Service through them.
func inUse(svc *v1.Service, c config.Config) []netip.Addr {
	allocated, announced := Allocated(svc), Announced(svc)
	if allocated == nil || announced == nil {
		return nil
	}
	return slices.DeleteFunc(condition.UnannouncedIn(allocated.Message), func(a netip.Addr) bool {
		unusable := slices.Concat(condition.WithheldIn(announced.Message), boundaries(announced.Message))
		return !slices.Contains(unusable, a) || !unannounced.Replaceable(c, a, svc.Labels)
	})
}

// boundaries returns the IPs that an Announced message reports as the first or last of their subnet.
func boundaries(announced string) (out []netip.Addr) {
	for _, b := range condition.BoundariesIn(announced) {
		out = append(out, b.Address)
	}
	return out
}

// describeDeclined returns an event message for each ingress IP of svc that another host or the
// subnet itself uses, and that is replaced in addresses, the Service's new IPs.
func describeDeclined(svc *v1.Service, addresses []netip.Addr) []string {
	announced := Announced(svc)
	if announced == nil {
		return nil
	}
	var out []string
	for _, a := range condition.WithheldIn(announced.Message) {
		if next := ipam.Replacement(a, IngressIPs(svc), addresses); next.IsValid() {
			mac := condition.ConflictsIn(announced.Message)[a].MAC
			out = append(out, fmt.Sprintf("%s replaces %s, which the machine with the MAC %s uses; remove that address from its pool", next, a, mac))
		}
	}
	for _, b := range condition.BoundariesIn(announced.Message) {
		if next := ipam.Replacement(b.Address, IngressIPs(svc), addresses); next.IsValid() {
			out = append(out, fmt.Sprintf("%s replaces %s, because %s; remove that address from its pool", next, b.Address, b))
		}
	}
	return out
}
