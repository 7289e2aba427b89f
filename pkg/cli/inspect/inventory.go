package inspect

import (
	"cmp"
	"maps"
	"reflect"
	"slices"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/preview"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/instances/decide"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// nodeEdits returns the effect of an edit on each Node whose inventory entry changes. assumed lists
// the Nodes for which a BareMetalHost may supply a value that the entry no longer overrides.
func nodeEdits(nodes []*v1.Node, active, next config.Nodes) (edits map[string]preview.NodeEdit, assumed []string) {
	edits = map[string]preview.NodeEdit{}
	for _, node := range nodes {
		before := decide.EntryOf(active.Inventory, node.Name, node.Labels)
		if reflect.DeepEqual(before, decide.EntryOf(next.Inventory, node.Name, node.Labels)) {
			continue
		}
		edit := editNode(node, *cmp.Or(before, &config.Machine{}), next)
		edits[node.Name] = edit
		if next.Source == config.SourceMetal3 && leavesToHost(edit, next.Metal3) {
			assumed = append(assumed, node.Name)
		}
	}
	return edits, assumed
}

// editNode repeats the label controller's steps for a Node whose entry was before.
func editNode(node *v1.Node, before config.Machine, next config.Nodes) preview.NodeEdit {
	edit := preview.NodeEdit{Before: before, Labels: map[string]string{}}
	maps.Copy(edit.Labels, node.Labels)
	owned := slices.Collect(maps.Keys(before.Labels))
	id, err := decide.ParseProviderID(node.Spec.ProviderID)
	// New labels may select another entry. The bound ends a cycle of entries.
	for range len(next.Inventory) + 1 {
		entry := decide.EntryOf(next.Inventory, node.Name, edit.Labels)
		foreign := id.Form == decide.FormForeign && !decide.Claimed(next, node.Name, edit.Labels)
		if err != nil || foreign {
			break
		}
		edit.After = *cmp.Or(entry, &config.Machine{})
		change := decide.Labels(edit.Labels, owned, decide.Describe(entry, nil, edit.Labels, next.Metal3))
		if len(change.Set)+len(change.Remove) == 0 {
			break
		}
		maps.Copy(edit.Labels, change.Set)
		for _, key := range change.Remove {
			delete(edit.Labels, key)
		}
		owned = change.Owned
	}
	return edit
}

// leavesToHost reports whether the Node's entry stops overriding the topology, the instance type or
// the addresses of its BareMetalHost, or a label that is copied from there.
func leavesToHost(e preview.NodeEdit, m config.Metal3) bool {
	was, is := e.Before, e.After
	for key := range decide.Describe(nil, &decide.Host{Labels: was.Labels}, nil, m).Labels {
		if _, kept := is.Labels[key]; !kept {
			return true
		}
	}
	drops := func(before, after string) bool { return before != "" && after == "" }
	dropsAddresses := m.HostAddresses && len(was.Addresses) > 0 && len(is.Addresses) == 0
	return dropsAddresses || drops(was.Zone, is.Zone) || drops(was.Region, is.Region) || drops(was.InstanceType, is.InstanceType)
}
