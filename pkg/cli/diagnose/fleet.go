package diagnose

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/printable"
)

// NodesCheck is the name of the check that says which nodes are in trouble.
const NodesCheck = "nodes"

// Fleet is what an announcer says of all nodes. It knows within a second what
// Kubernetes learns in a minute.
type Fleet struct {
	Troubles []string // a sentence for each
	Dark     bool     // one of them has left an address unannounced
	Gone     []string // the nodes whose announcer is missing
	Silent   []string // those of them whose machine is silent too
	Live     []string // the nodes whose announcer is there

	Apart   []string          // the nodes whose announcer runs, and is not heard
	Remedy  string            // for that
	Waiting map[string]string // why announcers cannot begin, by node

	View View // of the announcer that was asked

	Load   map[string]int // layer 2 addresses by node, for those that a rebalance concerns
	Uneven int            // how many addresses it would move
}

// Versions has the nodes of each program by the tag of its image there.
type Versions struct {
	Controllers, Announcers map[string][]string
	Plugin                  string
}

// nodes returns no check if all nodes are well.
func nodes(f Facts) []Check {
	fleet := f.Fleet.Value
	c := Check{NodesCheck, Warn, strings.Join(fleet.Troubles, "\n"), "kubectl baremetal history --since 1h shows what happened"}
	switch {
	case f.Fleet.Why != "":
		return []Check{unknown(NodesCheck, "no announcer could be asked: "+f.Fleet.Why, "")}
	case len(fleet.Troubles) == 0:
		return nil
	case fleet.Remedy != "":
		c.Do = fleet.Remedy
	case fleet.refusesKeys():
		c.Verdict, c.Do = Fail, "that announcer is of an older release than the configuration: remove the key from the ConfigMap ccm-baremetal while a newer controller still runs, "+
			"or else also from ccm-baremetal-accepted; or upgrade again"
	case len(fleet.Silent) > 0:
		c.Do = "check power and cables of " + printable.Few(fleet.Silent) + "; " + c.Do
	}
	if fleet.Dark {
		c.Verdict = Fail
	}
	return []Check{c}
}

// refusesKeys tells whether an announcer cannot begin because of a key that it does not know.
// That stalls a rollback.
func (f Fleet) refusesKeys() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(f.Waiting)), func(why string) bool { return strings.Contains(why, "unknown key") })
}

// explains tells whether the check of the nodes says why one does not take part.
func (f Fleet) explains(node string) bool {
	return slices.Contains(f.Gone, node) || slices.Contains(f.Apart, node) || f.Waiting[node] != ""
}

// upkeep returns what maintenance may have left unfinished.
func upkeep(f Facts) []Check { return slices.Concat(versions(f), drained(f), spread(f)) }

// versions shows what runs, and warns of a mix.
func versions(f Facts) []Check {
	v, builds := f.Versions, map[string][]string{}
	for _, view := range f.Views {
		if view.Why == "" {
			build := cmp.Or(view.Version, "older than v0.2.0")
			builds[build] = append(builds[build], view.Node)
		}
	}
	tags := v.Announcers
	if len(builds) > 1 || len(v.Announcers) == 0 {
		v.Announcers = builds // one tag may stand for several builds
	}
	if v.Plugin == "" {
		return nil
	}
	seen := slices.Concat(running("controller", v.Controllers), running("announcers", v.Announcers), []string{"plugin " + v.Plugin})
	c := Check{"versions", OK, printable.ShortCommits(strings.Join(seen, "; ")), ""}
	mixed := len(v.Announcers) > 1 || len(v.Controllers) > 1
	for tag := range v.Controllers {
		mixed = mixed || len(tags) > 0 && tags[tag] == nil && !strings.HasPrefix(tag, "@")
	}
	if mixed && !f.Fleet.Value.refusesKeys() {
		c.Verdict, c.Do = Warn, "that is normal during a rollout: kubectl -n "+f.Namespace+" rollout status daemonset/announcer"
	}
	return []Check{c}
}

// running names the versions of a program, with their nodes if there are several.
func running(program string, nodes map[string][]string) []string {
	var words []string
	for _, version := range slices.Sorted(maps.Keys(nodes)) {
		if len(nodes) > 1 {
			version += " on " + printable.Few(nodes[version])
		}
		words = append(words, version)
	}
	if len(words) == 0 {
		return nil
	}
	return []string{program + " " + strings.Join(words, ", ")}
}

func drained(f Facts) []Check {
	var names []string
	for _, n := range f.Nodes.Value {
		if n.Drained {
			names = append(names, n.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []Check{{"drained", Warn, printable.Few(names) + ": drained, so other nodes get the addresses", "when the work is done: kubectl baremetal undrain " + names[0]}}
}

func spread(f Facts) []Check {
	fleet := f.Fleet.Value
	if fleet.Uneven == 0 || drained(f) != nil { // a rebalance comes after the last undrain
		return nil
	}
	nodes := slices.Sorted(maps.Keys(fleet.Load))
	byLoad := func(a, b string) int { return fleet.Load[a] - fleet.Load[b] }
	most, least := slices.MaxFunc(nodes, byLoad), slices.MinFunc(nodes, byLoad)
	price := "; each move resets connections"
	views := f.Views
	if len(views) == 0 {
		views = []View{fleet.View}
	}
	if !slices.ContainsFunc(views, func(v View) bool { return !v.Datapath.On }) {
		price = ""
	}
	return []Check{{
		"spread", Warn, fmt.Sprintf("uneven: %s has %s, %s has %d", most, printable.Addresses(fleet.Load[most]), least, fleet.Load[least]),
		"kubectl baremetal rebalance moves " + printable.Addresses(fleet.Uneven) + price,
	}}
}

// affinity warns of what no node can keep: kube-proxy remembers clients per node, and
// routers choose the node.
func affinity(f Facts) []Check {
	if len(f.Sticky) == 0 {
		return nil
	}
	return []Check{{
		"session-affinity", Warn, "sessionAffinity: ClientIP does not hold by BGP if a router hashes on ports: " + printable.Few(f.Sticky),
		"let the routers hash on addresses only, or announce these Services by layer 2",
	}}
}
