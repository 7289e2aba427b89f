package model

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	coordination "k8s.io/api/coordination/v1"
	v1 "k8s.io/api/core/v1"
	discovery "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// IsObserveOnly reports whether the Pods of a template run with --observe-only.
func IsObserveOnly(template v1.PodTemplateSpec) bool {
	value, given := Flag(template, "observe-only")
	on, err := strconv.ParseBool(value)
	return given && (value == "" || err == nil && on)
}

// Flag looks for the flag --name in the containers of a pod template. It returns the flag's value,
// which is empty for a bare flag, and whether the flag is present. The last occurrence wins.
func Flag(template v1.PodTemplateSpec, name string) (value string, given bool) {
	for _, c := range template.Spec.Containers {
		args := slices.Concat(c.Command, c.Args)
		for i, arg := range args {
			flag, after, joined := strings.Cut(arg, "=")
			switch {
			case flag != "--"+name:
			case joined:
				value, given = after, true
			case i+1 < len(args) && !strings.HasPrefix(args[i+1], "-"):
				value, given = args[i+1], true
			default:
				value, given = "", true
			}
		}
	}
	return value, given
}

// Key returns NAMESPACE/NAME of a Service.
func Key(svc *v1.Service) string { return string(balancer.KeyOf(svc)) }

// LacksEndpoints reports whether a Service has an IP that is not announced because no pod is ready.
func LacksEndpoints(svc *v1.Service) bool {
	announced := balancer.Announced(svc)
	hasAddress := meta.IsStatusConditionTrue(svc.Status.Conditions, config.ConditionAllocated)
	return hasAddress && announced != nil && announced.Reason == string(plan.NoEndpoints)
}

// IsUnprocessed reports whether ccm-baremetal should manage a Service, but has not written its
// status yet.
func (c *Cluster) IsUnprocessed(svc *v1.Service) bool {
	active := c.Accepted.Value.Config
	return active.Hash != "" && balancer.Allocated(svc) == nil && balancer.IsManaged(svc, active.Services)
}

// LacksFamily reports whether a Service is pending because no pool offers its IP family.
func LacksFamily(svc *v1.Service) bool {
	allocated := balancer.Allocated(svc)
	return allocated != nil && allocated.Reason == "FamilyUnavailable"
}

// RequestsOutsidePools reports whether a Service is pending because it requests an IP that is in no
// pool.
func RequestsOutsidePools(svc *v1.Service) bool {
	allocated := balancer.Allocated(svc)
	return allocated != nil && allocated.Reason == "AddressNotInPool"
}

// UnallocatedExternalIPs returns the IPs in spec.externalIPs that ccm-baremetal has not allocated to
// the Service. It returns nil for a Service without any allocated IP.
func UnallocatedExternalIPs(svc *v1.Service) []netip.Addr {
	if len(svc.Spec.ExternalIPs) == 0 {
		return nil
	}
	allocated := balancer.ConfirmedBy(balancer.Allocated(svc))
	if len(allocated) == 0 {
		return nil
	}
	return slices.DeleteFunc(balancer.ExternalIPs(svc), func(a netip.Addr) bool { return slices.Contains(allocated, a) })
}

// NamesTargetPort reports whether a Service has a targetPort that is a name.
func NamesTargetPort(svc *v1.Service) bool {
	return slices.ContainsFunc(svc.Spec.Ports, func(p v1.ServicePort) bool { return p.TargetPort.Type == intstr.String })
}

// IsUninitialized reports whether a Node still has the cloud provider's uninitialized taint.
func IsUninitialized(n v1.Node) bool {
	return slices.ContainsFunc(n.Spec.Taints, func(t v1.Taint) bool { return t.Key == "node.cloudprovider.kubernetes.io/uninitialized" })
}

// HasExpiry reports whether a Lease has a renewal time and a duration. A released Lease keeps both.
// l may be nil.
func HasExpiry(l *coordination.Lease) bool {
	return l != nil && l.Spec.RenewTime != nil && l.Spec.LeaseDurationSeconds != nil
}

// IsHeld reports whether a Lease has a holder and an expiry, which may have passed. l may be nil.
func IsHeld(l *coordination.Lease) bool {
	return HasExpiry(l) && l.Spec.HolderIdentity != nil && *l.Spec.HolderIdentity != ""
}

