package gather

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/version"
	"k8s.io/client-go/rest"

	"github.com/ccm-baremetal/ccm-baremetal/internal/rawapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
)

// policyKind is a kind of network policy, other than the NetworkPolicy of Kubernetes.
type policyKind struct {
	group             string
	version, resource string // empty if the group's kinds are unknown

	namespaced bool
	optional   bool     // a cluster may serve the version without this kind
	ignored    []string // the names of policies that block no client and no probe
}

// Calico's operator creates these policies, which only admit the DNS traffic of its own pods.
var calicoDNSPolicies = []string{"calico-system.cluster-dns", "calico-system.node-local-dns"}

// policyKinds omits Calico's staged kinds, which are not enforced. Both of Calico's groups are needed:
// either may store the policies, and its API server omits the tiers that the caller may not read.
// A kind's newest version comes first.
var policyKinds = []policyKind{
	{group: "cilium.io", version: "v2", resource: "ciliumnetworkpolicies", namespaced: true},
	{group: "cilium.io", version: "v2", resource: "ciliumclusterwidenetworkpolicies"},
	{group: "projectcalico.org", version: "v3", resource: "networkpolicies", namespaced: true, ignored: calicoDNSPolicies},
	{group: "projectcalico.org", version: "v3", resource: "globalnetworkpolicies", ignored: calicoDNSPolicies},
	{group: "crd.projectcalico.org", version: "v1", resource: "networkpolicies", namespaced: true, ignored: calicoDNSPolicies},
	{group: "crd.projectcalico.org", version: "v1", resource: "globalnetworkpolicies", ignored: calicoDNSPolicies},
	{group: "policy.networking.k8s.io", version: "v1beta1", resource: "clusternetworkpolicies"},
	{group: "policy.networking.k8s.io", version: "v1alpha2", resource: "clusternetworkpolicies"},
	{group: "policy.networking.k8s.io", version: "v1alpha1", resource: "adminnetworkpolicies"},
	{group: "policy.networking.k8s.io", version: "v1alpha1", resource: "baselineadminnetworkpolicies", optional: true},
	{group: "crd.antrea.io"},
	{group: "kubeovn.io"},
}

// servedPolicyKinds returns the kinds to list in a cluster that serves groups, each in one version. unknown
// are the groups of policyKinds that serve none of its versions, but a newer one, so that they may have
// policies that cannot be listed. An older version belongs to another product, such as Tetragon.
func servedPolicyKinds(groups []metav1.APIGroup) (kinds []policyKind, unknown []string) {
	for _, group := range groups {
		listed, hasNewer := map[string]bool{}, false
		for _, k := range policyKinds {
			if k.group != group.Name {
				continue
			}
			for _, served := range group.Versions {
				hasNewer = hasNewer || k.version == "" || isNewer(served.Version, k.version)
				if served.Version == k.version && !listed[k.resource] {
					listed[k.resource] = true
					kinds = append(kinds, k)
				}
			}
		}
		if len(listed) == 0 && hasNewer {
			unknown = append(unknown, group.Name)
		}
	}
	return kinds, unknown
}

// isNewer reports whether the API version a comes after b. The major versions decide first, because
// Kubernetes orders by stability, and so puts v3alpha1 before v2.
func isNewer(a, b string) bool {
	major := func(apiVersion string) (n int) {
		_, _ = fmt.Sscanf(apiVersion, "v%d", &n) // any other format counts as the oldest
		return n
	}
	return cmp.Or(cmp.Compare(major(a), major(b)), version.CompareKubeAwareVersionStrings(a, b)) > 0
}

// otherPolicies lists each served kind of policyKinds once, for all of namespaces. It fails only if the API
// groups cannot be read, which every authenticated user may do.
func (rd reading) otherPolicies(ctx context.Context, namespaces []string) ([]model.PolicyList, error) {
	var served metav1.APIGroupList
	if err := decode(ctx, rd.client.Discovery().RESTClient().Get().AbsPath("/apis").SetHeader("Accept", "application/json"), &served); err != nil {
		return nil, listError(ctx, "API groups", err)
	}
	kinds, unknown := servedPolicyKinds(served.Groups)

	// Calico's API server runs in a pod, so its lists may hang when the pod network is broken.
	lists := make([]model.PolicyList, len(kinds))
	var tasks sync.WaitGroup
	for i, kind := range kinds {
		tasks.Go(func() { lists[i] = rd.policyList(ctx, kind, namespaces) })
	}
	tasks.Wait()
	for _, group := range unknown {
		lists = append(lists, model.PolicyList{Group: group, Namespaces: map[string]bool{metav1.NamespaceAll: true}})
	}
	return lists, nil
}

// policyList lists the metadata of one kind. For a single namespace, a permission in that namespace suffices.
func (rd reading) policyList(ctx context.Context, kind policyKind, namespaces []string) model.PolicyList {
	request := rd.client.Discovery().RESTClient().Get().AbsPath("/apis", kind.group, kind.version).
		NamespaceIfScoped(namespaces[0], kind.namespaced && len(namespaces) == 1).Resource(kind.resource).
		SetHeader("Accept", "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,application/json")
	var policies metav1.PartialObjectMetadataList
	err := decode(ctx, request, &policies)
	notInstalled := kind.optional && apierrors.IsNotFound(err)
	if err != nil && !notInstalled {
		return model.PolicyList{Group: kind.group, Why: listError(ctx, kind.resource+"."+kind.group, err).Error()}
	}
	list := model.PolicyList{Group: kind.group, Namespaces: map[string]bool{}}
	for _, policy := range policies.Items {
		if !slices.Contains(kind.ignored, policy.Name) {
			list.Namespaces[policy.Namespace] = true
		}
	}
	return list
}

// decode sends request, and parses the JSON of its response into value.
func decode(ctx context.Context, request *rest.Request, value any) error {
	body, err := rawapi.Do(ctx, request)
	if err != nil {
		return err
	}
	return json.Unmarshal(body, value)
}
