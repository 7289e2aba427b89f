package diagnose

import (
	"math"
	"slices"
)

// This file finds the place of a fault. It compares trials that differ in one thing: the pod, the
// node that asks, or the node that the requests go through.

// Place says what kind of thing is at fault. Changing a value is an API change.
type Place string

// The places.
const (
	AtPod        Place = "pod"
	AtNode       Place = "node"
	BetweenNodes Place = "between-nodes"
	Everywhere   Place = "everywhere"
	PlaceUnknown Place = "unknown"
)

// Certainty says what a fault means for clients. Changing a value is an API change.
type Certainty string

// The certainties.
const (
	Proven    Certainty = "proven"    // requests of clients fail
	Suspected Certainty = "suspected" // they may fail, or only those of nodes do
	Latent    Certainty = "latent"    // they do not go that way now
	Intended  Certainty = "intended"  // a NetworkPolicy may admit clients and no nodes
)

// leg is a part of the way of a request.
type leg int

const (
	toNode     leg = iota + 1 // from the asking node to the one that it sends through
	inNode                    // through that node's firewall and service proxy
	podNetwork                // from there to the node of a pod
	inPod
)

// Fault is what a Comparison shows. It is zero if that is nothing. The names in it are those of
// the JSON output; changing one is an API change.
type Fault struct {
	Place     Place     `json:"place"`
	Certainty Certainty `json:"certainty"`
	Nodes     []string  `json:"nodes,omitempty"`
	Pods      []string  `json:"pods,omitempty"`
	Policy    string    `json:"networkPolicy,omitempty"` // one that may be the cause

	leg    leg
	trials Trials // that have failed because of it
}

func (f Fault) found() bool { return f.Place != "" }

func (f Fault) affectsClients() bool { return f.Certainty == Proven || f.Certainty == Suspected }

// locate returns the fault that explains a comparison. It looks at the pods first, because a pod
// that fails makes requests through every node fail too.
func locate(c Comparison) Fault {
	pods := podFault(c)
	network := podNetworkFault(c, pods.Pods)
	faults := []Fault{pods, network}
	if !pods.affectsClients() && !network.affectsClients() {
		explained := slices.Concat(pods.trials, network.trials).senders() // nodes that stand by
		c.Through = c.Through.Where(func(t Trial) bool { return !slices.Contains(explained, t.Node) })
		faults = append(faults, addressFault(c))
	}
	for _, wanted := range []func(Fault) bool{Fault.affectsClients, Fault.found} {
		if i := slices.IndexFunc(faults, wanted); i >= 0 {
			return faults[i]
		}
	}
	return Fault{}
}

// podFault finds the pods that fail wherever they are tried from.
func podFault(c Comparison) Fault {
	f := Fault{Place: AtPod, leg: inPod}
	all := c.Pods.ByPod()
	for _, pod := range all {
		if podFails(pod, c.Pods) {
			f.trials = append(f.trials, pod...)
		}
	}
	if f.trials == nil {
		return Fault{}
	}
	f.Pods, f.Nodes = f.trials.pods(), f.trials.nodes()
	othersAnswer := len(f.trials) < len(c.Pods)
	if !othersAnswer && len(all) > 1 {
		f.Place = Everywhere
	}
	getsRequests := !c.local || overlap(f.Nodes, c.Serving)
	return c.weigh(f, getsRequests, othersAnswer)
}

// podFails judges the trials of one pod.
func podFails(pod, all Trials) bool {
	own, remote := pod.Where(Trial.OnOwnNode).Sum(), pod.Where(Trial.crossesNodes)
	neighbours := all.Where(func(t Trial) bool { return t.crossesNodes() && t.Node == pod[0].Node })
	switch {
	case own.failed():
		return !remote.anyClean()
	case len(remote) == 0 || remote.Sum().Opened > 0:
		return false
	}
	// A firewall on the way may refuse connections too, unless the own node has seen the same.
	return neighbours.anyClean() || own.Sent == 0 && remote.Sum().AllRefused()
}

// podNetworkFault finds the nodes between which the other pods fail.
func podNetworkFault(c Comparison, failedPods []string) Fault {
	crossing := c.Pods.Where(func(t Trial) bool { return t.crossesNodes() && !slices.Contains(failedPods, t.Pod) })
	f := Fault{leg: podNetwork, trials: crossing.Where(func(t Trial) bool { return !t.clean() })}
	if !f.trials.Sum().failed() {
		return Fault{}
	}
	f.Place, f.Nodes = commonNodes(f.trials)
	f.trials = f.trials.Where(func(t Trial) bool {
		return !slices.ContainsFunc(f.Nodes, func(node string) bool { return !t.touches(node) })
	})
	// If nothing works at all, then a filter may keep just nodes out, unless clients look like nodes.
	compared := crossing.anyClean() || c.served().Opened > 0 || c.masquerades && c.served().Sent > 0
	return c.weigh(f, overlap(f.trials.senders(), c.Serving), compared)
}

