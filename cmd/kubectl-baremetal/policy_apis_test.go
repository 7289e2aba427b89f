package main

import (
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

const (
	ciliumAPI       = "/apis/cilium.io/v2/"
	calicoCRDs      = "/apis/crd.projectcalico.org/v1/"
	calicoAPIServer = "/apis/projectcalico.org/v3/"
	adminAPI        = "/apis/policy.networking.k8s.io/v1alpha1/"
	clusterAPI      = "/apis/policy.networking.k8s.io/v1alpha2/"
	clusterBetaAPI  = "/apis/policy.networking.k8s.io/v1beta1/"

	inShop = "namespaces/shop/"
)

// policyResources are the resources of each API. The value is true for a namespaced resource.
var policyResources = map[string]map[string]bool{
	ciliumAPI:       {"ciliumnetworkpolicies": true, "ciliumclusterwidenetworkpolicies": false},
	calicoCRDs:      calicoResources,
	calicoAPIServer: calicoResources,
	adminAPI:        {"adminnetworkpolicies": false, "baselineadminnetworkpolicies": false},
	clusterAPI:      {"clusternetworkpolicies": false},
	clusterBetaAPI:  {"clusternetworkpolicies": false},
}

var calicoResources = map[string]bool{
	"networkpolicies": true, "globalnetworkpolicies": false,
	"stagednetworkpolicies": true, "stagedkubernetesnetworkpolicies": true, "stagedglobalnetworkpolicies": false,
}

// servesAPIs adds APIs without any object. The version that is added last is its group's preferred one.
func (s *stage) servesAPIs(paths ...string) {
	groups := s.objects["/apis"].(metav1.APIGroupList).Groups
	for _, path := range paths {
		parts := strings.Split(path, "/")
		name, version := parts[2], metav1.GroupVersionForDiscovery{Version: parts[3]}
		i := slices.IndexFunc(groups, func(g metav1.APIGroup) bool { return g.Name == name })
		if i < 0 {
			i, groups = len(groups), append(groups, metav1.APIGroup{Name: name})
		}
		groups[i].Versions, groups[i].PreferredVersion = append(groups[i].Versions, version), version

		for resource, namespaced := range policyResources[path] {
			s.objects[path+resource] = metav1.PartialObjectMetadataList{}
			if namespaced {
				for _, svc := range s.services() {
					s.objects[path+"namespaces/"+svc.Namespace+"/"+resource] = metav1.PartialObjectMetadataList{}
				}
			}
		}
	}
	s.objects["/apis"] = metav1.APIGroupList{Groups: groups}
}

// servesCalicoCRDs adds the APIs that Calico 3.33's manifest installs.
func servesCalicoCRDs(s *stage) { s.servesAPIs(calicoCRDs, clusterAPI) }

// onlyServes returns a change that replaces all APIs by path.
func onlyServes(path string) func(*stage) {
	return func(s *stage) {
		s.objects["/apis"] = metav1.APIGroupList{}
		s.servesAPIs(path)
	}
}

// addPolicy adds a policy to the lists that contain it. namespace is empty for a cluster-wide policy.
func (s *stage) addPolicy(api, resource, namespace, name string) {
	paths := []string{api + resource}
	if namespace != "" {
		paths = append(paths, api+"namespaces/"+namespace+"/"+resource)
	}
	for _, path := range paths {
		list, _ := s.objects[path].(metav1.PartialObjectMetadataList)
		list.Items = append(list.Items, metav1.PartialObjectMetadata{ObjectMeta: meta(namespace, name)})
		s.objects[path] = list
	}
}

// localWithoutReplies gives the Service the policy Local. Its pods accept connections only from their own
// node, as behind a policy that blocks the probes, or on nodes that drop forwarded packets.
func localWithoutReplies(s *stage) {
	n := s.compares()
	s.service.Spec.ExternalTrafficPolicy = "Local"
	s.plan.World.Services[0].Local = true
	n.forwards = func(string) bool { return false }
	n.podReplies(dropped, isRemote)
}

func TestOutagesFailWithCalicosCRDsAlone(t *testing.T) {
	const notServed = "error: a check failed"
	for name, test := range map[string]struct {
		breaks func(*stage)
		cause  string
		status string
	}{
		"default-deny NetworkPolicy": {func(s *stage) {
			localWithoutReplies(s)
			s.objects[networkPoliciesPath] = ingressPolicy("deny")
		}, "NetworkPolicy deny admits no client from outside the cluster to port 8080 of the pods", notServed},
		"one of two nodes drops forwarded packets": {func(s *stage) {
			s.small(2, 0).forwards = func(node string) bool { return node != "n1" }
			s.service.Spec.ExternalTrafficPolicy, s.plan.World.Services[0].Local = "Local", true
		}, "requests fail through node n1, and work through n2", notServed},
		"the only node with a pod drops forwarded packets": {func(s *stage) {
			localWithoutReplies(s)
			s.network.nodes, s.plan.World.Services[0].Endpoints.Ready = []string{"n1"}, []string{"n1"}
		}, "requests fail through node n1; the pods answer", "1 in doubt"}, // without a node to compare with, a firewall may block only the probes
		"a firewall drops VXLAN": {func(s *stage) {
			s.compares().podReplies(dropped, isRemote)
		}, "are not reached from other nodes", notServed},
	} {
		t.Run(name, func(t *testing.T) {
			flags := newStage(t).with(test.breaks).with(servesCalicoCRDs).serve()
			const unblamed = "!a network policy"
			says(t, flags, "check shop/web", test.cause, unblamed, "error: a step failed")
			says(t, flags, "status --exit-code", test.cause, unblamed, test.status)
		})
	}
}

// The policy admits the clients, and blocks the nodes. A default-deny NetworkPolicy beside it changes nothing.
func TestEachKindOfPolicyExcusesFailedProbes(t *testing.T) {
	for _, p := range []struct{ api, resource, namespace string }{
		{calicoCRDs, "networkpolicies", "shop"},
		{calicoCRDs, "globalnetworkpolicies", ""},
		{calicoAPIServer, "networkpolicies", "shop"},
		{calicoAPIServer, "globalnetworkpolicies", ""},
		{clusterAPI, "clusternetworkpolicies", ""},
		{adminAPI, "adminnetworkpolicies", ""},
		{adminAPI, "baselineadminnetworkpolicies", ""},
	} {
		group := strings.Split(p.api, "/")[2]
		t.Run(p.resource+"."+group, func(t *testing.T) {
			s := newStage(t).with(localWithoutReplies)
			s.servesAPIs(calicoCRDs, calicoAPIServer, adminAPI, clusterAPI)
			s.addPolicy(p.api, p.resource, p.namespace, "clients")
			flags := s.serve()
			says(t, flags, "check shop/web", "a network policy of "+group+" may block the nodes", "!could be checked", "error: <nil>")

			s.Update(func() { s.objects[networkPoliciesPath] = ingressPolicy("deny") })
			says(t, flags, "status --exit-code", "1 in doubt", "if a policy of another API admits them already", "error: <nil>")
		})
	}
}

// In each case the pods answer only their own node, and there is no NetworkPolicy.
func TestWhichPolicyListsExcuseFailedProbes(t *testing.T) {
	refused := apierrors.NewForbidden(schema.GroupResource{}, "", errors.New("no role allows it"))
	for name, test := range map[string]struct {
		change func(*stage)
		blamed string // the API group; empty if check fails
		unread string
	}{
		"policy in another namespace": {change: func(s *stage) { s.addPolicy(calicoCRDs, "networkpolicies", "games", "clients") }},
		"staged policies": {change: func(s *stage) {
			s.addPolicy(calicoCRDs, "stagednetworkpolicies", "shop", "clients")
			s.addPolicy(calicoCRDs, "stagedkubernetesnetworkpolicies", "shop", "clients")
			s.addPolicy(calicoCRDs, "stagedglobalnetworkpolicies", "", "clients")
		}},
		"the operator's policies": {change: func(s *stage) {
			s.servesAPIs(calicoAPIServer)
			for _, api := range []string{calicoCRDs, calicoAPIServer} {
				s.addPolicy(api, "networkpolicies", "shop", "calico-system.cluster-dns")
				s.addPolicy(api, "globalnetworkpolicies", "", "calico-system.node-local-dns")
			}
		}},
		"another policy in the operator's tier": {func(s *stage) {
			s.addPolicy(calicoCRDs, "globalnetworkpolicies", "", "calico-system.node-local-dns")
			s.addPolicy(calicoCRDs, "globalnetworkpolicies", "", "calico-system.web")
		}, "crd.projectcalico.org", ""},
		"the operator's name in another API": {func(s *stage) {
			s.addPolicy(clusterAPI, "clusternetworkpolicies", "", "calico-system.cluster-dns")
		}, "policy.networking.k8s.io", ""},
		"admin policies without the baseline kind": {change: func(s *stage) {
			s.servesAPIs(adminAPI)
			delete(s.objects, adminAPI+"baselineadminnetworkpolicies")
		}},
		"no permission for a version that is not served": {change: func(s *stage) { s.objects[adminAPI+"adminnetworkpolicies"] = refused }},
		"no permission for other namespaces":             {change: func(s *stage) { s.objects[calicoCRDs+"networkpolicies"] = refused }},
		"refused list": {func(s *stage) {
			s.objects[calicoCRDs+inShop+"networkpolicies"] = refused
		}, "crd.projectcalico.org", "list networkpolicies.crd.projectcalico.org: forbidden: no role allows it"},
		"refused list of an optional kind": {func(s *stage) {
			s.servesAPIs(adminAPI)
			s.objects[adminAPI+"baselineadminnetworkpolicies"] = refused
		}, "policy.networking.k8s.io", "list baselineadminnetworkpolicies.policy.networking.k8s.io: forbidden"},
		"refused list beside a policy": {func(s *stage) {
			s.objects[calicoCRDs+"globalnetworkpolicies"] = refused
			s.addPolicy(clusterAPI, "clusternetworkpolicies", "", "clients")
		}, "policy.networking.k8s.io", ""},
		"refused NetworkPolicies": {func(s *stage) { s.objects[networkPoliciesPath] = refused }, "crd.projectcalico.org", "list NetworkPolicies: forbidden"},
		"Calico's API server is down": {func(s *stage) {
			s.servesAPIs(calicoAPIServer)
			s.objects[calicoAPIServer+"globalnetworkpolicies"] = apierrors.NewServiceUnavailable("no endpoints")
		}, "projectcalico.org", "list globalnetworkpolicies.projectcalico.org: no endpoints"},
		"response is not JSON": {func(s *stage) {
			s.objects[calicoCRDs+"globalnetworkpolicies"] = "<html>"
		}, "crd.projectcalico.org", "list globalnetworkpolicies.crd.projectcalico.org: invalid character"},
		"unknown kind": {func(s *stage) {
			delete(s.objects, clusterAPI+"clusternetworkpolicies")
		}, "policy.networking.k8s.io", "list clusternetworkpolicies.policy.networking.k8s.io:"},
		"v1beta1 beside v1alpha2": {change: func(s *stage) {
			s.servesAPIs(clusterBetaAPI)
			s.objects[clusterAPI+"clusternetworkpolicies"] = refused // one version of a kind suffices
		}},
		"only v1beta1": {change: onlyServes(clusterBetaAPI)},
		"policy in v1beta1": {func(s *stage) {
			onlyServes(clusterBetaAPI)(s)
			s.addPolicy(clusterBetaAPI, "clusternetworkpolicies", "", "clients")
		}, "policy.networking.k8s.io", ""},
		"newer version beside a known version":      {change: func(s *stage) { s.servesAPIs("/apis/policy.networking.k8s.io/v1/") }},
		"only a newer version":                      {onlyServes("/apis/policy.networking.k8s.io/v1/"), "policy.networking.k8s.io", ""},
		"only a version between the known versions": {onlyServes("/apis/policy.networking.k8s.io/v1alpha3/"), "policy.networking.k8s.io", ""},
		"only an alpha of the next major version":   {onlyServes("/apis/cilium.io/v3alpha1/"), "cilium.io", ""},
		"only an alpha of the known version":        {change: onlyServes("/apis/cilium.io/v2alpha1/")},
		"Tetragon without Cilium":                   {change: onlyServes("/apis/cilium.io/v1alpha1/")},
		"Antrea":                                    {func(s *stage) { s.servesAPIs("/apis/crd.antrea.io/v1beta1/") }, "crd.antrea.io", ""},
		"Kube-OVN":                                  {func(s *stage) { s.servesAPIs("/apis/kubeovn.io/v1/") }, "kubeovn.io", ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStage(t).with(servesCalicoCRDs).with(localWithoutReplies)
			test.change(s)
			want := []string{"!a network policy", "error: a step failed"}
			if test.blamed != "" {
				want = []string{"a network policy of " + test.blamed + " may block the nodes", "error: <nil>"}
			}
			unread := "!could be checked"
			if test.unread != "" {
				unread = "could be checked: " + test.unread
			}
			says(t, s.serve(), "check shop/web", append(want, unread)...)
		})
	}
}

