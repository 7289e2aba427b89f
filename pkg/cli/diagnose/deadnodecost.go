package diagnose

import (
	"fmt"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/datapath/decide"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/debugpage"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/printable"
)

// Avoidance is what the nftables table does for one Service about dead nodes.
type Avoidance struct {
	Outcomes map[string]decide.Outcome // by node; nil: the table knows of none
	Proxy    Known[Proxy]
	Cilium   Known[Cilium]
}

// of tells whether new connections avoid all the nodes, or else what hinders a table that has tried.
func (a Avoidance) of(nodes []string) (hindrance string, avoids bool) {
	if len(a.Outcomes) == 0 {
		return "", false
	}
	if why := passesTableBy(Facts{Proxy: a.Proxy, Cilium: a.Cilium}); why != "" {
		return why, false
	}
	for _, node := range nodes {
		if outcome := a.Outcomes[node]; outcome != decide.Protected {
			return outcome.Why(), false // empty for a node that the table does not know
		}
	}
	return "", true
}

// doubt returns what to add to a sentence that relies on kube-proxy's mode, if that is not known.
func (a Avoidance) doubt() string {
	if a.Proxy.Why == "" {
		return ""
	}
	return " (if kube-proxy runs in nftables or iptables mode)"
}

// passesTableBy says why the table cannot see which pod a connection is given to, if it cannot.
func passesTableBy(f Facts) string {
	switch {
	case bypassesNetfilter(f):
		return "Cilium replaces kube-proxy"
	case f.Proxy.Value.Mode == "ipvs":
		return "kube-proxy runs in IPVS mode"
	}
	return ""
}

// deadNodeCost says for how long requests would fail if a node died now. It returns no check
// where nothing could take over, or no announcer was asked.
func deadNodeCost(f Facts) []Check {
	views := slices.DeleteFunc(slices.Clone(f.Views), func(v View) bool { return v.Why != "" || v.ObserveOnly })
	nodes := len(slices.DeleteFunc(slices.Clone(f.Nodes.Value), func(n Node) bool { return n.Windows }))
	if len(views) == 0 || nodes < 2 {
		return nil
	}
	c := Check{Name: "dead-node-cost", Verdict: OK}
	if why, do := withoutAvoidance(f, views); why == "" {
		c.Seen = "the nftables table keeps new connections away from a dead node's pods, also without a control plane" + Avoidance{Proxy: f.Proxy}.doubt() +
			". Some take a second or more " + untilMarked(f, nodes)
	} else {
		c.Seen, c.Do = "requests to a dead node's pods fail "+untilMarked(f, nodes)+", and longer if the control plane dies with it. Nothing avoids those pods sooner, because "+why, do
	}
	if watched := f.Announcers.Value.Wanted; watched > 0 && watched < nodes {
		c.Verdict = Warn
		c.Seen = fmt.Sprintf("%d of %d Nodes run no announcer: if one of them dies, requests to its pods fail for about 50 s. On the others, %s", nodes-watched, nodes, c.Seen)
		c.Do = "run the announcer on all nodes, and choose those that announce by the advertisement's nodeSelector"
	}
	return []Check{c}
}

// untilMarked says for how long a dead node's pods stay in their Services.
func untilMarked(f Facts, nodes int) string {
	switch m := f.Marking.Value; {
	case f.Marking.Why != "":
		return "until the pods are marked or the Node is NotReady"
	case m.Off != "":
		return "for about 50 s (" + m.Off + " turns marks off)"
	case len(m.Denied) > 0:
		return "for about 50 s (the controller may not mark pods)"
	case nodes == 2:
		return "for about 15 s (there are only two Nodes)"
	}
	return "for about 3 s"
}

// withoutAvoidance says why new connections would not avoid a dead node, and what to do. Both
// are empty if they would.
func withoutAvoidance(f Facts, views []View) (why, do string) {
	if why := passesTableBy(f); why != "" {
		return why, ""
	}
	var off, lacking []string
	turnedOff := false
	for _, v := range views {
		switch d := v.Datapath; {
		case !d.On:
			off = append(off, v.Node)
		case d.Error != "" || d.lacks(debugpage.PartDeadNodes):
			lacking = append(lacking, v.Node)
		case !d.AvoidsDeadNodes:
			turnedOff = true
		}
	}
	switch {
	case len(off) > 0:
		return "there is no nftables table on " + printable.Few(off), "install with manifests/datapath, or the chart's datapath: true"
	case len(lacking) > 0:
		return "that part of the nftables table does not work on " + printable.Few(lacking), "see the check datapath"
	case turnedOff:
		return "datapath.avoidDeadNodes is false, or an announcer is older than that key", ""
	}
	return "", ""
}

func (d Datapath) lacks(part debugpage.Part) bool {
	for _, parts := range d.LeftOut {
		if slices.Contains(parts, string(part)) {
			return true
		}
	}
	return false
}
