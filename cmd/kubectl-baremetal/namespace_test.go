package main

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/exit"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

const shopPodsPath = "/api/v1/namespaces/shop/pods"

// viewsOnlyShop gives shop/web a ready pod on each node, and lets the caller read only that namespace,
// except for the resources in refused.
func (s *stage) viewsOnlyShop(refused ...string) {
	s.compares()
	s.direct = false
	s.SetFault(func(r fakeapi.Request) *apierrors.StatusError {
		resource := r.Path[strings.LastIndex(r.Path, "/")+1:]
		if strings.Contains(r.Path, "/namespaces/shop/") && !slices.Contains(refused, resource) {
			return nil
		}
		return apierrors.NewForbidden(schema.GroupResource{Resource: resource}, "", errors.New("no role allows it"))
	})
}

func (s *stage) shopPods() []v1.Pod { return s.objects[shopPodsPath].(v1.PodList).Items }

func noPodIsReady(s *stage) {
	for i := range s.shopPods() {
		s.shopPods()[i].Status.Conditions = nil
	}
}

func deniesAll(s *stage) { s.objects[networkPoliciesPath] = ingressPolicy("deny") }

func TestScreenOfACallerWhoViewsOneNamespace(t *testing.T) {
	screen{func(s *stage) {
		s.viewsOnlyShop()
		deniesAll(s)
		s.service.Spec.Ports = append(s.service.Spec.Ports, v1.ServicePort{Protocol: v1.ProtocolTCP, Port: 443, TargetPort: intstr.FromString("https")})
	}, "explain shop/web; check web -n shop; explain other/web; explain shop/none; explain 192.0.2.101; check -n shop"}.check(t, "views-one-namespace")
}

