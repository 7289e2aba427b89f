package diagnose

import (
	"fmt"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// product is another load balancer, recognized by a substring of its image names or a prefix of its
// pod names.
type product struct{ name, image, pod string }

var products = []product{
	{"MetalLB", "metallb", ""},
	{"kube-vip", "kube-vip", ""},
	{"PureLB", "purelb", ""},
	{"OpenELB", "openelb", ""},
	serviceLB,
}

func (p product) owns(pod model.Pod) bool {
	byName := p.pod != "" && strings.HasPrefix(pod.Name, p.pod)
	return byName || slices.ContainsFunc(pod.Images, func(image string) bool { return strings.Contains(image, p.image) })
}

// otherLoadBalancers lists the other load balancers that run in the cluster, each with the Pod or
// Node that revealed it.
func (f facts) otherLoadBalancers() (found []string) {
	for _, product := range products {
		if product == serviceLB && !RunsServiceLB(f.Cluster) {
			continue // see leftoversOfServiceLB
		}
		if i := slices.IndexFunc(f.AllPods.Value, product.owns); i >= 0 {
			found = append(found, fmt.Sprintf("%s (Pod %s)", product.name, f.AllPods.Value[i].Key()))
		}
	}
	// ServiceLB has pods only for Services without a class.
	if i := slices.IndexFunc(f.Nodes.Value, enablesServiceLB); i >= 0 && !slices.ContainsFunc(f.AllPods.Value, serviceLB.owns) {
		found = append(found, fmt.Sprintf("%s (the server %s does not disable it)", serviceLB.name, f.Nodes.Value[i].Name))
	}
	return found
}

// otherProducts warns of other load balancers in the cluster.
func otherProducts(f facts) Check {
	const name = "other-products"
	found := f.otherLoadBalancers()
	for _, setting := range []string{"enable-l2-announcements", "enable-bgp-control-plane"} {
		if f.Cilium.Value.Settings[setting] == "true" {
			found = append(found, "Cilium ("+setting+")")
		}
	}
	const separate = "two products must not serve one Service: separate them by loadBalancerClass, or remove one"
	switch {
	case RunsServiceLB(f.Cluster):
		return Check{name, Warn, strings.Join(found, ", "), disableServiceLB}
	case len(found) > 0:
		return Check{name, Warn, strings.Join(found, ", "), separate}
	case f.AllPods.Why != "":
		return unknown(name, f.AllPods.Why, "")
	case f.Cilium.Why != "":
		return unknown(name, "no Pod of another product; "+f.Cilium.Why, "")
	}
	return Check{name, OK, "no Pod of another load balancer is known here", ""}
}

// otherWriter returns the field manager that has last written the addresses in a Service's
// status, empty if that is our controller or is not known.
func otherWriter(svc *v1.Service) string {
	for _, m := range svc.ManagedFields {
		if m.Manager != config.ControllerManager && m.FieldsV1 != nil && strings.Contains(m.FieldsV1.String(), `"f:ingress"`) {
			return m.Manager
		}
	}
	return ""
}

// overwritten warns if another controller overwrites the IPs in a Service's status. An entry in
// managedFields is not enough evidence, because it remains after we adopt an IP.
func overwritten(f facts, svc *v1.Service) []Check {
	differs := model.ShowsOtherAddresses(svc)
	if !differs && !f.RecentlyOverwritten(svc) {
		return nil
	}
	others := f.otherLoadBalancers()
	if !differs && len(others) == 0 {
		return nil // the other product has gone
	}
	writer, who := otherWriter(svc), "another controller"
	if writer != "" {
		who += fmt.Sprintf(" (field manager %q)", writer)
	}
	given := addressList(balancer.ConfirmedBy(balancer.Allocated(svc)))
	c := Check{Name: StatusFinding, Verdict: Warn}
	switch shown := balancer.Held(svc); {
	case !differs:
		c.Seen = who + " has changed its address several times in the last minutes"
	case len(shown) == 0:
		c.Seen = who + " has removed its address " + given + " from its status"
	default:
		c.Seen = who + " has replaced its address " + given + " by " + addressList(shown)
	}
	if len(others) > 0 {
		c.Seen += "; also running: " + strings.Join(others, ", ")
	}
	switch {
	case writer == ciliumManager:
		c.Do = ciliumIPAMRemedy
	case writer == "k3s" || writer == "" && RunsServiceLB(f.Cluster):
		c.Do = disableServiceLB
	default:
		c.Do = "stop the other controller, or have it serve only Services of its own loadBalancerClass"
	}
	return []Check{c}
}
