package gather

import (
	"context"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/debugpage"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose"
)

// clockSlack is how far the clocks of two nodes may differ.
const clockSlack = 5 * time.Second

// Fleet returns what an announcer says of the nodes, checked against their kubelets.
func (g Gatherer) Fleet(ctx context.Context, s cluster.Sight) diagnose.Known[diagnose.Fleet] {
	if s.Err != nil {
		why, _, _ := strings.Cut(s.Err.Error(), "\n") // the first stands for all
		return diagnose.Known[diagnose.Fleet]{Why: why}
	}
	f := diagnose.Fleet{View: view(cluster.PageResult{Node: s.Plan.World.Node, Plan: s.Plan}), Waiting: map[string]string{}}
	for _, t := range s.Troubles() {
		if t.Gone {
			f.Gone = append(f.Gone, t.Node)
		}
		switch {
		case len(t.Apart) > 0:
			f.Apart, f.Remedy = t.Apart, t.Do
		case t.Waiting != "":
			f.Waiting[t.Node] = t.Waiting
		case t.Cause != plan.CauseMachineSilent:
		case KubeletRunsSince(ctx, g.client, t.Node, t.Since.Add(clockSlack)):
			t.Text += "; its kubelet is back, so check its announcer and the network between the nodes"
		default:
			f.Silent = append(f.Silent, t.Node)
		}
		f.Troubles, f.Dark = append(f.Troubles, t.Text), f.Dark || t.Dark
	}
	for _, m := range s.Plan.World.Members {
		if !m.Away {
			f.Live = append(f.Live, m.Name)
		}
	}
	if len(f.Troubles) == 0 { // no time for a rebalance otherwise
		f.Load, f.Uneven = unevenness(s.Plan)
	}
	return known(f, nil)
}

// KubeletRunsSince tells whether a node's kubelet has renewed its Lease after a time, and lately.
func KubeletRunsSince(ctx context.Context, client kubernetes.Interface, node string, since time.Time) bool {
	l, err := client.CoordinationV1().Leases(v1.NamespaceNodeLease).Get(ctx, node, metav1.GetOptions{})
	return err == nil && l.Spec.RenewTime != nil && l.Spec.RenewTime.After(since) && time.Since(l.Spec.RenewTime.Time) < time.Minute
}

// unevenness returns how many addresses a rebalance would move, and how many each of the
// nodes that it concerns has now.
func unevenness(p debugpage.Plan) (load map[string]int, moves int) {
	snapshot, err := p.Snapshot()
	if err != nil || p.ObserveOnly {
		return nil, 0
	}
	steps, _ := plan.Rebalance(snapshot) // where it is refused, there is nothing to advise
	load = map[string]int{}
	for _, step := range steps {
		load[step.From], load[step.To] = 0, 0
	}
	for _, v := range p.Verdicts {
		if _, concerned := load[v.Owner]; concerned {
			load[v.Owner]++
		}
	}
	return load, len(steps)
}