func TestRefusalHasWhatTheNamespaceShows(t *testing.T) {
	noFault := []string{"!problem", "!possible cause", "!not read", "!->"}
	admits := func(protocol v1.Protocol) networking.NetworkPolicyList {
		return ingressPolicy("only", networking.NetworkPolicyIngressRule{Ports: []networking.NetworkPolicyPort{{Protocol: &protocol}}})
	}
	for name, test := range map[string]struct {
		change  func(*stage)
		refused []string
		want    []string
	}{
		"nothing is wrong": {func(*stage) {}, nil, append(noFault, `192.0.2.101 from pool "lan"`, "announcing 192.0.2.101 from n2", "ready pods 3, on n1, n2, n3")},
		"no pod is ready, and the condition lags": {noPodIsReady, nil, []string{
			"Announced True", "ready pods none problem 0 of 3 pods with app=web are ready -> kubectl -n shop describe pods",
		}},
		"no pod is ready, and the condition shows it": {func(s *stage) {
			s.with(noPodIsReady).announced(metav1.ConditionFalse, "NoEndpoints", "no pod")
		}, nil, []string{"problem 0 of 3 pods", "!shows why problem"}},
		"the pods are ready, and the condition lags": {func(s *stage) { s.announced(metav1.ConditionFalse, "NoEndpoints", "no pod") }, nil, noFault},
		"unready pods are published": {func(s *stage) {
			s.with(noPodIsReady).service.Spec.PublishNotReadyAddresses = true
		}, nil, append(noFault, "ready pods 3")},
		"a typo in the selector": {func(s *stage) { s.service.Spec.Selector["app"] = "wbe" }, nil, []string{"no pod matches app=wbe -> did you mean app=web?"}},
		"scaled to zero": {func(s *stage) {
			s.objects[shopPodsPath] = v1.PodList{}
			s.objects["/apis/apps/v1/namespaces/shop/deployments"] = appsv1.DeploymentList{Items: []appsv1.Deployment{deploymentOf("shop", "web", 0)}}
		}, nil, append(noFault, "none; deployment/web is scaled to zero")},
		"no selector": {func(s *stage) { s.with(deniesAll).service.Spec.Selector = nil }, nil, append(noFault, "has no selector")},
		"a misspelt annotation": {func(s *stage) {
			c := &s.service.Status.Conditions[0]
			c.Message = condition.WithNote(c.Message, condition.NotUnderstood([]string{"ccm-baremetal.io/pol"}))
		}, nil, []string{"problem this annotation is unknown or invalid: ccm-baremetal.io/pol -> correct it"}},
		"an unknown targetPort behind a policy": {func(s *stage) {
			s.with(deniesAll).service.Spec.Ports[0].TargetPort = intstr.FromString("www")
		}, nil, []string{"problem no pod has a port named www", "!possible cause"}},
		"a policy closes one pod": {func(s *stage) {
			s.shopPods()[1].Labels = map[string]string{"app": "web", "track": "canary"}
			policies := ingressPolicy("deny")
			policies.Items[0].Spec.PodSelector.MatchLabels = map[string]string{"track": "canary"}
			s.objects[networkPoliciesPath] = policies
		}, nil, []string{"possible cause NetworkPolicy deny admits no client from outside the cluster to TCP port 8080 of 1 pod ", "!problem"}},
		"a policy admits the port":       {func(s *stage) { s.objects[networkPoliciesPath] = admits(v1.ProtocolTCP) }, nil, noFault},
		"a policy admits the other kind": {func(s *stage) { s.objects[networkPoliciesPath] = admits(v1.ProtocolUDP) }, nil, []string{"possible cause NetworkPolicy only"}},
		"UDP behind a policy for UDP": {func(s *stage) {
			s.service.Spec.Ports[0] = v1.ServicePort{Protocol: v1.ProtocolUDP, Port: 53, TargetPort: intstr.FromInt32(53)}
			s.objects[networkPoliciesPath] = admits(v1.ProtocolUDP)
		}, nil, noFault},
		"no node is eligible": {func(s *stage) {
			s.service.Spec.ExternalTrafficPolicy = v1.ServiceExternalTrafficPolicyLocal
			s.objects[shopPodsPath] = v1.PodList{Items: s.shopPods()[:1]}
			s.announced(metav1.ConditionFalse, "PartlyAnnounced", "every node is left out")
		}, nil, append(noFault, "every node is left out", "1, on n1; with externalTrafficPolicy Local")},
		"another controller wrote the IP": {func(s *stage) {
			s.service.Status.Conditions = []metav1.Condition{{Type: s.service.Status.Conditions[0].Type, Status: metav1.ConditionFalse, Reason: "ForeignAddress", Message: "in no pool"}}
		}, nil, []string{"False (ForeignAddress): in no pool", "Announced not reported yet", "ccm-baremetal.io/ignore=true", "loadBalancerClass: OUR_CLASS"}},
		"an IP without conditions":  {func(s *stage) { s.with(deniesAll).service.Status.Conditions = nil }, nil, append(noFault, "another load balancer")},
		"neither IP nor conditions": {func(s *stage) { s.service.Status = v1.ServiceStatus{} }, nil, append(noFault, "another load balancer")},
		"a message with a line break": {func(s *stage) {
			s.announced(metav1.ConditionTrue, "Layer2", "one\ntwo")
		}, nil, []string{"!one two"}},
		"pods are refused":      {noPodIsReady, []string{"pods"}, []string{"ready pods not checked", "not read list pods:", "!problem"}},
		"workloads are refused": {noPodIsReady, []string{"deployments"}, []string{"problem 0 of 3 pods", "not read list Deployments:"}},
		"policies are refused":  {deniesAll, []string{"networkpolicies"}, []string{"not read list NetworkPolicies:", "!possible cause"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStage(t)
			s.viewsOnlyShop(test.refused...)
			flags := s.with(test.change).serve()
			for _, line := range []string{"explain shop/web", "check shop/web"} {
				out := says(t, flags, line, slices.Concat(test.want, []string{
					"error: list our pods in namespace kube-system: pods is forbidden", "No probe was sent", "may be out of date", "Only an administrator",
				})...)
				if claim := regexp.MustCompile(`\b(served|healthy)\b`).FindString(out); claim != "" {
					t.Errorf("%s claims %q:\n%s", line, claim, out)
				}
				stdout, err := command(t, slices.Concat(strings.Fields(line), flags, []string{"-o", "json"})...)
				if stdout != "" || exit.Code(err) != 1 {
					t.Errorf("%s -o json exits with %d, and prints:\n%s", line, exit.Code(err), stdout)
				}
			}
		})
	}
}

// The role view in the whole cluster may list the announcers' pods, but not forward a port to them.
func TestOnlyARefusalGetsWhatTheNamespaceShows(t *testing.T) {
	const portForward = "/api/v1/namespaces/kube-system/pods/a-n2/portforward"
	for name, test := range map[string]struct {
		response *apierrors.StatusError
		added    bool
	}{
		"refused": {apierrors.NewForbidden(v1.Resource("pods"), "a-n2", errors.New("no role allows it")), true},
		"broken":  {apierrors.NewInternalError(errors.New("the kubelet is down")), false},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStage(t)
			s.compares()
			s.direct = false
			s.service.Spec.ExternalIPs = []string{"192.0.2.102"} // may be another Service's
			s.objects["/api/v1/namespaces/kube-system/pods"] = v1.PodList{Items: []v1.Pod{announcerPod("n2")}}
			s.objects[portForward] = test.response
			for _, name := range []string{"explain", "check"} {
				out := says(t, s.serve(), name+" shop/web", "the announcer on n2: forward a port", "!problem")
				if strings.Contains(out, "ready pods 3") != test.added {
					t.Errorf("want the namespace's objects: %t, got:\n%s", test.added, out)
				}
			}
		})
	}
}
