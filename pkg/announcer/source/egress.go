package source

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

// egressWish is in whose words a Service asks for egress.
type egressWish uint8

const (
	noEgress egressWish = iota
	ownEgress
	egressAsKubeVIP
)

// egressWishOf lets our annotation overrule kube-vip's.
func egressWishOf(o *corev1.Service) egressWish {
	own := o.Annotations[config.AnnotationEgress]
	switch {
	case isTrue(own):
		return ownEgress
	case own == "" && isTrue(o.Annotations[config.KubeVIPEgress]):
		return egressAsKubeVIP
	}
	return noEgress
}

func (w egressWish) asked(c config.Services) bool {
	return w == ownEgress || w == egressAsKubeVIP && slices.Contains(c.Compatibility, config.KubeVIP)
}

// podsOf returns the endpoints that Kubernetes has found by a selector, in the slice's own
// namespace. Whoever writes endpoints by hand could name the pods of others. Kubernetes
// corrects a slice that only claims to be its own, unless that is being deleted.
func podsOf(o *discoveryv1.EndpointSlice) []plan.Pod {
	if o.Labels[discoveryv1.LabelManagedBy] != sliceController || o.DeletionTimestamp != nil {
		return nil
	}
	pods := make([]plan.Pod, 0, len(o.Endpoints))
	for _, e := range o.Endpoints {
		if e.TargetRef == nil || e.TargetRef.Kind != "Pod" || e.TargetRef.Namespace != o.Namespace || e.NodeName == nil {
			continue
		}
		for _, address := range parseAddrs(e.Addresses) {
			pods = append(pods, plan.Pod{Address: address, Node: *e.NodeName})
		}
	}
	return pods
}

// mergePods returns the pods of a Service's slices, each once.
func mergePods(parts iter.Seq[slice]) []plan.Pod {
	var pods []plan.Pod
	for part := range parts {
		pods = append(pods, part.pods...)
	}
	slices.SortFunc(pods, func(a, b plan.Pod) int { return a.Address.Compare(b.Address) })
	return slices.Compact(pods)
}

// onlyUnusedPodsDiffer tells whether a change of a slice needs no pass.
func (w *World) onlyUnusedPodsDiffer(before, after slice) bool {
	before.pods, after.pods = nil, nil
	return w.services.rows[after.service].egress == noEgress && reflect.DeepEqual(before, after)
}
