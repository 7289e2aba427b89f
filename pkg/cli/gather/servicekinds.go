package gather

import (
	"context"
	"slices"
	"strconv"
	"strings"

	v1 "k8s.io/api/core/v1"
	discovery "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Other is a Service of type LoadBalancer that is not ours. The names in it are those
// of the JSON output; changing one is an API change.
type Other struct {
	Service   string   `json:"service"`
	Addresses []string `json:"addresses"`
	Why       string   `json:"why"`
}

func newOther(svc v1.Service) Other {
	o := Other{Service: svc.Namespace + "/" + svc.Name, Addresses: addressesOf(svc)}
	switch ignored, _ := strconv.ParseBool(strings.TrimSpace(svc.Annotations[config.AnnotationIgnore])); { // nonsense is false
	case svc.DeletionTimestamp != nil:
		o.Why = "it is being deleted"
	case ignored:
		o.Why = "annotation " + config.AnnotationIgnore + " is true"
	case svc.Spec.LoadBalancerClass != nil:
		o.Why = "its loadBalancerClass is " + *svc.Spec.LoadBalancerClass
	default:
		o.Why = "it has no loadBalancerClass, and services.handleUnclassed is false"
	}
	return o
}

// Idle returns the Services that are unannounced because they have no pod at all. One
// whose pods are not ready is in trouble, and so is one whose endpoints cannot be read.
func (g Gatherer) Idle(ctx context.Context, services []Service) map[string]bool {
	idle := map[string]bool{}
	for _, s := range services {
		if s.Allocated.Status == string(metav1.ConditionTrue) && s.Announced.Reason == string(plan.NoEndpoints) {
			idle[s.Service] = true
		}
	}
	if len(idle) == 0 {
		return nil
	}
	all, err := g.client.DiscoveryV1().EndpointSlices("").List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil
	}
	for _, slice := range all.Items {
		if len(slice.Endpoints) > 0 {
			delete(idle, slice.Namespace+"/"+slice.Labels[discovery.LabelServiceName])
		}
	}
	return idle
}

// sticky names the Services with session affinity that are advertised to routers.
func sticky(services []Service) []string {
	return KeysOf(slices.DeleteFunc(slices.Clone(services), func(s Service) bool {
		return !s.sticky || !strings.HasSuffix(s.Announced.Reason, "BGP")
	}))
}

// KeysOf returns NAMESPACE/NAME of each.
func KeysOf(services []Service) (keys []string) {
	for _, s := range services {
		keys = append(keys, s.Service)
	}
	return keys
}
