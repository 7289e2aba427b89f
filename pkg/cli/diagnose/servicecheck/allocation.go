package servicecheck

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"
	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/internal/kubenode"
	"github.com/ccm-baremetal/ccm-baremetal/internal/lbrequest"
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/unannounced"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/advice"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// poolOfNodeAddresses fails if a Service gets no IP because every IP of its family in the pool
// belongs to a Node.
func poolOfNodeAddresses(obs observed.State, svc *v1.Service) []finding.Finding {
	if !model.LacksFamily(svc) {
		return nil
	}
	request := balancer.RequestOf(svc, nil, obs.EffectiveConfig.Services.Compatibility)
	var taken []string
	for _, pool := range obs.EffectiveConfig.Pools {
		mayUse := slices.Contains(request.Pools, pool.Name) || len(request.Pools) == 0 && pool.AutoAssign
		if !mayUse {
			continue
		}
		for _, family := range request.Families {
			if own := nodeAddressesIn(obs, pool, config.Family(family)); uint64(len(own)) >= pool.Size(config.Family(family)) {
				taken = append(taken, own...)
			}
		}
	}
	if len(taken) == 0 {
		return nil
	}
	return []finding.Finding{finding.Failure(ConfigFinding, output.ShortList(taken)+", and no Service gets a Node's address",
		"give the pool an address that no host uses; if you have none, use the Node's address by a hostPort or a NodePort")}
}

// nodeAddressesIn returns a sentence for each IP of the given family in pool that belongs to a
// Node.
func nodeAddressesIn(obs observed.State, pool config.Pool, family config.Family) (sentences []string) {
	named := map[netip.Addr]bool{}
	for i := range obs.Nodes.Value {
		n := kubenode.Convert(&obs.Nodes.Value[i])
		for _, address := range n.Addresses {
			pooled := slices.ContainsFunc(pool.Ranges, func(r netipx.IPRange) bool { return r.Contains(address) })
			if pooled && config.FamilyOf(address) == family && !named[address] {
				named[address] = true
				sentences = append(sentences, fmt.Sprintf("%s of pool %q is the address of Node %s", address, pool.Name, n.Name))
			}
		}
	}
	return sentences
}

// requestsUsedAddress fails if a Service requests an IP outside the pools that a node or the API
// server already uses. It overrides the usual advice to add that IP to a pool.
func requestsUsedAddress(obs observed.State, svc *v1.Service) []finding.Finding {
	if !model.RequestsOutsidePools(svc) {
		return nil
	}
	var seen []string
	for _, address := range balancer.RequestOf(svc, nil, obs.EffectiveConfig.Services.Compatibility).Addresses {
		if use := obs.Uses.Describe(address); use != "" {
			seen = append(seen, "it requests "+address.String()+", which "+use)
		}
	}
	if len(seen) == 0 {
		return nil
	}
	return []finding.Finding{finding.Failure(ConfigFinding, strings.Join(seen, "; "),
		"request an unused address from a pool. Do not add this one to a pool: the node that announces it would get the traffic of all its ports")}
}

// misspelt warns about annotations that the controller has reported as unrecognized.
func misspelt(_ observed.State, svc *v1.Service) (found []finding.Finding) {
	if names := condition.NotUnderstoodIn(conditionOf(balancer.Allocated(svc)).Message); names != "" {
		effect := "if it was meant to request a pool or an IP, removing it gives an IP of the default pool, which may be public"
		if len(balancer.IngressIPs(svc)) > 0 {
			effect = "if it was meant to request a pool or an IP, correcting it can change the Service's IP"
		}
		found = append(found, finding.Warning(AnnotationsFinding, "this annotation is unknown or invalid: "+names,
			"correct it, or remove it: "+advice.EditService(svc)+"\n"+effect))
	}
	return found
}

// notWritten fails if the controller could not write a Service's status, and quotes the
// controller's latest event about that.
func notWritten(obs observed.State, svc *v1.Service) []finding.Finding {
	e, found := observed.LastEvent(obs.NotWritten, func(about v1.ObjectReference) bool { return about.UID == svc.UID && about.Name == svc.Name })
	if !found || !obs.IsUnprocessed(svc) {
		return nil
	}
	return []finding.Finding{finding.Failure(StatusFinding, e.Message,
		"if an admission webhook or policy is the cause, repair it, or let it skip services/status; the controller keeps trying")}
}

// allocationRemedy returns the advice for a Service that got no IP for the given reason. If the
// Service uses another product's annotations, the advice refers to them instead of ours.
func allocationRemedy(obs observed.State, svc *v1.Service, reason string) string {
	if balancer.IsForeign(balancer.Allocated(svc)) {
		return runBothControllers(obs, svc)
	}
	addresses := lbrequest.Addresses(svc.Annotations, svc.Spec.LoadBalancerIP, obs.EffectiveConfig.Services.Compatibility)
	inSpec := func(e lbrequest.SourceError) bool { return e.Where == lbrequest.InSpec }
	if reason == "InvalidRequest" && slices.ContainsFunc(addresses.Errors, inSpec) {
		return "correct or remove the Service's " + lbrequest.InSpec + ": " + advice.EditService(svc)
	}
	if foreign := outsideFamilies(svc, addresses.Value); model.LacksFamily(svc) && len(foreign) > 0 {
		return "remove " + output.ShortList(foreign) + " from the Service's " + output.List(annotationsToSet(addresses.Sources, lbrequest.AnnotationAddresses)) +
			": " + advice.EditService(svc) + "\n" +
			"if no other Service is meant to serve that family, and the cluster is dual-stack, you can instead set ipFamilyPolicy to PreferDualStack"
	}
	sharing := lbrequest.SharingKey(svc.Annotations, obs.EffectiveConfig.Services.Compatibility)
	return strings.NewReplacer(
		lbrequest.AnnotationPool, output.List(poolAnnotations(obs, svc)),
		lbrequest.AnnotationSharingKey, output.List(annotationsToSet(sharing.Sources, lbrequest.AnnotationSharingKey)),
	).Replace(advice.ForReason(obs, reason))
}

// outsideFamilies returns the addresses whose IP family svc does not have.
func outsideFamilies(svc *v1.Service, addresses []netip.Addr) (outside []string) {
	for _, address := range addresses {
		if !slices.Contains(svc.Spec.IPFamilies, v1.IPFamily(config.FamilyOf(address))) {
			outside = append(outside, address.String())
		}
	}
	return outside
}

// poolAnnotations returns the names of the annotations that a user must set to move svc to another
// pool.
func poolAnnotations(obs observed.State, svc *v1.Service) []string {
	pools := lbrequest.Pools(svc.Annotations, obs.EffectiveConfig.Services.Compatibility)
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

// DeclineCommand returns the kubectl command that gets a Service a new IP because another host
// already uses the allocated one, or "" if there is no such IP. announced is the message of the
// Service's Announced condition.
func DeclineCommand(svc *v1.Service, announced string) string {
	marked := condition.UnannouncedIn(conditionOf(balancer.Allocated(svc)).Message)
	return unannounced.DeclineCommand(svc.Namespace, svc.Name, marked, announced)
}
