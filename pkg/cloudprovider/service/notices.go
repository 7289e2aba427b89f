package service

import (
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/internal/lbrequest"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// notices returns warnings about settings of svc that do not block the allocation d, but may be
// mistakes: source ranges and unknown annotations. Each warning becomes part of the Allocated
// message, and an event when it first appears.
func notices(svc *v1.Service, d ipam.Decision) []event {
	out := rangeNotices(svc, d)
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
