package inspect

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/rest"

	"github.com/ccm-baremetal/ccm-baremetal/internal/rawapi"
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
	{legacyConfigMapPath},
	{"/apis/frrk8s.metallb.io/v1beta1/frrconfigurations"},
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
}

// unconvertedPaths lists, like foreignPaths, the objects that import --cluster reads to report them.
var unconvertedPaths = []struct {
	paths []string

	// optional means that the API also exists in clusters that have nothing to report, so an
	// unreadable path is not a loss.
	optional bool
}{
	{paths: []string{"/apis/network.kubesphere.io/v1alpha2/eips"}},
	{paths: []string{"/apis/network.kubesphere.io/v1alpha2/bgpconfs"}},
	{paths: []string{"/apis/network.kubesphere.io/v1alpha2/bgppeers"}},
	{paths: []string{"/apis/loxiurl.loxilb.io/v1/loxiurls"}},
	{paths: []string{"/apis/bgppeer.loxilb.io/v1/bgppeerservices"}},
	{paths: []string{"/apis/bgppolicydefinedsets.loxilb.io/v1/bgppolicydefinedsetsservices"}},
	{paths: []string{"/apis/bgppolicydefinition.loxilb.io/v1/bgppolicydefinitionservices"}},
	{paths: []string{"/apis/bgppolicyapply.loxilb.io/v1/bgppolicyapplyservices"}},
	{paths: []string{"/apis/egress.loxilb.io/v1/egresses"}},
	{paths: []string{"/apis/apps/v1/namespaces/kube-system/deployments/kube-loxilb"}, optional: true},
	{paths: []string{"/apis/crd.projectcalico.org/v1/ippools", "/apis/projectcalico.org/v3/ippools"}, optional: true},
	{paths: []string{"/apis/crd.projectcalico.org/v1/bgpconfigurations", "/apis/projectcalico.org/v3/bgpconfigurations"}, optional: true},
	{paths: []string{"/apis/metallb.io/v1beta1/metallbs"}, optional: true},
}

// readUnconverted adds the objects at the first of paths that exists. See unconvertedPaths for
// optional.
func (f *foreignObjects) readUnconverted(ctx context.Context, client rest.Interface, paths []string, optional bool) error {
	for _, path := range paths {
		text, err := rawapi.Do(ctx, client.Get().AbsPath(path))
		switch {
		case apierrors.IsNotFound(err), apierrors.IsForbidden(err) && lacksAPI(ctx, client, path):
		case err != nil && optional:
			f.notChecked(path, "load balancer configuration", err.Error())
		default:
			return f.add(path, text, err)
		}
	}
	return nil
}

// lacksAPI reports whether discovery shows that the API of path is not installed. RBAC denies such
// a path too, which must not fail the import of a user who may read only the supported products.
func lacksAPI(ctx context.Context, client rest.Interface, path string) bool {
	groupVersion := strings.Split(path, "/")[:4]
	_, err := rawapi.Do(ctx, client.Get().AbsPath(strings.Join(groupVersion, "/")))
	return apierrors.IsNotFound(err)
}

// foreignObjects is the configuration of other load balancers in a cluster.
type foreignObjects struct {
	sources []migrate.Source
	unread  []migrate.Remark // forbidden paths; reported as losses, because their content is unknown
	absent  []migrate.Remark // kinds that an installed product lacks, and unread optional paths; reported as notes
}

// readForeign fetches the configuration objects of other load balancers, such as MetalLB, from the
// API server. Missing kinds and denied requests are not errors.
func readForeign(ctx context.Context, client rest.Interface, services []*v1.Service) (foreignObjects, error) {
	var out foreignObjects
	missing, there := map[string][]string{}, map[string]bool{}
	for _, paths := range foreignPaths {
		found, err := out.readFirst(ctx, client, paths...)
		if err != nil {
			return foreignObjects{}, err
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
	if err := out.readSpeakers(ctx, client); err != nil {
		return foreignObjects{}, err
	}
	if err := out.readKubeVIP(ctx, client, services); err != nil {
		return foreignObjects{}, err
	}
	for _, row := range unconvertedPaths {
		if err := out.readUnconverted(ctx, client, row.paths, row.optional); err != nil {
			return foreignObjects{}, err
		}
	}
	return out, nil
}

// readFirst adds the objects at the first of paths that exists or is denied, and reports whether
// there is such a path.
func (f *foreignObjects) readFirst(ctx context.Context, client rest.Interface, paths ...string) (bool, error) {
	for _, path := range paths {
		text, err := rawapi.Do(ctx, client.Get().AbsPath(path))
		if !apierrors.IsNotFound(err) {
			return true, f.add(path, text, err)
		}
	}
	return false, nil
}

// readIfAllowed adds the object at the optional path. See tolerate for wanted.
func (f *foreignObjects) readIfAllowed(ctx context.Context, client rest.Interface, path, wanted string) error {
	text, err := rawapi.Do(ctx, client.Get().AbsPath(path))
	if err != nil {
		return f.tolerate(path, wanted, err)
	}
	return f.add(path, text, nil)
}

// tolerate returns the error of reading an optional path, unless the path does not exist or the
// request was denied. A denial gets a note that names what was wanted.
func (f *foreignObjects) tolerate(path, wanted string, err error) error {
	switch {
	case apierrors.IsForbidden(err):
		f.notChecked(path, wanted, "permission denied")
	case !apierrors.IsNotFound(err):
		return fmt.Errorf("read %s: %w", path, err)
	}
	return nil
}

// notChecked records a note that an optional path could not be read.
func (f *foreignObjects) notChecked(path, wanted, why string) {
	f.absent = append(f.absent, migrate.Remark{Source: migrate.Cluster, Path: path, Message: "not checked for " + wanted + ": " + why})
}

// add records the result of reading path. It returns any error other than a denied request.
func (f *foreignObjects) add(path string, text []byte, err error) error {
	switch {
	case apierrors.IsForbidden(err):
		f.unread = append(f.unread, migrate.Remark{Source: migrate.Cluster, Path: path, Message: "not read, and so not carried over: permission denied"})
	case err != nil:
		return fmt.Errorf("read %s: %w", path, err)
	default:
		f.sources = append(f.sources, migrate.Source{Name: migrate.Cluster, Text: text})
	}
	return nil
}

// decodeSources decodes sources that each contain one object from the API server.
func decodeSources[T any](sources []migrate.Source) ([]T, error) {
	out := make([]T, len(sources))
	for i, source := range sources {
		if err := json.Unmarshal(source.Text, &out[i]); err != nil {
			return nil, err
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
