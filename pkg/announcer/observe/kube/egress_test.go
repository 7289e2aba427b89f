package kube

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func TestOnlyPodsThatKubernetesSelectsHaveEgress(t *testing.T) {
	r := run(t, populated(t), nil).known(t)
	egress := func(s plan.Snapshot) string {
		last := s.Services[len(s.Services)-1]
		return fmt.Sprint(last.Egress, last.Pods)
	}
	put := func(name, manager string, namespaces ...string) {
		o := endpointSlice("z", "mail", name)
		o.Labels[discoveryv1.LabelManagedBy] = manager
		if name == "deleted" {
			o.DeletionTimestamp = new(metav1.Now())
		}
		for i, namespace := range namespaces {
			e := endpoint("n1", isUnready)
			e.Addresses, e.TargetRef = []string{fmt.Sprintf("10.244.%d.%d", len(name), i)}, &corev1.ObjectReference{Kind: "Pod", Namespace: namespace}
			o.Endpoints = append(o.Endpoints, e)
		}
		r.api.Put(o)
	}
	annotate := func(selector, annotations map[string]string) {
		svc := balancer("z", "mail", "192.0.2.110")
		svc.Spec.Selector, svc.Annotations = selector, annotations
		r.api.Put(svc)
	}
	selector := map[string]string{"app": "mail"}
	put("by-hand", "somebody", "z")
	put("deleted", sliceController, "z")
	put("a", sliceController, "z", "other")
	annotate(selector, map[string]string{config.KubeVIPEgress: "true"})
	r.has(t, "true [{10.244.1.0 n1}]", egress)
	put("a", sliceController, "z", "z")
	r.has(t, "true [{10.244.1.0 n1} {10.244.1.1 n1}]", egress)
	annotate(nil, map[string]string{config.AnnotationEgress: "true"})
	r.has(t, "true []", egress)
	annotate(selector, map[string]string{config.AnnotationEgress: "false", config.KubeVIPEgress: "true"})
	r.has(t, "false []", egress)
}
