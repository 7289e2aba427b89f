package main

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	discovery "k8s.io/api/discovery/v1"
	networking "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/samples"
)

// noCheckFailed is how status --exit-code ends if all checks pass, but the test serves no announcer.
const noCheckFailed = "error: nothing was verified: no announcer runs"

// healthyCluster returns a healthy fake cluster and its only Service, shop/s1, which selects app=web.
func healthyCluster(t *testing.T) (*api, *v1.Service) {
	a := newAPI(t)
	a.deploy()
	a.objects[userPath] = a.objects[acceptedPath]
	a.objects["/api/v1/namespaces/kube-system/configmaps/kube-proxy"] = v1.ConfigMap{Data: map[string]string{"config.conf": "kind: KubeProxyConfiguration"}}
	delete(a.objects["/api/v1/nodes"].(v1.NodeList).Items[0].Labels, config.LabelExclude)
	a.objects["/api/v1/pods"], a.objects["/api/v1/namespaces/kube-system/pods"] = v1.PodList{}, v1.PodList{}
	list := v1.ServiceList{Items: a.objects["/api/v1/services"].(v1.ServiceList).Items[:1]}
	s := &list.Items[0]
	s.Name, s.Spec.Selector = "s1", map[string]string{"app": "web"}
	a.objects["/api/v1/services"], a.objects["/api/v1/namespaces/shop/services"], a.objects["/api/v1/namespaces/shop/services/s1"] = list, list, s
	for _, kind := range []string{"deployments", "statefulsets", "daemonsets", "replicasets"} {
		a.objects["/apis/apps/v1/namespaces/shop/"+kind] = metav1.List{}
	}
	a.objects["/api/v1/namespaces/shop/pods"] = v1.PodList{Items: []v1.Pod{{ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{"app": "web"}}}}}
	a.objects["/apis"] = metav1.APIGroupList{Groups: []metav1.APIGroup{{Name: "apps"}}}
	a.objects[networkPoliciesPath] = networking.NetworkPolicyList{}
	return a, s
}

func TestServiceWithoutEndpointsGetsItsCause(t *testing.T) {
	deployment := func(replicas int32) func(*api) {
		return func(a *api) {
			a.objects["/apis/apps/v1/namespaces/shop/deployments"] = appsv1.DeploymentList{Items: []appsv1.Deployment{deploymentOf("shop", "db", replicas)}}
		}
	}
	for _, c := range []struct {
		app, says string
		idle      bool
		edit      func(*api)
	}{
		{"wbe", "no pod matches app=wbe -> did you mean app=web?", false, func(*api) {}},
		{"nginx", "no pod matches app=nginx -> correct the Service's selector, or start its pods", false, func(*api) {}},
		{"web", "0 of 1 pods with app=web are ready", false, func(*api) {}},
		{"db", "deployment/db wants 2 pods, and has none", false, deployment(2)},
		{"db", "0 not served, 1 without pods", true, deployment(0)},
	} {
		a, s := healthyCluster(t)
		s.Spec.Selector["app"] = c.app
		s.Status.Conditions[1].Status, s.Status.Conditions[1].Reason = metav1.ConditionFalse, string(plan.NoEndpoints)
		c.edit(a)
		flags := []string{"--kubeconfig", a.serve(t)}
		says(t, flags, "status", c.says, "error: <nil>")
		want := "error: a check failed"
		if c.idle {
			want = noCheckFailed
		}
		out, err := command(t, append(flags, "status", "-o", "name", "--exit-code")...)
		if (out == "") != c.idle || !strings.HasPrefix(fmt.Sprint("error: ", err), want) {
			t.Errorf("%s: status names %q, and ends with %v", c.says, out, err)
		}
	}
}

