package service

import (
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/homes"
)

// HomesPatch returns the strategic merge patch of the status subresource that
// gives a Service other homes, nil if it has them. The controller respects them.
// The patch fails with a conflict if the Service has changed meanwhile.
func HomesPatch(svc *v1.Service, all config.Homes, now time.Time) ([]byte, error) {
	want := untouched(svc)
	want.placed = placedCondition(svc, all, now)
	return patch(svc, want)
}

// place returns the condition Placed that goes with a decision, nil for none.
func (c *Controller) place(svc *v1.Service, d ipam.Decision, now time.Time) *metav1.Condition {
	s := homesService(svc)
	if d.Reason.OK() {
		s.Addresses = d.Addresses
	}
	all, outdated := c.homes.Place(s)
	for _, key := range outdated {
		c.queue.Add(ipam.Key(key))
	}
	return placedCondition(svc, all, now)
}

// placed returns the condition with a Service's homes, nil if there is none.
func placed(svc *v1.Service) *metav1.Condition {
	return meta.FindStatusCondition(svc.Status.Conditions, config.ConditionPlaced)
}

func placedCondition(svc *v1.Service, all config.Homes, now time.Time) *metav1.Condition {
	if len(all) == 0 {
		return nil
	}
	c := &metav1.Condition{
		Type: config.ConditionPlaced, Status: metav1.ConditionTrue, Reason: config.HasHome, Message: all.String(),
		LastTransitionTime: metav1.NewTime(now.Truncate(time.Second)),
	}
	if old := placed(svc); old != nil {
		c.LastTransitionTime = old.LastTransitionTime
	}
	return c
}

// homesService translates a Service, but for the addresses that it is given.
func homesService(svc *v1.Service) homes.Service {
	s := homes.Service{Key: string(keyOf(svc)), Created: svc.CreationTimestamp.Time, Labels: svc.Labels, Held: held(svc)}
	if c := placed(svc); c != nil {
		s.Stored = config.ParseHomes(c.Message)
	}
	if c := announced(svc); c != nil {
		s.Reports = config.ParseOwnerReports(c.Message)
	}
	return s
}

// homesNodes translates all Nodes.
func (c *Controller) homesNodes(cfg config.Config) []homes.Node {
	nodes, _ := c.nodes.List(labels.Everything()) // reads from memory
	out := make([]homes.Node, len(nodes))
	for i, n := range nodes {
		out[i] = homes.NodeOf(planNode(n), cfg)
	}
	return out
}

// sameForHomes tells whether two states of a Node lead to the same homes, whatever the
// configuration.
func sameForHomes(a, b *v1.Node) bool { return reflect.DeepEqual(planNode(a), planNode(b)) }

// planNode returns what homes depend on of a Node, as announcers read it.
func planNode(n *v1.Node) plan.Node {
	is := func(kind v1.NodeConditionType) bool {
		return slices.ContainsFunc(n.Status.Conditions, func(c v1.NodeCondition) bool { return c.Type == kind && c.Status == v1.ConditionTrue })
	}
	out := plan.Node{
		Name: n.Name, Labels: n.Labels, Deleting: n.DeletionTimestamp != nil, Cordoned: n.Spec.Unschedulable,
		Ready: is(v1.NodeReady), NetworkUnavailable: is(v1.NodeNetworkUnavailable),
	}
	out.Drain, _ = strconv.ParseBool(strings.TrimSpace(n.Annotations[config.AnnotationDrain])) // nonsense means no
	for _, t := range n.Spec.Taints {
		if plan.IsAway(t.Key) || t.Key == plan.TaintCiliumNotReady {
			out.Taints = append(out.Taints, t.Key)
		}
	}
	return out
}
