package balancer

import (
	"fmt"
	"net/netip"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// AdoptionImpact predicts the effect of a first installation with configuration c on the ingress
// IPs that Services already have, whichever controller allocated them. InUse counts these IPs, and
// Effects lists the IPs that would be lost, moved or not announced. It changes nothing.
func (s Snapshot) AdoptionImpact(c config.Config, now time.Time) Impact {
	b := s.balancer(c)
	b.mu.Lock()
	notAnnounced := b.notAnnounced(c, s.Services, s.Nodes)
	b.mu.Unlock()
	var effects []Effect
	inUse := map[netip.Addr]struct{}{}
	for _, svc := range s.Services {
		if svc.Spec.Type != v1.ServiceTypeLoadBalancer || svc.DeletionTimestamp != nil {
			continue
		}
		shown := IngressIPs(svc)
		for _, a := range shown {
			inUse[a] = struct{}{}
		}
		if len(shown) > 0 {
			effects = append(effects, b.leftAlone(svc, shown, now)...)
			effects = append(effects, b.firstEffects(svc, shown, now)...)
		}
	}
	return newImpact(len(inUse), effects, notAnnounced)
}

// leftAlone returns an Unannounced effect for each IP in shown, the ingress of svc, if we would not
// adopt that ingress, for example because an IP is in no pool. Otherwise it returns nil.
func (b *Balancer) leftAlone(svc *v1.Service, shown []netip.Addr, now time.Time) []Effect {
	if ours, _ := b.Ours(svc); !ours { // fails only before Restore
		return nil
	}
	answer, _ := b.Decide(svc, now) // fails only before Restore
	if !answer.Foreign {
		return nil
	}
	var out []Effect
	for _, a := range shown {
		out = append(out, Effect{Service: KeyOf(svc), Address: a, Fate: Unannounced,
			Message: fmt.Sprintf("%s keeps %s in its status, but ccm-baremetal does not announce it: %s", KeyOf(svc), a, answer.Message)})
	}
	return out
}