// alone serves the report of an announcer that is partitioned from all others. answers has the
// indexes of the IPs that it announces.
func alone(t *testing.T, node string, answers ...int) http.HandlerFunc {
	p := samples.Plan(t)
	p.World.Nodes[0].Labels = nil
	for _, m := range p.World.Members {
		if m.Name == node {
			p.World.Node, p.World.Members, p.World.Links = node, []plan.Member{m}, m.Links
		} else {
			p.Outages = append(p.Outages, debugapi.Outage{Node: m.Name, Cause: plan.CauseAnnouncerLost, Since: time.Now()})
		}
	}
	samples.Redecide(t, &p)
	all := p.Answering
	p.Answering = nil
	for _, i := range answers {
		p.Answering = append(p.Answering, all[i])
	}
	return samples.PagesOf(p, nil)
}

func TestPartitionedAnnouncersAreQueriedIndividually(t *testing.T) {
	a, _ := healthyCluster(t)
	const cause = "n1, n2 and n3: the announcers run, but cannot reach each other on port 7956; "
	flags := []string{"--kubeconfig", a.serve(t), "--request-timeout", "30s", "--announcer-url", samples.ByNode(t, alone(t, "n1", 0), alone(t, "n2", 1, 2), alone(t, "n3", 3))}
	says(t, flags, "status", "nodes warn "+cause+"each address is still announced by one node -> open port 7956", "!announcer lost", "!fail ")
	for _, node := range []string{"n1", "n2", "n3"} {
		says(t, flags, "explain shop/s1 --node "+node, cause, "announced by n2, eth0 confirmed n2 reports that it announces it")
	}
	says(t, flags, "check 192.0.2.103", cause, "ok owner n3 announces it", "error: <nil>")

	flags[len(flags)-1] = samples.ByNode(t, alone(t, "n1", 0, 1), alone(t, "n2", 1, 2), alone(t, "n3"))
	says(t, flags, "status", "nodes fail "+cause+"no node announces 192.0.2.103; several nodes announce 192.0.2.101")
	says(t, flags, "check 192.0.2.103", "fail owner no node announces it", "a step failed")
}

func TestViewOfAMajorityCountsWhileOneNodeIsCutOff(t *testing.T) {
	a, _ := healthyCluster(t)
	p := samples.Plan(t)
	p.World.Members = p.World.Members[:2]
	p.Outages = []debugapi.Outage{{Node: "n3", Cause: plan.CauseMachineSilent, Since: time.Now()}}
	samples.Redecide(t, &p)
	first := p
	first.World.Node, first.Answering = "n1", nil
	flags := func(n3 http.HandlerFunc) []string {
		return []string{"--kubeconfig", a.serve(t), "--request-timeout", "30s", "--announcer-url", samples.ByNode(t, samples.PagesOf(first, nil), samples.PagesOf(p, nil), n3)}
	}
	says(t, flags(alone(t, "n3")), "explain shop/s1", "n3: cut off from n1 and n2", "announced by n2", "candidates 1. n2")
	says(t, flags(alone(t, "n3", 1)), "explain shop/s1", "n2 and n3 each report that they announce it", "!candidates")
}

