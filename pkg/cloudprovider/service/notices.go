package service

import (
	"slices"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/internal/lbrequest"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// notices returns warnings about settings of svc that may be mistakes: source ranges, given the
// allocator's answer, and unknown annotations. Each warning becomes part of the Allocated message,
// and an event when it first appears.
func notices(svc *v1.Service, answer balancer.Answer) []event {
	out := rangeNotices(svc, answer.Decision)
	if unknown := firstFew(unknownAnnotations(svc, answer.Dialects)); len(unknown) > 0 {
		for i, name := range unknown {
			unknown[i] += annotationHint(name, answer.Dialects)
		}
		out = append(out, event{v1.EventTypeWarning, reasonUnknown, condition.NotUnderstood(unknown)})
	}
	return out
}

// annotationHint returns a message suffix for an unknown or invalid annotation, with its valid
// values or a "did you mean" suggestion. It returns "" if it has no hint.
func annotationHint(annotation string, dialects []config.Dialect) string {
	if slices.Contains(lbrequest.BooleanNames(), annotation) {
		return ` (its value must be "true" or "false")`
	}
	if annotation == config.AnnotationDecline {
		return " (its value must be one IP address)"
	}
	return lbrequest.NameHint(annotation, dialects)
}

// unknownAnnotations returns the sorted names of the annotations that seem meant for us but are not
// understood, most likely because of a typo in the name or value.
func unknownAnnotations(svc *v1.Service, dialects []config.Dialect) []string {
	out := lbrequest.UnknownNames(svc.Annotations, dialects)
	for _, name := range lbrequest.BooleanNames() {
		if value, set := svc.Annotations[name]; set && value != "true" && value != "false" {
			out = append(out, name)
		}
	}
	_, set := svc.Annotations[config.AnnotationDecline]
	if _, valid := balancer.DeclineAnnotation(svc); set && !valid {
		out = append(out, config.AnnotationDecline)
	}
	slices.Sort(out)
	return out
}
