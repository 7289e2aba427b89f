package balancer

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// AdoptionImpact predicts the effect of a first installation with configuration c on the ingress
// IPs that Services already have, whichever controller allocated them. InUse counts these IPs.
// Effects lists the IPs that would be lost, moved or not adopted, and NotAnnounced lists the
// remaining IPs for which c selects no Node. Neither lists the Services in staying, which stay with
// another load balancer. It changes nothing.
func (s Snapshot) AdoptionImpact(c config.Config, staying []ipam.Key, now time.Time) Impact {
	b := s.balancer(c)
	b.Resync(s.Services, nil, now)
	shown := collect(s.Services, IngressIPs)
	inUse := shown.count()
	for _, key := range staying {
		delete(shown, key)
	}
	var effects []Effect
	for _, svc := range s.Services {
		effects = append(effects, b.leftAlone(svc, shown[KeyOf(svc)])...)
	}
	effects = append(effects, b.settle(s.Services, shown, now)...)
	affected := fates(effects)
	adopted := collect(s.Services, func(svc *v1.Service) []netip.Addr {
		return slices.DeleteFunc(slices.Clone(shown[KeyOf(svc)]), func(a netip.Addr) bool { return affected[holding{KeyOf(svc), a}] != "" })
	})
	return newImpact(inUse, effects, s.notAnnounced(c, adopted))
}

// leftAlone returns an Unannounced effect for each IP in shown, the ingress of svc, if we would not
// adopt that ingress, for example because an IP is in no pool. Otherwise it returns nil.
func (b *Balancer) leftAlone(svc *v1.Service, shown []netip.Addr) []Effect {
	decision, foreign := b.Foreign(svc)
	if !foreign || !IsManaged(svc, b.config.Services) {
		return nil
	}
	// The rest of the message advises clearing the status, which would change the Service's IP.
	cause := condition.Parts(decision.Message)[0]
	var out []Effect
	for _, a := range shown {
		out = append(out, Effect{Service: KeyOf(svc), Address: a, Fate: Unannounced,
			Message: fmt.Sprintf("%s keeps %s in its status, but ccm-baremetal does not announce it: %s", KeyOf(svc), a, cause)})
	}
	return out
}
