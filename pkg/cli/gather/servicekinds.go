package gather

import (
	"slices"
	"strconv"
	"strings"

	v1 "k8s.io/api/core/v1"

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

// sticky names the Services with session affinity that are advertised to routers.
func sticky(services []Service) []string {
	return KeysOf(slices.DeleteFunc(slices.Clone(services), func(s Service) bool {
		return s.spec.SessionAffinity != v1.ServiceAffinityClientIP || !strings.HasSuffix(s.Announced.Reason, "BGP")
	}))
}

// KeysOf returns NAMESPACE/NAME of each.
func KeysOf(services []Service) (keys []string) {
	for _, s := range services {
		keys = append(keys, s.Service)
	}
	return keys
}