func TestPolicyListThatHangsDelaysNoOtherGroup(t *testing.T) {
	s := newStage(t).with(localWithoutReplies)
	s.servesAPIs(calicoAPIServer, calicoCRDs)
	hang := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	s.objects[calicoAPIServer+inShop+"networkpolicies"], s.objects[calicoAPIServer+"globalnetworkpolicies"] = hang, hang
	flags := append(s.serve(), "--request-timeout", "3s")
	says(t, flags, "check shop/web", "could be checked: list networkpolicies.projectcalico.org: timed out", "error: <nil>")

	s.Update(func() { s.addPolicy(calicoCRDs, "globalnetworkpolicies", "", "clients") })
	says(t, flags, "check shop/web", "a network policy of crd.projectcalico.org may block the nodes", "!could be checked", "error: <nil>")
}

// Each of the 40 namespaces has a default-deny NetworkPolicy, and only the first also a policy of Calico's.
func TestEachKindOfPolicyIsListedOnceForAllNamespaces(t *testing.T) {
	s := behindPolicies(t, 40).with(servesCalicoCRDs).with(servesCiliumAPI)
	for _, svc := range s.services() {
		s.objects[policiesPath(svc.Namespace)] = ingressPolicy("deny")
	}
	s.addPolicy(calicoCRDs, "networkpolicies", "team-000", "clients")
	policies := s.objects[calicoCRDs+"networkpolicies"]
	s.objects[calicoCRDs+"networkpolicies"] = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if accept := r.Header.Get("Accept"); !strings.HasPrefix(accept, "application/json;as=PartialObjectMetadataList;") {
			t.Errorf("whole policies were requested, with Accept: %s", accept)
		}
		_ = json.NewEncoder(w).Encode(policies)
	})
	says(t, s.serve(), "status --try-all", "40 of ours, 39 not served, 1 in doubt", "!could be checked")

	got := map[string]int{}
	for _, r := range s.Requests() {
		if strings.HasSuffix(r.Path, "networkpolicies") && !strings.HasPrefix(r.Path, "/apis/networking.k8s.io/") {
			got[r.Path]++
		}
	}
	want := map[string]int{
		calicoCRDs + "networkpolicies": 1, calicoCRDs + "globalnetworkpolicies": 1, clusterAPI + "clusternetworkpolicies": 1,
		ciliumAPI + "ciliumnetworkpolicies": 1, ciliumClusterPoliciesPath: 1,
	}
	if !maps.Equal(got, want) {
		t.Errorf("requests: got %v, want %v", got, want)
	}
}