// LeaseAge returns how long ago a Lease was renewed, and whether that is within its duration.
// HasExpiry(l) must be true. The renewal time comes from the holder's clock, so the age may be wrong
// or negative.
func LeaseAge(l *coordination.Lease, now time.Time) (age time.Duration, current bool) {
	age = now.Sub(l.Spec.RenewTime.Time)
	return age, age.Abs() <= time.Duration(*l.Spec.LeaseDurationSeconds)*time.Second
}

// ShowsOtherAddresses reports whether the ingress IPs in a Service's status differ from the IPs in
// our Allocated condition.
func ShowsOtherAddresses(svc *v1.Service) bool {
	given := balancer.ConfirmedBy(balancer.Allocated(svc))
	shown := balancer.IngressIPs(svc)
	slices.SortFunc(given, netip.Addr.Compare)
	slices.SortFunc(shown, netip.Addr.Compare)
	return svc.Spec.Type == v1.ServiceTypeLoadBalancer && len(given) > 0 && !slices.Equal(given, shown)
}

// overwrittenPeriod is how long an event about an overwritten status stays relevant: about as long
// as the controller throttles its repairs. The API server keeps the event for an hour.
const overwrittenPeriod = 5 * time.Minute

// RecentlyOverwritten reports whether an event within overwrittenPeriod shows that another
// controller keeps changing the Service's status.
func (c *Cluster) RecentlyOverwritten(svc *v1.Service) bool {
	return slices.ContainsFunc(c.Overwritten, func(e v1.Event) bool {
		return e.InvolvedObject.UID == svc.UID && e.InvolvedObject.Name == svc.Name && c.Now.Sub(e.LastTimestamp.Time) < overwrittenPeriod
	})
}

// UnreachableNodes returns the nodes that the announcers report as unreachable, as opposed to nodes
// on which only the announcer is down.
func (c *Cluster) UnreachableNodes() (nodes []string) {
	for _, o := range c.Reports.Plan.Outages {
		if o.Cause == plan.CauseMachineSilent {
			nodes = append(nodes, o.Node)
		}
	}
	return nodes
}

// PodsOf returns the pods of program, which is config.ControllerName or config.AnnouncerName,
// except terminating ones.
func (c *Cluster) PodsOf(program string) (pods []*v1.Pod) {
	for i := range c.OwnPods.Value {
		if p := &c.OwnPods.Value[i]; p.Labels[config.LabelName] == program && p.DeletionTimestamp == nil {
			pods = append(pods, p)
		}
	}
	return pods
}

// LacksAnnouncerPod reports whether a node that should run an announcer has no pod for it. A pod that
// is pending, terminating or on an unreachable node is not missing.
func (c *Cluster) LacksAnnouncerPod() bool {
	set := c.DaemonSet.Value
	return set != nil && set.Status.CurrentNumberScheduled < set.Status.DesiredNumberScheduled
}

// Endpoints returns the endpoints of each Service, by NAMESPACE/NAME. For a dual-stack Service,
// only the primary IP family is included.
func (c *Cluster) Endpoints() map[string][]discovery.Endpoint {
	second := map[string]string{}
	for i := range c.Services.Value {
		if svc := &c.Services.Value[i]; len(svc.Spec.IPFamilies) > 1 {
			second[Key(svc)] = string(svc.Spec.IPFamilies[1])
		}
	}
	out := map[string][]discovery.Endpoint{}
	for _, slice := range c.EndpointSlices.Value {
		key := slice.Namespace + "/" + slice.Labels[discovery.LabelServiceName]
		if family, two := second[key]; !two || family != string(slice.AddressType) {
			out[key] = append(out[key], slice.Endpoints...)
		}
	}
	return out
}

// LastChange returns when a Service was last written, according to its managedFields. A move of its
// IP to another node counts, because that changes a condition.
func LastChange(svc *v1.Service) time.Time {
	times := []time.Time{svc.CreationTimestamp.Time}
	for _, write := range svc.ManagedFields {
		if write.Time != nil {
			times = append(times, write.Time.Time)
		}
	}
	return slices.MaxFunc(times, time.Time.Compare)
}