func TestDeadNodeIsOneFinding(t *testing.T) {
	a, _ := healthyCluster(t)
	p, died := samples.Plan(t), time.Now().Add(-10*time.Second)
	a.lastHeartbeat(2, died)
	p.World.Members = p.World.Members[:2]
	p.Outages = []debugapi.Outage{{Node: "n3", Cause: plan.CauseMachineSilent, Since: died}}
	p.Moves = []debugapi.Move{{From: "n3", Why: plan.CauseStandInEnded, Time: died}}
	p.Host = []debugapi.HostLink{plainHost("n2")}
	samples.Redecide(t, &p)
	first := p
	first.World.Node = "n1"
	flags := []string{"--kubeconfig", a.serve(t), "--request-timeout", "30s", "--announcer-url", samples.ByNode(t, samples.PagesOf(first, nil), samples.PagesOf(p, nil), http.NotFound)}
	out, _ := command(t, append(flags, "doctor")...)
	out = regexp.MustCompile(`(?m)^unknown +clients .*`).ReplaceAllString(out, "") // these fake announcers send no probes
	if found := regexp.MustCompile(`(?m)^(warn|fail|unknown) +\S+`).FindAllString(out, -1); len(found) != 1 || !strings.HasSuffix(found[0], "nodes") {
		t.Errorf("findings: %q\n%s", found, out)
	}

	slice := discovery.EndpointSlice{ObjectMeta: meta("shop", "s1-a"), Endpoints: []discovery.Endpoint{{NodeName: new("n2")}, {NodeName: new("n3")}}}
	slice.Labels = map[string]string{discovery.LabelServiceName: "s1"}
	a.Update(func() {
		a.objects["/apis/discovery.k8s.io/v1/endpointslices"] = discovery.EndpointSliceList{Items: []discovery.EndpointSlice{slice}}
		a.deploy("--controllers=*,-dead-node-controller")
	})
	for _, line := range []string{"status", "check shop/s1", "explain shop/s1"} {
		says(t, flags, line, "they still go to n3, whose host is unreachable and has 1 of the 2 pods", "but --controllers turns that off")
	}
}

// addBackend makes the fake cluster's pod a ready backend of s on n2, with target port 8080.
func addBackend(a *api, s *v1.Service) {
	s.Spec.Ports = []v1.ServicePort{{Protocol: v1.ProtocolTCP, Port: 80, TargetPort: intstr.FromInt32(8080)}}
	pod := &a.objects["/api/v1/namespaces/shop/pods"].(v1.PodList).Items[0]
	pod.Spec.NodeName = "n2"
	pod.Status.Conditions = []v1.PodCondition{{Type: v1.PodReady, Status: v1.ConditionTrue}}
}

func TestCheckCountsAttemptsAndLooksAtNetworkPolicies(t *testing.T) {
	policy := func(rules ...networking.NetworkPolicyIngressRule) []networking.NetworkPolicy {
		return []networking.NetworkPolicy{{ObjectMeta: meta("shop", "deny"), Spec: networking.NetworkPolicySpec{PolicyTypes: []networking.PolicyType{"Ingress"}, Ingress: rules}}}
	}
	const passes = " Not probed: the application, large packets (MTU), and the path between your clients and the nodes. If a client fails, see docs/troubleshooting.md#what-no-node-can-see error: <nil>"
	const closed = "NetworkPolicy deny admits no client from outside the cluster to port 8080"
	clients := networking.NetworkPolicyIngressRule{From: []networking.NetworkPolicyPeer{{IPBlock: &networking.IPBlock{CIDR: "203.0.113.0/24"}}}}
	for _, c := range []struct {
		opened        int
		local         bool
		apiGroup      string
		policies      []networking.NetworkPolicy
		check, status string
	}{
		{9, false, "apps", nil, "9 of 9 connection attempts answered Connections were opened with small packets only, and no request was sent." + passes, "services ok"},
		{8, false, "apps", nil, "-> check again: one packet may have been lost Connections were opened with small packets only, and no request was sent." + passes, "services ok"},
		{3, false, "apps", nil, "3 of 9 connection attempts answered warn compare port 80: the fault could not be located", "services warn 1 of ours, 1 in doubt"},
		{3, false, "apps", policy(networking.NetworkPolicyIngressRule{}), "!NetworkPolicy", "services warn"},
		{3, false, "apps", policy(clients), "With externalTrafficPolicy Cluster they see a node's address", "services warn"},
		{0, true, "apps", policy(), "fail compare port 80: " + closed + " of the pods -> add an ingress rule", "services fail 1 of ours, 1 not served"},
		{0, true, "cilium.io", policy(), "warn compare port 80: probes time out through n2; " + closed, "services warn 1 of ours, 1 in doubt"},
		{0, true, "apps", policy(clients), "on n2 No connection was opened." + passes, "services warn 1 of ours, 1 in doubt; probed 0 of 1"},
	} {
		a, s := healthyCluster(t)
		addBackend(a, s)
		a.objects["/apis"] = metav1.APIGroupList{Groups: []metav1.APIGroup{{Name: c.apiGroup, Versions: []metav1.GroupVersionForDiscovery{{Version: "v3"}}}}}
		a.objects["/apis/networking.k8s.io/v1/namespaces/shop/networkpolicies"] = networking.NetworkPolicyList{Items: c.policies}
		p := samples.Plan(t)
		p.World.Services[1].Local = c.local
		samples.Redecide(t, &p)
		flags := []string{"--kubeconfig", a.serve(t), "--announcer-url", checking(t, p, func(l *debugapi.CheckedLink) {
			if l.Ports[0].Sent, l.Ports[0].Opened = 9, c.opened; c.opened == 0 {
				l.Ports[0].State = debugapi.PortSilent
			}
		})}
		says(t, flags, "check shop/s1", c.check)
		says(t, flags, "status", c.status)
	}
}

