package observed

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
)

// CiliumManager is the field manager name of Cilium's LB-IPAM.
const CiliumManager = "cilium-operator-lb-ipam"

// Product is another load balancer, recognized by a substring of its image names or a prefix of its
// pod names.
type Product struct{ Name, image, pod string }

// Products lists the other load balancers that the checks recognize.
var Products = []Product{
	{"MetalLB", "metallb", ""},
	KubeVIP,
	{"PureLB", "purelb", ""},
	{"OpenELB", "openelb", ""},
	ServiceLB,
}

// KubeVIP may hold the control plane's IP besides serving Services, so no advice may stop it blindly.
var KubeVIP = Product{"kube-vip", "kube-vip", ""}

// ServiceLB is the load balancer that is built into k3s.
var ServiceLB = Product{"k3s servicelb", "klipper-lb", "svclb-"}

// Owns reports whether pod belongs to the product. MetalLB also publishes frr-k8s, which serves no
// Services by itself and may be our BGP backend, so its pods belong to no product. Neither does a
// kube-vip that only holds the control plane's IP.
func (p Product) Owns(pod model.Pod) bool {
	runs := func(name string) bool {
		return slices.ContainsFunc(pod.Images, func(image string) bool { return strings.Contains(image, name) })
	}
	byName := p.pod != "" && strings.HasPrefix(pod.Name, p.pod)
	return byName || (runs(p.image) && !runs("frr-k8s") && !pod.OnlyControlPlane)
}

// OtherLoadBalancers lists the other load balancers that run in the cluster, each with the Pod or
// Node that revealed it.
func (obs State) OtherLoadBalancers() (found []string) {
	for _, product := range Products {
		if product == ServiceLB && !RunsServiceLB(obs.Cluster) {
			continue // leftover pods have their own check
		}
		if i := slices.IndexFunc(obs.AllPods.Value, product.Owns); i >= 0 {
			found = append(found, fmt.Sprintf("%s (Pod %s)", product.Name, obs.AllPods.Value[i].Key()))
		}
	}
	// ServiceLB has pods only for Services without a class.
	if i := slices.IndexFunc(obs.Nodes.Value, enablesServiceLB); i >= 0 && !slices.ContainsFunc(obs.AllPods.Value, ServiceLB.Owns) {
		found = append(found, fmt.Sprintf("%s (the server %s does not disable it)", ServiceLB.Name, obs.Nodes.Value[i].Name))
	}
	return found
}

// RunsServiceLB reports whether k3s's own load balancer is active in a cluster. The servers'
// arguments decide. ServiceLB's pods count only if no Node is a k3s server, because they remain
// when k3s's cloud controller is disabled too.
func RunsServiceLB(c *model.Cluster) bool {
	if slices.ContainsFunc(c.Nodes.Value, isK3sServer) {
		return slices.ContainsFunc(c.Nodes.Value, enablesServiceLB)
	}
	return slices.ContainsFunc(c.AllPods.Value, ServiceLB.Owns)
}

// k3sArguments returns the arguments that k3s has recorded on its Node, including the settings from
// its configuration file. Each flag and each value is a separate element.
func k3sArguments(n v1.Node) (args []string) {
	if json.Unmarshal([]byte(n.Annotations["k3s.io/node-args"]), &args) != nil {
		return nil
	}
	return args
}

func isK3sServer(n v1.Node) bool { return slices.Contains(k3sArguments(n), "server") }

// enablesServiceLB reports whether a Node is a k3s server that has not disabled ServiceLB.
func enablesServiceLB(n v1.Node) bool {
	args := k3sArguments(n)
	for i := 1; i < len(args); i++ {
		flag, value := args[i-1], args[i]
		if joined, isJoined := strings.CutPrefix(value, "-disable="); isJoined { // k3s splits only flags with two dashes
			flag, value = "disable", joined
		}
		components := strings.FieldsFunc(value, func(r rune) bool { return r == ',' || r == ' ' })
		if strings.TrimLeft(flag, "-") == "disable" && slices.Contains(components, "servicelb") {
			return false
		}
	}
	return isK3sServer(n)
}
