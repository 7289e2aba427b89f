package diagnose

import (
	"cmp"
	"fmt"
	"slices"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
)

// declaredPorts returns the container ports that pods declare for protocol, including the ports of
// sidecars.
func declaredPorts(pods []*v1.Pod, protocol v1.Protocol) (ports []v1.ContainerPort) {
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

// describePorts returns a phrase such as "the pods declare 8080 (http)".
func describePorts(ports []v1.ContainerPort) string {
	var words []string
	for _, p := range ports {
		word := fmt.Sprint(p.ContainerPort)
		if p.Name != "" {
			word += " (" + p.Name + ")"
		}
		words = append(words, word)
	}
	return "the pods declare " + cmp.Or(output.ShortList(distinct(words)), "none")
}

// targetOf resolves a Service port's targetPort to a number. It returns 0 if targetPort is a name
// that none of pods declares.
func targetOf(port v1.ServicePort, pods []*v1.Pod) int32 {
	if port.TargetPort.Type == intstr.Int {
		return port.TargetPort.IntVal
	}
	for _, p := range declaredPorts(pods, port.Protocol) {
		if p.Name == port.TargetPort.StrVal {
			return p.ContainerPort
		}
	}
	return 0
}

// unnamedPort warns if a targetPort is a name that none of pods declares. The pods still count as
// ready endpoints, so the IP is announced.
func unnamedPort(port v1.ServicePort, pods []*v1.Pod) []Check {
	if len(pods) == 0 || port.TargetPort.Type != intstr.String || targetOf(port, pods) != 0 {
		return nil
	}
	return []Check{{PortsFinding, Warn,
		fmt.Sprintf("no pod has a port named %s, the targetPort of %s port %d", port.TargetPort.StrVal, port.Protocol, port.Port),
		"set targetPort to the pods' port number, or give their port that name; " + describePorts(declaredPorts(pods, port.Protocol))}}
}

// unnamedPorts warns about each port of a Service whose named targetPort no pod declares. The
// findings are failures if all ports are affected.
func unnamedPorts(f facts, svc *v1.Service) (found []Check) {
	if !model.NamesTargetPort(svc) {
		return nil
	}
	pods := f.podsOf(svc)
	for _, port := range svc.Spec.Ports {
		found = append(found, unnamedPort(port, pods)...)
	}
	if len(found) == len(svc.Spec.Ports) {
		for i := range found {
			found[i].Verdict = Fail
		}
	}
	return found
}
