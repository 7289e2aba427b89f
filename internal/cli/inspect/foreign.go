package inspect

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/rest"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/migrate"
)

// foreignPaths lists the objects of other products that import --cluster reads. Each row has the
// alternative API paths of one kind, and the first that exists counts.
var foreignPaths = [][]string{
	{"/apis/metallb.io/v1beta1/ipaddresspools"},
	{"/apis/metallb.io/v1beta1/addresspools"},
	{"/apis/metallb.io/v1beta1/l2advertisements"},
	{"/apis/metallb.io/v1beta1/bgpadvertisements"},
	{"/apis/metallb.io/v1beta2/bgppeers", "/apis/metallb.io/v1beta1/bgppeers"},
	{"/apis/metallb.io/v1beta1/communities"},
	{"/apis/metallb.io/v1beta1/bfdprofiles"},
	{"/api/v1/namespaces/metallb-system/configmaps/config"},
	{"/apis/apps/v1/namespaces/metallb-system/daemonsets/speaker", "/apis/apps/v1/namespaces/metallb-system/daemonsets/metallb-speaker"}, // as named by its manifests, and by its chart
	{"/apis/frrk8s.metallb.io/v1beta1/frrconfigurations"},
	{"/api/v1/namespaces/kube-system/configmaps/kubevip"},
	{"/api/v1/namespaces/kube-system/configmaps/plndr"},
	{"/apis/apps/v1/namespaces/kube-system/daemonsets/kube-vip-ds", "/apis/apps/v1/namespaces/kube-system/daemonsets/kube-vip"}, // as named by its generator, and by its chart
	{"/apis/cilium.io/v2/ciliumloadbalancerippools", "/apis/cilium.io/v2alpha1/ciliumloadbalancerippools"},
	{"/apis/cilium.io/v2/ciliuml2announcementpolicies", "/apis/cilium.io/v2alpha1/ciliuml2announcementpolicies"},
	{"/apis/cilium.io/v2alpha1/ciliumbgppeeringpolicies"},
	{"/apis/cilium.io/v2/ciliumbgpclusterconfigs", "/apis/cilium.io/v2alpha1/ciliumbgpclusterconfigs"},
	{"/apis/cilium.io/v2/ciliumbgppeerconfigs", "/apis/cilium.io/v2alpha1/ciliumbgppeerconfigs"},
	{"/apis/cilium.io/v2/ciliumbgpadvertisements", "/apis/cilium.io/v2alpha1/ciliumbgpadvertisements"},
	{"/apis/cilium.io/v2/ciliumbgpnodeconfigoverrides", "/apis/cilium.io/v2alpha1/ciliumbgpnodeconfigoverrides"},
	{"/apis/purelb.io/v2/servicegroups", "/apis/purelb.io/v1/servicegroups"},
	{"/apis/purelb.io/v2/lbnodeagents", "/apis/purelb.io/v1/lbnodeagents"},
	{"/apis/bgp.purelb.io/v1/configs"},
	{openELB + "/eips"},
	{openELB + "/bgpconfs"},
	{openELB + "/bgppeers"},
}

// openELB is the path of OpenELB's API. Its objects are read only to report them as unsupported.
const openELB = "/apis/network.kubesphere.io/v1alpha2"

// isAbsentOpenELB reports whether a path belongs to OpenELB, and discovery shows that OpenELB is not
// installed. RBAC denies such a path too, which must not fail the import of a user who may read
// only the supported products.
func isAbsentOpenELB(ctx context.Context, client rest.Interface, path string) bool {
	if !strings.HasPrefix(path, openELB) {
		return false
	}
	_, err := client.Get().AbsPath(openELB).DoRaw(ctx)
	return apierrors.IsNotFound(err)
}

// foreignObjects is the configuration of other load balancers in a cluster.
type foreignObjects struct {
	sources []migrate.Source
	unread  []migrate.Remark // forbidden paths; reported as losses, because their content is unknown
	absent  []migrate.Remark // kinds that an installed product lacks; reported as notes
}

// readForeign fetches the configuration objects of other load balancers, such as MetalLB, from the
// API server. Missing kinds and denied requests are not errors.
func readForeign(ctx context.Context, client rest.Interface) (foreignObjects, error) {
	var out foreignObjects
	missing, there := map[string][]string{}, map[string]bool{}
	for _, paths := range foreignPaths {
		found := false
		for _, path := range paths {
			text, err := client.Get().AbsPath(path).DoRaw(ctx)
			switch {
			case apierrors.IsNotFound(err), apierrors.IsForbidden(err) && isAbsentOpenELB(ctx, client, path):
				continue
			case apierrors.IsForbidden(err):
				out.unread = append(out.unread, migrate.Remark{Source: migrate.Cluster, Path: path, Message: "not read, and so not carried over: permission denied"})
			case err != nil:
				return foreignObjects{}, fmt.Errorf("read %s: %w", path, err)
			default:
				out.sources = append(out.sources, migrate.Source{Name: migrate.Cluster, Text: text})
			}
			found = true
			break
		}
		if group, kind, ok := groupOf(paths[0]); ok && found {
			there[group] = true
		} else if ok {
			missing[group] = append(missing[group], kind)
		}
	}
	for _, group := range slices.Sorted(maps.Keys(there)) {
		if kinds := missing[group]; len(kinds) > 0 {
			out.absent = append(out.absent, migrate.Remark{Source: migrate.Cluster, Path: group,
				Message: "the API server does not have these kinds, so they were skipped: " + strings.Join(kinds, ", ")})
		}
	}
	return out, nil
}

// groupOf splits an API path of the form /apis/GROUP/VERSION/RESOURCE. ok is false for any other
// path, such as the path of a single object.
func groupOf(path string) (group, resource string, ok bool) {
	parts := strings.Split(strings.TrimPrefix(path, "/apis/"), "/")
	if len(parts) != 3 || parts[0] == "" {
		return "", "", false
	}
	return parts[0], parts[2], true
}
