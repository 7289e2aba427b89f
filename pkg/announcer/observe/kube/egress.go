package kube

import (
	"iter"
	"reflect"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// sliceController manages the slices of Services with a selector. It rewrites any slice
// of theirs that claims to be its own.
const sliceController = "endpointslice-controller.k8s.io"

// egressRequest says by which annotation a Service asks for egress: ours, or kube-vip's.
type egressRequest uint8

const (
	noEgress egressRequest = iota
	ownEgress
	egressAsKubeVIP
)

// egressRequestOf lets our annotation overrule kube-vip's.
func egressRequestOf(o *corev1.Service) egressRequest {
	own := o.Annotations[config.AnnotationEgress]
	switch {
	case isTrue(own):
		return ownEgress
	case own == "" && isTrue(o.Annotations[config.KubeVIPEgress]):
		return egressAsKubeVIP
	}
	return noEgress
}

func (r egressRequest) enabled(c config.Services) bool {
	return r == ownEgress || r == egressAsKubeVIP && slices.Contains(c.Compatibility, config.KubeVIP)
}

// isSelectedPod tells whether Kubernetes has found an endpoint by a selector, in the slice's own
// namespace. Whoever writes endpoints by hand could name the pods of others. Kubernetes
// corrects a slice that only claims to be its own, unless that is being deleted.
func isSelectedPod(o *discoveryv1.EndpointSlice, e discoveryv1.Endpoint) bool {
	return o.Labels[discoveryv1.LabelManagedBy] == sliceController && o.DeletionTimestamp == nil &&
		e.TargetRef != nil && e.TargetRef.Kind == "Pod" && e.TargetRef.Namespace == o.Namespace && e.NodeName != nil
}

// mergePods returns the pods of a Service's slices, each once.
func mergePods(parts iter.Seq[slice]) []plan.Pod {
	var pods []plan.Pod
	for part := range parts {
		for _, e := range part.endpoints {
			if e.Selected {
				pods = append(pods, plan.Pod{Address: e.Address, Node: e.Node})
			}
		}
	}
	slices.SortFunc(pods, func(a, b plan.Pod) int { return a.Address.Compare(b.Address) })
	return slices.Compact(pods)
}

// onlyUnusedPodsDiffer tells whether a change of a slice needs no pass.
func (w *Watcher) onlyUnusedPodsDiffer(before, after slice) bool {
	before.endpoints, after.endpoints = nil, nil
	return w.services.rows[after.service].egress == noEgress && reflect.DeepEqual(before, after)
}