func TestServiceWithoutAnAddressGetsOneCause(t *testing.T) {
	a := newAPI(t)
	a.objects["/api/v1/namespaces/shop/services/db"] = a.objects["/api/v1/services"].(v1.ServiceList).Items[1]
	a.objects["/api/v1/namespaces/shop/services/inner"] = v1.Service{ObjectMeta: meta("shop", "inner"), Spec: v1.ServiceSpec{Type: v1.ServiceTypeClusterIP}}
	flags := []string{"--kubeconfig", a.serve(t), "--announcer-url", checking(t, samples.Plan(t), func(*debugapi.CheckedLink) {})}
	for _, name := range []string{"check", "explain"} {
		says(t, flags, name+" db -n shop", "error: the Service shop/db has no address: PoolExhausted")
		says(t, flags, name+" inner -n shop", "error: the Service shop/inner is of type ClusterIP")
		says(t, flags, name+" shop/none", "error: there is no Service none in namespace shop")
	}
	says(t, flags, "check", "<pending> shop/db warn address none is allocated: no free address", "error: <nil>")
}

func TestDrainSaysWhetherToReboot(t *testing.T) {
	p := samples.Plan(t)
	p.World.Services[1].Local, p.World.Members[1].Draining = true, true
	samples.Redecide(t, &p)
	p.Answering = []plan.Announcement{{Address: p.World.Services[1].Addresses[0]}}
	flags := func(p debugapi.Plan) []string {
		return []string{"--kubeconfig", newAPI(t).serve(t), "--announcer-url", samples.Announcer(t, func(int) debugapi.Plan { return p })}
	}
	says(t, flags(p), "drain n2", "node n2: do not reboot it yet", "--require-empty error: <nil>")
	says(t, flags(p), "drain n2 --require-empty --timeout 2s", "error: node n2 is not drained yet", "!may be rebooted")
	p.Answering = nil
	says(t, flags(p), "drain n2 --require-empty", "node n2: may be rebooted once its pods are evicted", "!resets", "error: <nil>")
	p.Datapath = &debugapi.Datapath{Lingering: []debugapi.Lingering{{Node: "n2", Connections: new(2)}}}
	says(t, flags(p), "drain n2", "The reboot resets the connections that are left", "error: <nil>")
}

func TestDrainOfALivingMachineWithoutAnAnnouncerAsksToEvictItsPods(t *testing.T) {
	p := samples.Plan(t)
	p.World.Members = p.World.Members[:2]
	p.Outages = []debugapi.Outage{{Node: "n3", Cause: plan.CauseAnnouncerLost, Since: time.Now()}}
	samples.Redecide(t, &p)
	url := samples.ByNode(t, http.NotFound, samples.PagesOf(p, nil), http.NotFound)
	says(t, []string{"--kubeconfig", newAPI(t).serve(t), "--request-timeout", "30s", "--announcer-url", url}, "drain n3",
		"its announcer is gone node n3: may be rebooted once its pods are evicted", "error: <nil>")
}
