package diagnose

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"go4.org/netipx"
	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/internal/kubenode"
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// takenByExternalIP warns about other Services that list address in spec.externalIPs and share a
// port with svc. The service proxy sends the requests to one of the two, so a probe succeeds either
// way.
func takenByExternalIP(f facts, svc *v1.Service, address netip.Addr) (found []Check) {
	for _, other := range f.ExternalIPs[address] {
		samePods := other.Namespace == svc.Namespace && len(svc.Spec.Selector) > 0 && maps.Equal(other.Spec.Selector, svc.Spec.Selector)
		ports := commonPorts(svc, other)
		if model.Key(other) == model.Key(svc) || samePods || len(ports) == 0 {
			continue
		}
		found = append(found, Check{AddressFinding, Warn,
			fmt.Sprintf("the Service %s has %s in its externalIPs, and also has port %s, so it may get the requests", model.Key(other), address, output.ShortList(ports)),
			"remove the address there: " + editService(other)})
	}
	return found
}

func commonPorts(a, b *v1.Service) (ports []string) {
	for _, p := range a.Spec.Ports {
		if slices.ContainsFunc(b.Spec.Ports, func(q v1.ServicePort) bool { return q.Port == p.Port && q.Protocol == p.Protocol }) {
			ports = append(ports, fmt.Sprintf("%d/%s", p.Port, p.Protocol))
		}
	}
	return ports
}

// poolOfNodeAddresses fails if a Service gets no IP because every IP of its family in the pool
// belongs to a Node.
func poolOfNodeAddresses(f facts, svc *v1.Service) []Check {
	if !model.LacksFamily(svc) {
		return nil
	}
	request := balancer.RequestOf(svc, nil, f.effectiveConfig.Services.Compatibility)
	var taken []string
	for _, pool := range f.effectiveConfig.Pools {
		mayUse := slices.Contains(request.Pools, pool.Name) || len(request.Pools) == 0 && pool.AutoAssign
		if !mayUse {
			continue
		}
		for _, family := range request.Families {
			if own := f.nodeAddressesIn(pool, config.Family(family)); uint64(len(own)) >= pool.Size(config.Family(family)) {
				taken = append(taken, own...)
			}
		}
	}
	if len(taken) == 0 {
		return nil
	}
	return []Check{{ConfigFinding, Fail, output.ShortList(taken) + ", and no Service gets a Node's address",
		"give the pool an address that no machine has; if you have none, use the Node's address by a hostPort or a NodePort"}}
}

// nodeAddressesIn returns a sentence for each IP of the given family in pool that belongs to a
// Node.
func (f facts) nodeAddressesIn(pool config.Pool, family config.Family) (sentences []string) {
	named := map[netip.Addr]bool{}
	for i := range f.Nodes.Value {
		n := kubenode.Convert(&f.Nodes.Value[i])
		for _, address := range n.Addresses {
			pooled := slices.ContainsFunc(pool.Ranges, func(r netipx.IPRange) bool { return r.Contains(address) })
			if pooled && config.FamilyOf(address) == family && !named[address] {
				named[address] = true
				sentences = append(sentences, fmt.Sprintf("%s of pool %q is the address of Node %s", address, pool.Name, n.Name))
			}
		}
	}
	return sentences
}
