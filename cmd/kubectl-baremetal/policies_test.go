package main

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	v1 "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// ingressPolicy returns a list with one NetworkPolicy, which selects all pods. Without rules, it admits
// nobody.
func ingressPolicy(name string, rules ...networking.NetworkPolicyIngressRule) networking.NetworkPolicyList {
	return networking.NetworkPolicyList{Items: []networking.NetworkPolicy{{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec:       networking.NetworkPolicySpec{PolicyTypes: []networking.PolicyType{networking.PolicyTypeIngress}, Ingress: rules},
	}}}
}

func policiesPath(namespace string) string {
	return "/apis/networking.k8s.io/v1/namespaces/" + namespace + "/networkpolicies"
}

// behindPolicies returns a cluster with the namespaces team-000, team-001 and so on. Each has a healthy
// Service with the policy Local, and a NetworkPolicy that admits its clients and blocks the probes.
func behindPolicies(t *testing.T, count int) *stage {
	var keys []string
	for i := range count {
		keys = append(keys, fmt.Sprintf("team-%03d/web", i))
	}
	s := stageWith(t, "10.1.0.0/23", keys...)
	for i := range s.plan.World.Services {
		s.plan.World.Services[i].Local = true
	}
	s.reportOwners()
	s.network = &network{forwards: func(string) bool { return false }, nodes: []string{"n2"}, target: 8080}
	s.network.podReplies(dropped, isRemote)

	pod := readyPod("web-2", "n2")
	clients := networking.NetworkPolicyIngressRule{From: []networking.NetworkPolicyPeer{{IPBlock: &networking.IPBlock{CIDR: "203.0.113.0/24"}}}}
	for i := range s.services() {
		svc := &s.services()[i]
		svc.Spec.Selector = pod.Labels
		svc.Spec.Ports = []v1.ServicePort{{Protocol: v1.ProtocolTCP, Port: 80, TargetPort: intstr.FromInt32(8080)}}
		s.objects["/api/v1/namespaces/"+svc.Namespace+"/pods"] = v1.PodList{Items: []v1.Pod{pod}}
		s.objects[policiesPath(svc.Namespace)] = ingressPolicy("clients", clients)
	}
	return s
}

// readyPod returns a pod with the label app=web.
func readyPod(name, node string) v1.Pod {
	return v1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{"app": "web"}},
		Spec:       v1.PodSpec{NodeName: node},
		Status: v1.PodStatus{
			PodIPs:     []v1.PodIP{{IP: podAddress(node).String()}},
			Conditions: []v1.PodCondition{{Type: v1.PodReady, Status: v1.ConditionTrue}},
		},
	}
}

// servesCiliumAPI adds Cilium's API, without any policy.
func servesCiliumAPI(s *stage) { s.servesAPIs(ciliumAPI) }

// At the client's rate limit, these lists take about 10 s, which is twice the timeout.
func TestPoliciesAreReadInManyNamespaces(t *testing.T) {
	const unchecked = "!could be checked"
	flags := func(s *stage) []string { return append(s.serve(), "--request-timeout", "5s") }
	healthy := flags(behindPolicies(t, 300))
	s := behindPolicies(t, 300).with(servesCiliumAPI)
	s.objects[policiesPath("team-299")] = ingressPolicy("deny")
	lastIsClosed := flags(s)

	var commands sync.WaitGroup
	commands.Go(func() { says(t, healthy, "check", "team-299/web", "!fail ", unchecked, "error: <nil>") })
	commands.Go(func() {
		says(t, lastIsClosed, "status --try-all --exit-code", "300 of ours, 1 not served, 299 in doubt",
			"team-299/web: port 80 gives no reply", "NetworkPolicy deny admits no client", unchecked, "error: a check failed")
	})
	commands.Wait()
}

func TestFindingNamesARefusedListAndKeepsItsVerdict(t *testing.T) {
	for list, test := range map[string]struct {
		path  string
		fails bool
	}{
		"pods":                            {"/team-000/pods", true},
		"NetworkPolicies":                 {"/networkpolicies", true},
		"Services":                        {"/services", true},
		"API groups":                      {"/apis", false},
		"ciliumnetworkpolicies.cilium.io": {"/ciliumnetworkpolicies", false},
		"ciliumclusterwidenetworkpolicies.cilium.io": {"/ciliumclusterwidenetworkpolicies", false},
	} {
		t.Run(list, func(t *testing.T) {
			s := behindPolicies(t, 1)
			if strings.HasPrefix(list, "cilium") {
				servesCiliumAPI(s)
			}
			s.forbid(test.path)
			exit := map[bool]string{true: "error: a step failed", false: "error: <nil>"}[test.fails]
			says(t, s.serve(), "check", "not all network policies could be checked: list "+list+":", "no role allows it", "get the permission for that list", exit)
		})
	}
}

func TestRefusedListHidesNoOutage(t *testing.T) {
	s := newStage(t)
	s.compares().podReplies(dropped, isRemote)
	s.forbid("/shop/pods")
	says(t, s.serve(), "status --exit-code", "1 not served", "could be checked: list pods", "error: a check failed")
}

func TestRefusedListIsNotNamedIfNoPolicyCanBeTheCause(t *testing.T) {
	s := newStage(t)
	s.compares().podReplies(reset, func(_, on string) bool { return on == "n2" })
	s.forbid("/networkpolicies")
	says(t, s.serve(), "check", "even from the same node", "!could be checked", "!permission")
}

func TestUnprobedNodePortNamesARefusedList(t *testing.T) {
	s := behindPolicies(t, 1)
	s.network.nodePort = 30080
	s.forbid("/networkpolicies")
	says(t, s.serve(), "status", "its node port 30080 accepts no probe through any node", "could be checked: list NetworkPolicies")
}

// The first namespace restarts the timeout, so the requests that hang reach their own timeouts first.
func TestListsThatHangEndTheReading(t *testing.T) {
	const namespaces = 60
	s := behindPolicies(t, namespaces)
	var hung atomic.Int32
	server := urlOf(t, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/pods") && strings.Contains(r.URL.Path, "/team-") && !strings.Contains(r.URL.Path, "/team-000/") {
			hung.Add(1)
			<-r.Context().Done()
			return
		}
		s.ServeHTTP(w, r)
	})
	flags := append(s.serve(), "--kubeconfig", os.DevNull, "--server", server, "--request-timeout", "3s")
	out := says(t, flags, "check", "NetworkPolicy clients restricts port 8080", "raise --request-timeout", "error: a step failed")
	if named := strings.Count(out, "could be checked: list pods: timed out"); named != namespaces-1 || hung.Load() > namespaces/2 {
		t.Errorf("%d findings name the list, and %d requests were sent for it", named, hung.Load())
	}
}
