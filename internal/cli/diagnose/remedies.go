package diagnose

import (
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/lbrequest"
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
)

// remedies maps a reason to its advice. The reason comes from a condition that is not True, or is
// why most nodes are ineligible. Other reasons have their advice in their message, or in another
// check.
var remedies = map[string]string{
	"NoPool":              "compare the Service's annotation ccm-baremetal.io/pool, namespace and labels with the pools in CONFIGMAP",
	"PoolExhausted":       "add unused addresses to the pool, or delete a Service that has one",
	"AddressNotInPool":    "ask for an address of a pool, or add this one to a pool if no machine and no API server uses it",
	"AddressInUse":        "ask for another address, or give both Services the same annotation ccm-baremetal.io/sharing-key",
	"NamespaceNotAllowed": "add the namespace to the pool, or use another pool",
	"SharingRefused":      "Services on one address need the same sharing key and different ports",
	"FamilyUnavailable":   "add unused addresses of that family to a pool, or change the Service's ipFamilies",
	"SubnetUnknown":       "the message says what the pool waits for; the pool's key subnet chooses between subnets",
	"InvalidRequest":      "correct the Service's annotations",
	"QuotaExceeded":       "raise the pool's maxPerNamespace, or delete a Service of the namespace",
	"NodeAddress":         "ask for another address",
	"NextHop":             "if it is a router's address, exclude it from its pool and ask for another one; otherwise remove the route via it from a node",
	"Overruled":           "give the Services on the address the same selector and advertisement, or different addresses",
	"NoEndpoints":         "that is normal if its workload is scaled to zero; otherwise check its pods and EndpointSlices",
	"NoAdvertisement":     "add its pool to an advertisement in CONFIGMAP, and check that one's serviceSelector",
	"NotSelected":         "label a node, or correct the advertisement's nodeSelector in CONFIGMAP",
	"ExcludeLabel":        "remove that label from a node, or set excludeLabel: ignore in CONFIGMAP",
	"NoInterface":         "compare layer2.interfaces in CONFIGMAP with the interfaces that kubectl baremetal members shows",
}

// remedy returns the advice for a condition's reason, such as PoolExhausted, or "" if there is
// none.
func (f facts) remedy(reason string) string {
	return strings.ReplaceAll(remedies[reason], "CONFIGMAP", f.configSource())
}

// allocationRemedy returns the advice for a Service that got no IP for the given reason. If the
// Service uses another product's annotations, the advice refers to them instead of ours.
func (f facts) allocationRemedy(svc *v1.Service, reason string) string {
	if balancer.IsForeign(balancer.Allocated(svc)) {
		return f.runBothControllers(svc)
	}
	sharing := lbrequest.SharingKey(svc.Annotations, f.effectiveConfig.Services.Compatibility)
	return strings.NewReplacer(
		lbrequest.AnnotationPool, output.List(f.poolAnnotations(svc)),
		lbrequest.AnnotationSharingKey, output.List(annotationsToSet(sharing.Sources, lbrequest.AnnotationSharingKey)),
	).Replace(f.remedy(reason))
}

// poolAnnotations returns the names of the annotations that a user must set to move svc to another
// pool.
func (f facts) poolAnnotations(svc *v1.Service) []string {
	pools := lbrequest.Pools(svc.Annotations, f.effectiveConfig.Services.Compatibility)
	return annotationsToSet(pools.Sources, lbrequest.AnnotationPool)
}

// annotationsToSet returns the names of the annotations in has, which the Service already uses for
// a setting, or ours if has is empty. Adding our annotation next to another product's would make
// the two conflict.
func annotationsToSet(has []lbrequest.Source, ours string) (names []string) {
	if len(has) == 0 {
		return []string{ours}
	}
	for _, source := range has {
		names = append(names, source.Where)
	}
	return names
}
