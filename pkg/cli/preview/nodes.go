package preview

import (
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// A NodeEdit is the effect of an edit of nodes.inventory on one Node.
type NodeEdit struct {
	Before, After config.Machine    // the Node's entries; zero if it has none
	Labels        map[string]string // all labels of the Node after the edit
}

// setsAddresses reports whether the Node may get other addresses. It keeps them if none are listed.
func (n NodeEdit) setsAddresses() bool {
	return len(n.After.Addresses) > 0 && !slices.Equal(n.Before.Addresses, n.After.Addresses)
}

func (n NodeEdit) decommissions() bool { return n.After.Decommissioned && !n.Before.Decommissioned }

// relabel returns a copy of the cluster's Nodes with the labels that they would have after the edit.
func (e Edit) relabel() []plan.Node {
	out := slices.Clone(e.Cluster.Nodes)
	for i, n := range out {
		if edit, found := e.Nodes[n.Name]; found {
			out[i].Labels = edit.Labels
		}
	}
	return out
}

// deselectionNote returns a suffix for messages that names the Nodes which an advertisement or a peer
// would no longer select because of their new labels, or "" if there are none.
func (e Edit) deselectionNote() string {
	var selectors []config.Selector
	for _, ad := range e.Config.Advertisements {
		selectors = append(selectors, ad.NodeSelector)
	}
	for _, p := range e.Config.BGP.Peers {
		selectors = append(selectors, p.NodeSelector)
	}
	var names []string
	for _, n := range e.Cluster.Nodes {
		edit, found := e.Nodes[n.Name]
		deselects := func(s config.Selector) bool { return s.Matches(n.Labels) && !s.Matches(edit.Labels) }
		if found && slices.ContainsFunc(selectors, deselects) {
			names = append(names, n.Name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return "; with the new labels from nodes.inventory, a nodeSelector no longer matches " + output.ShortList(names)
}
