package servicecheck

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/shell"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/advice"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// removeFinalizer is a strategic merge patch that leaves a Service's other finalizers in place.
const removeFinalizer = `{"metadata":{"$deleteFromPrimitiveList/finalizers":["` + balancer.Finalizer + `"]}}`

// blockedByFinalizer reports a deleted Service that still has another controller's finalizer.
// Our controller does not remove it, so the Service stays for ever if that controller is gone.
func blockedByFinalizer(obs observed.State, svc *v1.Service) []finding.Finding {
	if svc.DeletionTimestamp == nil || !balancer.HasFinalizer(svc) || !balancer.IsForeign(balancer.Allocated(svc)) {
		return nil
	}
	waited := max(0, obs.Now.Sub(svc.DeletionTimestamp.Time)).Round(time.Second)
	return []finding.Finding{finding.Failure(FinalizerFinding,
		fmt.Sprintf("its deletion has waited %s for another controller to remove the finalizer %s", waited, balancer.Finalizer),
		"if that controller is gone, delete its load balancer yourself, and run: "+
			shell.Command("kubectl -n %s patch service %s -p %s", svc.Namespace, svc.Name, removeFinalizer))}
}

// runBothControllers returns the advice for running ccm-baremetal alongside the other controller
// that serves svc. The Service's condition already explains how to take it over.
func runBothControllers(obs observed.State, svc *v1.Service) string {
	ignore := shell.Command("kubectl -n %s annotate service %s --overwrite %s", svc.Namespace, svc.Name, config.AnnotationIgnore+"=true")
	class := cmp.Or(obs.EffectiveConfig.Services.LoadBalancerClass, "OUR_CLASS") // the caller may not read the configuration
	return "to leave this Service to the other controller, run: " + ignore + "\n" +
		"to run both controllers, recreate the Services for ccm-baremetal with loadBalancerClass: " + class +
		", then set services.handleUnclassed: false in " + advice.ConfigSource(obs)
}

// otherWriter returns the field manager that has last written the addresses in a Service's
// status, empty if that is our controller or is not known.
func otherWriter(svc *v1.Service) string {
	for _, m := range svc.ManagedFields {
		if m.Manager != config.ControllerManager && m.FieldsV1 != nil && strings.Contains(m.FieldsV1.String(), `"f:ingress"`) {
			return m.Manager
		}
	}
	return ""
}

// overwritten warns if another controller overwrites the IPs in a Service's status. An entry in
// managedFields is not enough evidence, because it remains after we adopt an IP.
func overwritten(obs observed.State, svc *v1.Service) []finding.Finding {
	differs := model.ShowsOtherAddresses(svc)
	if !differs && !obs.RecentlyOverwritten(svc) {
		return nil
	}
	others := obs.OtherLoadBalancers()
	if !differs && len(others) == 0 {
		return nil // the other product has gone
	}
	writer, who := otherWriter(svc), "another controller"
	if writer != "" {
		who += fmt.Sprintf(" (field manager %q)", writer)
	}
	given := finding.AddressList(balancer.ConfirmedBy(balancer.Allocated(svc)))
	c := finding.Finding{Name: StatusFinding, Verdict: finding.Warn}
	switch shown := balancer.IngressIPs(svc); {
	case !differs:
		c.Seen = who + " has changed its address several times in the last minutes"
	case len(shown) == 0:
		c.Seen = who + " has removed its address " + given + " from its status"
	default:
		c.Seen = who + " has replaced its address " + given + " by " + finding.AddressList(shown)
	}
	if len(others) > 0 {
		c.Seen += "; also running: " + strings.Join(others, ", ")
	}
	switch {
	case writer == observed.CiliumManager:
		c.Do = advice.CiliumIPAM
	case writer == "k3s" || writer == "" && observed.RunsServiceLB(obs.Cluster):
		c.Do = advice.DisableServiceLB
	case strings.Contains(writer, "kube-vip") || slices.ContainsFunc(obs.AllPods.Value, observed.KubeVIP.Owns):
		c.Do = "have the other controller serve only Services of its own loadBalancerClass, or migrate\n" + advice.KubeVIP
	default:
		c.Do = "stop the other controller, or have it serve only Services of its own loadBalancerClass"
	}
	return []finding.Finding{c}
}