// commonNodes returns the nodes that all of some failed trials begin or end at: two, one or none.
// One lost packet elsewhere does not count.
func commonNodes(failed Trials) (Place, []string) {
	for _, strayLosses := range []int{0, 1} {
		common := slices.DeleteFunc(distinct(append(failed.senders(), failed.nodes()...)), func(node string) bool {
			return failed.Where(func(t Trial) bool { return !t.touches(node) }).Sum().failures() > strayLosses
		})
		switch {
		case len(common) == 1:
			return AtNode, common
		case len(common) == 2 && strayLosses == 0:
			return BetweenNodes, common
		}
	}
	return Everywhere, nil
}

// weigh sets the certainty of a fault that direct connections to pods have shown. Compared tells
// whether something similar has worked. It returns no fault if the address shows that the
// connections fail only because they are direct.
func (c Comparison) weigh(f Fault, getsRequests, compared bool) Fault {
	served, refuses := c.served(), f.leg == inPod && f.trials.Sum().AllRefused()
	// Among many attempts, some single ones may get lost in a healthy network.
	repeated := served.failed() || slices.ContainsFunc(f.trials, Trial.failed)
	switch {
	case c.contradicts(f) && refuses:
		f.Certainty = Suspected
	case c.contradicts(f):
		return Fault{}
	case !getsRequests:
		f.Certainty = Latent
	case compared && refuses:
		f.Certainty = Proven // also if no attempt at the address has happened to meet that pod
	case compared && repeated && !served.clean():
		f.Certainty = Proven
	default:
		f.Certainty = Suspected
	}
	return f
}

// contradicts tells whether the address would hardly have answered every attempt if its requests
// failed as the direct connections do. A policy of the pod network may keep just nodes out, or the
// service proxy may prefer nearby pods.
func (c Comparison) contradicts(f Fault) bool {
	const hardly = 0.002
	served := c.served()
	if !served.clean() || c.affinity {
		return false
	}
	fromServing := func(t Trial) bool { return slices.Contains(c.Serving, t.From) }
	failures, sent := f.trials.Where(fromServing).Sum().failures(), c.Pods.Where(fromServing).Sum().Sent
	return failures > 0 && math.Pow(1-float64(failures)/float64(sent), float64(served.Sent)) < hardly
}

// addressFault explains failures at the address that no pod and no way to a pod explains.
func addressFault(c Comparison) Fault {
	f := Fault{leg: inNode, trials: c.Through.Where(Trial.failed), Certainty: Suspected}
	if len(f.trials) == 0 {
		return Fault{}
	}
	f.Nodes = f.trials.nodes()
	if !overlap(f.Nodes, c.Serving) {
		f.Certainty = Latent
	}
	throughThem := c.Through.Where(func(t Trial) bool { return slices.Contains(f.Nodes, t.Node) })
	throughOthers := c.Through.Where(func(t Trial) bool { return !slices.Contains(f.Nodes, t.Node) })

	// The service proxy chooses a pod for each attempt, so one that was not tried may be at fault.
	allPodsTried := c.ReadyPods > 0 && (c.local || len(c.Pods.ByPod()) == c.ReadyPods)
	mayBeAPod := !allPodsTried && (throughThem.Sum().Opened > 0 || c.affinity || len(throughOthers) == 0)
	switch {
	case mayBeAPod:
		f.Place, f.Nodes = PlaceUnknown, nil
	case throughThem.anyClean():
		return c.askerFault(f)
	case len(throughOthers) == 0 && len(f.Nodes) > 1:
		f.Place, f.Nodes = Everywhere, nil
	default:
		f.Place = AtNode
		sameAskerSucceeds := overlap(f.trials.senders(), throughOthers.Where(Trial.clean).senders())
		if sameAskerSucceeds && f.Certainty == Suspected {
			f.Certainty = Proven
		}
	}
	return f
}

// askerFault is addressFault where it depends on the asking node whether an entry answers.
func (c Comparison) askerFault(f Fault) Fault {
	f.leg = toNode
	f.Place, f.Nodes = commonNodes(f.trials)
	if f.Place != AtNode {
		return f
	}
	through := c.Through.Where(func(t Trial) bool { return t.Node == f.Nodes[0] })
	switch {
	case !slices.Contains(c.Serving, f.Nodes[0]):
		f.Certainty = Latent
	case through.Sum().failed() && !through.anyClean():
		f.Certainty = Proven
	}
	return f
}

func overlap(some, others []string) bool {
	return slices.ContainsFunc(some, func(name string) bool { return slices.Contains(others, name) })
}
