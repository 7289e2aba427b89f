package service

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/internal/lbrequest"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// notices returns warnings about settings of svc that do not block allocation but have no effect:
// unenforced source ranges and unknown annotations. addresses are the Service's IPs. Each warning
// becomes part of the Allocated message, and an event when it first appears.
func notices(svc *v1.Service, addresses []netip.Addr) []event {
	var out []event
	if open := openDespiteRanges(svc, addresses); open != "" {
		out = append(out, event{v1.EventTypeWarning, reasonRangesIgnored, open})
	}
	if unknown := firstFew(unknownAnnotations(svc)); len(unknown) > 0 {
		for i, name := range unknown {
			unknown[i] += annotationHint(name)
		}
		out = append(out, event{v1.EventTypeWarning, reasonUnknown, condition.NotUnderstood(unknown)})
	}
	return out
}

// annotationHint returns a message suffix for an unknown or invalid annotation, with its valid
// values or a "did you mean" suggestion. It returns "" if it has no hint.
func annotationHint(annotation string) string {
	choices := []string{config.AnnotationMarkDeadPods, config.AnnotationEgress, config.AnnotationStayWithPod}
	if slices.Contains(choices, annotation) {
		return ` (its value must be "true" or "false")`
	}
	if annotation == config.AnnotationDecline {
		return " (its value must be one IP address)"
	}
	var names []string
	for _, known := range slices.Concat(lbrequest.AnnotationNames(nil), choices, []string{config.AnnotationIgnore, config.AnnotationDecline}) {
		names = append(names, strings.TrimPrefix(known, balancer.Prefix))
	}
	if name := config.Suggest(strings.TrimPrefix(annotation, balancer.Prefix), names); name != "" {
		return " (did you mean " + balancer.Prefix + name + "?)"
	}
	return ""
}

// openDespiteRanges returns a warning if the source ranges of svc may not be enforced on addresses,
// and otherwise "". kube-proxy ignores the source ranges annotation, and in iptables mode it
// accepts traffic to an external IP before it checks the ranges.
func openDespiteRanges(svc *v1.Service, addresses []netip.Addr) string {
	if len(svc.Spec.LoadBalancerSourceRanges) == 0 {
		if strings.TrimSpace(svc.Annotations[v1.AnnotationLoadBalancerSourceRangesKey]) == "" {
			return ""
		}
		return "kube-proxy ignores the annotation " + v1.AnnotationLoadBalancerSourceRangesKey +
			", so any client can connect: use spec.loadBalancerSourceRanges"
	}
	for _, a := range balancer.ExternalIPs(svc) {
		if slices.Contains(addresses, a) {
			return fmt.Sprintf("any client may be able to connect to %s, because kube-proxy does not apply loadBalancerSourceRanges "+
				"to spec.externalIPs: request the address with the annotation ccm-baremetal.io/addresses instead", a)
		}
	}
	return ""
}

// unknownAnnotations returns the sorted names of the annotations with our prefix that have no
// effect, most likely because of a typo in the name or value.
func unknownAnnotations(svc *v1.Service) []string {
	known := append(lbrequest.AnnotationNames(nil), config.AnnotationIgnore)
	for _, name := range []string{config.AnnotationMarkDeadPods, config.AnnotationEgress, config.AnnotationStayWithPod} {
		if value := svc.Annotations[name]; value == "true" || value == "false" {
			known = append(known, name)
		}
	}
	if _, ok := balancer.DeclineAnnotation(svc); ok {
		known = append(known, config.AnnotationDecline)
	}
	var out []string
	for name := range svc.Annotations {
		if strings.HasPrefix(name, balancer.Prefix) && !slices.Contains(known, name) {
			out = append(out, name)
		}
	}
	slices.Sort(out)
	return out
}
