package main

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/debugpage"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/ask"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/version"
)

// clockSlack is how far the clocks of two nodes may differ.
const clockSlack = 5 * time.Second

// sight is the cluster as one announcer sees it, or why none could be asked.
type sight struct {
	plan debugpage.Plan
	err  error
}

// look asks the best announcer.
func (c *cluster) look(ctx context.Context) (s sight) {
	a, err := c.announcers(ctx)
	if s.err = err; err == nil {
		s.plan, s.err = a.plan(ctx, "")
	}
	return s
}

// consider takes another announcer's page if that is the better one.
func (s *sight) consider(h pageResult) {
	switch {
	case h.err != nil && s.plan.World.Node == "":
		s.err = h.err
	case h.err == nil && (s.plan.World.Node == "" || !s.plan.Sure()):
		*s = sight{plan: h.plan}
	}
}

// troubles returns what is wrong with nodes, nothing if that is not known.
func (s sight) troubles() []ask.Trouble { return ask.Troubles(s.plan, time.Now()) }

// silent tells whether announcers were asked and none has answered.
func (s sight) silent() bool { return errors.As(s.err, new(silence)) }

// fleet returns what an announcer says of the nodes, checked against their kubelets.
func (g gatherer) fleet(ctx context.Context, s sight) diagnose.Known[diagnose.Fleet] {
	if s.err != nil {
		why, _, _ := strings.Cut(s.err.Error(), "\n") // the first stands for all
		return diagnose.Known[diagnose.Fleet]{Why: why}
	}
	var f diagnose.Fleet
	for _, t := range s.troubles() {
		if t.Gone {
			f.Gone = append(f.Gone, t.Node)
		}
		switch {
		case t.Cause != plan.CauseMachineSilent:
		case kubeletRunsSince(ctx, g.client, t.Node, t.Since.Add(clockSlack)):
			t.Text += "; its kubelet is back, so check its announcer and the network between the nodes"
		default:
			f.Silent = append(f.Silent, t.Node)
		}
		f.Troubles, f.Dark = append(f.Troubles, t.Text), f.Dark || t.Dark
	}
	for _, m := range s.plan.World.Members {
		if !m.Away {
			f.Live = append(f.Live, m.Name)
		}
	}
	if len(f.Troubles) == 0 { // no time for a rebalance otherwise
		f.Load, f.Uneven = unevenness(s.plan)
	}
	return known(f, nil)
}

// kubeletRunsSince tells whether a node's kubelet has renewed its Lease after a time, and lately.
func kubeletRunsSince(ctx context.Context, client kubernetes.Interface, node string, since time.Time) bool {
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

// ownPods returns the running pods of one of our programs, none if they cannot be listed.
func (g gatherer) ownPods(ctx context.Context, program string) []v1.Pod {
	pods, err := g.client.CoreV1().Pods(g.namespace).List(ctx, metav1.ListOptions{LabelSelector: config.LabelName + "=" + program})
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(pods.Items, func(p v1.Pod) bool { return p.Status.Phase != v1.PodRunning })
}

// versions reads the tags of the images that run.
func (g gatherer) versions(ctx context.Context) diagnose.Versions {
	byTag := func(program string) map[string][]string {
		nodes := map[string][]string{}
		for _, p := range g.ownPods(ctx, program) {
			for _, c := range p.Spec.Containers {
				if c.Name == program && p.DeletionTimestamp == nil {
					nodes[tagOf(c.Image)] = append(nodes[tagOf(c.Image)], p.Spec.NodeName)
				}
			}
		}
		return nodes
	}
	return diagnose.Versions{Controllers: byTag(config.ControllerName), Announcers: byTag(config.AnnouncerName), Plugin: version.String()}
}

// tagOf returns the tag of an image, or else "@" and the beginning of its digest.
func tagOf(image string) string {
	name, digest, pinned := strings.Cut(image, "@")
	if _, tag, tagged := strings.Cut(name[strings.LastIndex(name, "/")+1:], ":"); tagged {
		return tag
	}
	if pinned {
		return "@" + digest[:min(len(digest), len("sha256:")+12)]
	}
	return "latest"
}

// nodeOfLeader returns where the holder of the Lease runs. Its identity begins with its host
// name, which is that of its pod or, on the host's network, of its machine.
func (g gatherer) nodeOfLeader(ctx context.Context, holder string) string {
	host, _, _ := strings.Cut(holder, "_")
	for _, p := range g.ownPods(ctx, config.ControllerName) {
		if p.Name == host || strings.HasPrefix(p.Spec.NodeName, host+".") {
			return p.Spec.NodeName
		}
	}
	return host
}
