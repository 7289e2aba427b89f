package deadnode

import (
	"testing"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func TestBackendsAreMarkedUnlessDeclined(t *testing.T) {
	backend := func(choice string) func(*v1.Service) {
		return func(s *v1.Service) {
			s.Spec.Type, s.Status.Conditions = v1.ServiceTypeClusterIP, nil
			if choice != "" {
				s.Annotations = map[string]string{config.AnnotationMarkDeadPods: choice}
			}
		}
	}
	for section, want := range map[string][]string{
		"":                                 {"opted-in-n1", "plain-n1", "web-n1"},
		"nodes: {deadAfter: 1.5s}":         {"opted-in-n1", "plain-n1", "web-n1"},
		"nodes: {markPodsOf: allServices}": {"opted-in-n1", "plain-n1", "web-n1"},
		"nodes: {markPodsOf: ownServices}": {"opted-in-n1", "web-n1"},
	} {
		t.Run(section, func(t *testing.T) {
			loaded, err := config.Load([]byte("apiVersion: ccm-baremetal.io/v1alpha1\nkind: CloudConfig\npools: [{addresses: [203.0.113.0/24]}]\n" + section))
			if err != nil {
				t.Fatal(err)
			}
			inCluster(t, 4, func(c *cluster) {
				c.config = loaded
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

func TestNodeLocalServiceIsNoReasonToMarkADaemonSetPod(t *testing.T) {
	unchanged := func(*v1.Service) {}
	local := func(edit func(*v1.Service)) func(*v1.Service) {
		return func(s *v1.Service) {
			s.Spec.Type, s.Status.Conditions = v1.ServiceTypeClusterIP, nil
			s.Spec.InternalTrafficPolicy = new(v1.ServiceInternalTrafficPolicyLocal)
			edit(s)
		}
	}
	annotated := func(choice string) func(*v1.Service) {
		return func(s *v1.Service) { s.Annotations = map[string]string{config.AnnotationMarkDeadPods: choice} }
	}
	inCluster(t, 4, func(c *cluster) {
		c.config.Nodes.MarkPodsOf = config.AllServices
		for app, edit := range map[string]func(*v1.Service){
			"agent":       unchanged,
			"shared":      unchanged,
			"opted-in":    annotated("true"),
			"opted-out":   annotated("false"),
			"cluster":     func(s *v1.Service) { s.Spec.InternalTrafficPolicy = new(v1.ServiceInternalTrafficPolicyCluster) },
			"external-ip": func(s *v1.Service) { s.Spec.ExternalIPs = []string{"192.0.2.9"} },
			"headless":    func(s *v1.Service) { s.Spec.ClusterIP = v1.ClusterIPNone },
			"node-port":   func(s *v1.Service) { s.Spec.Type = v1.ServiceTypeNodePort },
		} {
			c.addApp(app, "DaemonSet", local(edit), "n1", "n3")
		}
		for _, app := range []string{"shared", "opted-out"} { // these pods are also behind a LoadBalancer Service
			c.addApp(app+"-public", "DaemonSet", func(s *v1.Service) { s.Spec.Selector = map[string]string{"app": app} }, "n3")
		}
		c.addApp("replica", "ReplicaSet", local(unchanged), "n1", "n3")
		c.start()
		c.kill("n1")
		c.wantMarked(1260*ms, "cluster-n1", "external-ip-n1", "headless-n1", "node-port-n1", "opted-in-n1", "replica-n1", "shared-n1", "web-n1")
	})
}
