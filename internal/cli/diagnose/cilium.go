package diagnose

import (
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/serviceproxy"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
)

// ciliumManager is the field manager name of Cilium's LB-IPAM.
const ciliumManager = "cilium-operator-lb-ipam"

const ciliumIPAMRemedy = "set defaultLBServiceIPAM: none in Cilium's Helm values, or give the Services our loadBalancerClass"

// cilium checks whether Cilium interferes with our Services, through its LB-IPAM or by ignoring
// interfaces without an address. It returns nil if Cilium is not installed.
func cilium(f facts) []Check {
	if !f.Cilium.Value.Installed {
		return nil
	}
	checks := []Check{ciliumIPAM(f)}
	var bare []string
	for _, s := range f.summaries {
		for _, link := range linksWithoutDefaultRoute(s) {
			if f.serviceProxy == serviceproxy.Cilium && (link.DropsIPv4 || hostLink(s, link.Name).NoIPv4) {
				bare = append(bare, onLink(s.Node, link.Name))
			}
		}
	}
	if len(bare) > 0 {
		checks = append(checks, Check{"cilium-links", Warn,
			"Cilium ignores interfaces without an address, so IPv4 addresses get neither TCP nor UDP on " + list(bare),
			"give the interface an address; if it is a bridge, also name it in Cilium's devices"})
	}
	return checks
}

// rewrittenByCilium returns NAMESPACE/NAME of the Services without a loadBalancerClass that both
// our controller and Cilium's LB-IPAM have written to.
func (f facts) rewrittenByCilium() (names []string) {
	for i := range f.Services.Value {
		s := &f.Services.Value[i]
		ours := s.Spec.Type == v1.ServiceTypeLoadBalancer && balancer.Allocated(s) != nil
		written := slices.ContainsFunc(s.ManagedFields, func(m metav1.ManagedFieldsEntry) bool { return m.Manager == ciliumManager })
		if ours && written && s.Spec.LoadBalancerClass == nil {
			names = append(names, model.Key(s))
		}
	}
	return names
}

// ciliumIPAM checks that Cilium's LB-IPAM does not remove our addresses from Services.
func ciliumIPAM(f facts) Check {
	const name = "cilium-ipam"
	c, rewritten := f.Cilium.Value, f.rewrittenByCilium()
	switch {
	case !c.ClaimsUnclassed():
		return Check{name, OK, "Cilium's LB-IPAM leaves our Services alone", ""}
	case c.Pools.Why != "":
		return unknown(name, c.Pools.Why, "if there is a CiliumLoadBalancerIPPool, "+ciliumIPAMRemedy)
	case len(c.Pools.Value) == 0:
		return Check{name, OK, "Cilium's LB-IPAM has no pool, so it is idle", ""}
	case len(rewritten) > 0:
		return Check{name, Fail, ciliumManager + " removes our addresses from " + list(rewritten), ciliumIPAMRemedy}
	}
	return Check{name, Warn, "Cilium's LB-IPAM has pools (" + strings.Join(c.Pools.Value, ", ") + "), so it removes our addresses from Services without a class", ciliumIPAMRemedy}
}
