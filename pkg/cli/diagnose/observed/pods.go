package observed

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
)

// Service returns the Service with the key NAMESPACE/NAME, or nil if it was not read.
func (obs State) Service(key string) *v1.Service {
	for i := range obs.Services.Value {
		if svc := &obs.Services.Value[i]; model.Key(svc) == key {
			return svc
		}
	}
	return nil
}

// SelectedPods returns the pods that a Service selects, except terminating and finished ones. It
// returns nil if the namespace's pods were not read.
func (obs State) SelectedPods(svc *v1.Service) (pods []*v1.Pod) {
	for i := range obs.Pods[svc.Namespace] {
		if p := &obs.Pods[svc.Namespace][i]; len(svc.Spec.Selector) > 0 && IsAlive(p) && Matches(svc.Spec.Selector, p.Labels) {
			pods = append(pods, p)
		}
	}
	return pods
}

// ReadyPods returns the selected pods that get a Service's requests. With publishNotReadyAddresses, a pod
// need not be Ready.
func (obs State) ReadyPods(svc *v1.Service) []*v1.Pod {
	return slices.DeleteFunc(obs.SelectedPods(svc), func(p *v1.Pod) bool {
		isPublished := svc.Spec.PublishNotReadyAddresses && p.Spec.NodeName != ""
		return !IsReady(p) && !isPublished
	})
}

// IsAlive reports whether a pod is neither terminating nor finished.
func IsAlive(p *v1.Pod) bool {
	return p.DeletionTimestamp == nil && p.Status.Phase != v1.PodSucceeded && p.Status.Phase != v1.PodFailed
}

// IsReady reports whether a pod's Ready condition is True.
func IsReady(p *v1.Pod) bool {
	return slices.ContainsFunc(p.Status.Conditions, func(c v1.PodCondition) bool { return c.Type == v1.PodReady && c.Status == v1.ConditionTrue })
}

// Matches reports whether podLabels satisfy selector.
func Matches(selector, podLabels map[string]string) bool {
	return labels.SelectorFromValidatedSet(selector).Matches(labels.Set(podLabels))
}

// DeclaredPorts returns the container ports that pods declare for protocol, including the ports of
// sidecars.
func DeclaredPorts(pods []*v1.Pod, protocol v1.Protocol) (ports []v1.ContainerPort) {
	for _, p := range pods {
		for _, c := range slices.Concat(p.Spec.Containers, p.Spec.InitContainers) {
			for _, port := range c.Ports {
				if port.Protocol == protocol {
					ports = append(ports, port)
				}
			}
		}
	}
	return ports
}

// DescribePorts returns a phrase such as "the pods declare 8080 (http)".
func DescribePorts(ports []v1.ContainerPort) string {
	var words []string
	for _, p := range ports {
		word := fmt.Sprint(p.ContainerPort)
		if p.Name != "" {
			word += " (" + p.Name + ")"
		}
		words = append(words, word)
	}
	return "the pods declare " + cmp.Or(output.ShortList(finding.Distinct(words)), "none")
}

// TargetPort resolves a Service port's targetPort to a number. It returns 0 if targetPort is a name
// that none of pods declares.
func TargetPort(port v1.ServicePort, pods []*v1.Pod) int32 {
	if port.TargetPort.Type == intstr.Int {
		return port.TargetPort.IntVal
	}
	for _, p := range DeclaredPorts(pods, port.Protocol) {
		if p.Name == port.TargetPort.StrVal {
			return p.ContainerPort
		}
	}
	return 0
}

// PodRangeWith returns the clusterCIDR of kube-proxy that contains address. It returns false if
// there is none, or if kube-proxy has been replaced.
func (obs State) PodRangeWith(address netip.Addr) (netip.Prefix, bool) {
	ranges := obs.KubeProxy.Value.PodRanges()
	i := slices.IndexFunc(ranges, func(p netip.Prefix) bool { return p.Contains(address) })
	if i < 0 || obs.ServiceProxy.ReplacesKubeProxy() {
		return netip.Prefix{}, false
	}
	return ranges[i], true
}
