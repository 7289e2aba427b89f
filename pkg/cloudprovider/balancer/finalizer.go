package balancer

import (
	"slices"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
)

// Finalizer is the finalizer that the upstream service controller sets, in every cloud controller
// manager that uses it. We never set it.
const Finalizer = "service.kubernetes.io/load-balancer-cleanup"

// HasFinalizer reports whether a Service has the upstream service controller's finalizer.
func HasFinalizer(svc *v1.Service) bool { return slices.Contains(svc.Finalizers, Finalizer) }

// IsForeign reports whether an Allocated condition, which may be nil, has the reason
// ForeignAddress. Such a Service keeps its Finalizer: the other controller deletes its load
// balancer only while the finalizer is there. On our other Services the finalizer is a leftover
// that would block their deletion. That includes the former Services of ServiceLB, whose reason is
// NodeAddress.
func IsForeign(allocated *metav1.Condition) bool {
	return allocated != nil && allocated.Reason == string(ipam.ForeignAddress)
}
