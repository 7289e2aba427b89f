package model

import (
	"maps"
	"slices"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
)

// Workload is a Deployment, StatefulSet, DaemonSet or ReplicaSet.
type Workload struct {
	Name   string            // KIND/NAME
	Labels map[string]string // of its pods
	Wanted int
}

// Scale sums up the workloads whose pods a Service selects.
type Scale struct {
	Workload string // the name of one of them; empty if there is none, or they were not read
	Wanted   int    // how many of their desired replicas the Service is certain to select
	Zero     bool   // there are such workloads, and all are scaled to zero
}

// addedLabels are the keys that controllers add to pods, and that no template has.
var addedLabels = []string{"statefulset.kubernetes.io/pod-name", "apps.kubernetes.io/pod-index", "controller-revision-hash", "pod-template-hash"}

// ScaleOf returns the Scale of a Service that has a selector, given the workloads of its namespace.
func ScaleOf(svc *v1.Service, workloads []Workload) (s Scale) {
	ofTemplate := maps.Clone(svc.Spec.Selector)
	maps.DeleteFunc(ofTemplate, func(key, _ string) bool { return slices.Contains(addedLabels, key) })
	selector := labels.SelectorFromValidatedSet(ofTemplate)
	replicas := 0
	for _, w := range workloads {
		if !selector.Matches(labels.Set(w.Labels)) {
			continue
		}
		if s.Workload == "" || w.Wanted > 0 {
			s.Workload = w.Name
		}
		replicas += w.Wanted
	}
	s.Zero = s.Workload != "" && replicas == 0
	if len(ofTemplate) == len(svc.Spec.Selector) { // otherwise the selector may match none of the replicas
		s.Wanted = replicas
	}
	return s
}

// LacksPods reports whether a Service with a selector has an IP that is not announced because no
// pod is ready. Its workloads then show whether that is intended.
func LacksPods(svc *v1.Service) bool { return LacksEndpoints(svc) && len(svc.Spec.Selector) > 0 }
