package drain

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/shell"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// drainedNodes holds Nodes that are drained by the annotation or by a cordon, by name.
type drainedNodes map[string]plan.Node

// otherDrainedNodes returns the drained Nodes in s, except node.
func otherDrainedNodes(s plan.Snapshot, node string) drainedNodes {
	others := drainedNodes{}
	for _, n := range s.Nodes {
		if n.Name != node && n.Drains(s.Config) {
			n.Cordoned = n.Cordoned && s.Config.DrainOnCordon // otherwise the cordon need not be undone
			others[n.Name] = n
		}
	}
	return others
}

// undrainedIn returns a copy of s in which the nodes in d are no longer drained.
func (d drainedNodes) undrainedIn(s plan.Snapshot) plan.Snapshot {
	s.Nodes, s.Members = slices.Clone(s.Nodes), slices.Clone(s.Members)
	for i, n := range s.Nodes {
		if _, isDrained := d[n.Name]; isDrained {
			s.Nodes[i].Drain, s.Nodes[i].Cordoned = false, false
		}
	}
	for i, m := range s.Members {
		if _, isDrained := d[m.Name]; isDrained && !m.Exiting() {
			s.Members[i].Draining = false
		}
	}
	return s
}

// named returns the nodes in d that have one of the names.
func (d drainedNodes) named(names []string) drainedNodes {
	selected := drainedNodes{}
	for _, name := range names {
		if n, isDrained := d[name]; isDrained {
			selected[name] = n
		}
	}
	return selected
}

// ableToAdvertise returns the nodes in d that would advertise one of the addresses by BGP after an
// undrain. A drained node closes its BGP sessions, so whether they would come up is unknown.
func (d drainedNodes) ableToAdvertise(s plan.Snapshot, addresses []netip.Addr) drainedNodes {
	routed := plan.Routed(d.undrainedIn(s))
	var names []string
	for _, address := range addresses {
		names = append(names, routed[address]...)
	}
	return d.named(names)
}

// ableToOwn returns the nodes in d that could take one of the layer 2 addresses after an undrain.
func (d drainedNodes) ableToOwn(s plan.Snapshot, addresses []netip.Addr) drainedNodes {
	outcome := plan.Outcome{Verdicts: plan.Decide(d.undrainedIn(s))}
	var names []string
	for _, address := range addresses {
		v := outcome.Verdict(address)
		for _, candidate := range v.Candidates {
			if v.Behind[candidate] == v.Behind[v.Owner] {
				names = append(names, candidate)
			}
		}
	}
	return d.named(names)
}

// startedIn returns a copy of s in which each node in d has a running announcer, even if the
// node is off now.
func (d drainedNodes) startedIn(s plan.Snapshot) plan.Snapshot {
	s.Members = slices.DeleteFunc(slices.Clone(s.Members), func(m plan.Member) bool {
		_, isDrained := d[m.Name]
		return isDrained && m.Away
	})
	for name := range d {
		if !slices.ContainsFunc(s.Members, func(m plan.Member) bool { return m.Name == name }) {
			s.Members = append(s.Members, plan.Member{Name: name, Rules: election.Rules})
		}
	}
	slices.SortFunc(s.Members, func(a, b plan.Member) int { return strings.Compare(a.Name, b.Name) })
	return s
}

// advice names the nodes in d, and the commands that undrain the first of them. d must not be empty.
func (d drainedNodes) advice() string {
	names := slices.Sorted(maps.Keys(d))
	first := d[names[0]]
	var commands []string
	if first.Cordoned {
		commands = append(commands, shell.Command("kubectl uncordon %s", first.Name))
	}
	if first.Drain {
		commands = append(commands, shell.Command("kubectl baremetal undrain %s", first.Name))
	}
	verb := " are"
	if len(names) == 1 {
		verb = " is"
	}
	return output.ShortList(names) + verb + " drained: " + strings.Join(commands, " && ")
}
