package deadnode

import (
	"testing"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func TestBackendsAreMarkedOnRequest(t *testing.T) {
	backend := func(choice string) func(*v1.Service) {
		return func(s *v1.Service) {
			s.Spec.Type, s.Status.Conditions = v1.ServiceTypeClusterIP, nil
			if choice != "" {
				s.Annotations = map[string]string{config.AnnotationMarkDeadPods: choice}
			}
		}
	}
	for scope, want := range map[config.MarkScope][]string{
		config.OwnServices: {"opted-in-n1", "web-n1"},
		config.AllServices: {"opted-in-n1", "plain-n1", "web-n1"},
	} {
		t.Run(string(scope), func(t *testing.T) {
			inCluster(t, 4, func(c *cluster) {
				c.config.Nodes.MarkPodsOf = scope
				c.addApp("plain", "ReplicaSet", backend(""), "n1", "n3")
				c.addApp("opted-in", "StatefulSet", backend("true"), "n1", "n3")
				c.addApp("opted-out", "ReplicaSet", backend("false"), "n1", "n3")
				c.addApp("db", "StatefulSet", backend(""), "n1", "n3")
				c.addApp("alone", "ReplicaSet", backend(""), "n1")
				c.start()
				c.kill("n1")
				c.wantMarked(1260*ms, want...)
			})
		})
	}
}
