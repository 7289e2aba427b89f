package diagnose

import (
	"fmt"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/shell"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// FinalizerFinding is the name of the finding about a Service whose deletion waits for another
// controller. Changing it is an API change.
const FinalizerFinding = "finalizer"

// removeFinalizer is a strategic merge patch that leaves a Service's other finalizers in place.
const removeFinalizer = `{"metadata":{"$deleteFromPrimitiveList/finalizers":["` + balancer.Finalizer + `"]}}`

// blockedByFinalizer reports a deleted Service that still has another controller's finalizer.
// Our controller does not remove it, so the Service stays for ever if that controller is gone.
func blockedByFinalizer(f facts, svc *v1.Service) []Check {
	if svc.DeletionTimestamp == nil || !balancer.HasFinalizer(svc) || !balancer.IsForeign(balancer.Allocated(svc)) {
		return nil
	}
	waited := max(0, f.Now.Sub(svc.DeletionTimestamp.Time)).Round(time.Second)
	return []Check{{FinalizerFinding, Fail,
		fmt.Sprintf("its deletion has waited %s for another controller to remove the finalizer %s", waited, balancer.Finalizer),
		"if that controller is gone, delete its load balancer yourself, and run: " +
			shell.Command("kubectl -n %s patch service %s -p %s", svc.Namespace, svc.Name, removeFinalizer)}}
}

// runBothControllers returns the advice for running ccm-baremetal alongside the other controller
// that serves svc. The Service's condition already explains how to take it over.
func (f facts) runBothControllers(svc *v1.Service) string {
	ignore := shell.Command("kubectl -n %s annotate service %s --overwrite %s", svc.Namespace, svc.Name, config.AnnotationIgnore+"=true")
	return "to leave this Service to the other controller, run: " + ignore + "\n" +
		"to run both controllers, recreate the Services for ccm-baremetal with loadBalancerClass: " + f.effectiveConfig.Services.LoadBalancerClass +
		", then set services.handleUnclassed: false in " + f.configSource()
}
