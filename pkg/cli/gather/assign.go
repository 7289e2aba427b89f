package gather

import (
	"net/netip"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/healthcheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/reports"
)

// This file decides which node sends which probes. An entry is a node through which requests for an
// IP enter the cluster.

const (
	// minEntries is the number of nodes through which an IP is probed, if it has enough candidates.
	// With three, the node whose result differs is at fault.
	minEntries = 3

	// sourcesPerEntry is the number of nodes that probe an IP through each entry. With two, a fault
	// of a probing node can be distinguished from a fault of the entry.
	sourcesPerEntry = 2
)

// probeSet is the set of probes that one node is to send for one IP, and their result.
type probeSet struct {
	debugapi.Question
	probe  *model.Probe
	result model.Known[debugapi.Check]
}

// assignment distributes the probes of one Read over the nodes.
type assignment struct {
	reports   reports.Set
	reachable []string                       // the nodes whose announcer can be queried, sorted
	services  map[netip.Addr][]*plan.Service // by IP
	byNode    map[string][]*probeSet
}

// assign chooses, for each element of probes, the node that acts as the client and the nodes to
// probe through, and stores them in the element. It returns the probes that each node must send.
// advertising maps each IP to the nodes that advertise it by a working BGP session.
func assign(set reports.Set, advertising map[netip.Addr][]string, probes []model.Probe) map[string][]*probeSet {
	a := assignment{reports: set, reachable: reachableNodes(set), services: servicesByAddress(set.Snapshot), byNode: map[string][]*probeSet{}}
	for i := range probes {
		p := &probes[i]
		v := &p.Verdict
		if !isAnnounced(*v) || set.OwnerUncertain(v.Address, v.Owner) {
			continue
		}
		p.Compared = map[string]debugapi.Check{}
		p.ClientNode = healthcheck.ProbeSource(set.Snapshot, v)
		if p.ClientNode != "" {
			a.probeSetFor(p.ClientNode, p).AsClient = true
		}
		p.Entries = a.entries(v, advertising[v.Address])
		a.assignEntryProbes(p)
		a.assignPodProbes(p)
	}
	return a.byNode
}

func servicesByAddress(s plan.Snapshot) map[netip.Addr][]*plan.Service {
	services := map[netip.Addr][]*plan.Service{}
	for i := range s.Services {
		svc := &s.Services[i]
		for _, address := range svc.Addresses {
			services[address] = append(services[address], svc)
		}
	}
	return services
}

// reachableNodes returns the sorted names of the Ready nodes whose announcer runs and has not
// failed a request. Querying any other node would probably end in a timeout.
func reachableNodes(set reports.Set) (nodes []string) {
	ready := map[string]bool{}
	for _, n := range set.Snapshot.Nodes {
		ready[n.Name] = n.Ready
	}
	for _, m := range set.Snapshot.Members {
		runs := !m.Away && !m.Passive && !m.Stopped
		if runs && ready[m.Name] && set.Unread[m.Name] == "" {
			nodes = append(nodes, m.Name)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// missingAnnouncers returns the sorted names of the nodes that have or should have an announcer, but
// are not among reachableNodes.
func missingAnnouncers(set reports.Set) []string {
	nodes := set.Suspects()
	for _, m := range set.Snapshot.Members {
		nodes = append(nodes, m.Name)
	}
	slices.Sort(nodes)
	reachable := debugapi.NodeSet{Names: reachableNodes(set)}
	return slices.DeleteFunc(slices.Compact(nodes), reachable.Has)
}

func (a assignment) canQuery(node string) bool {
	_, found := slices.BinarySearch(a.reachable, node)
	return found
}

// probeSetFor returns the probes assigned to node for the IP of p, and adds an empty set if there is
// none. IPs are assigned one at a time, so only the node's last element can match.
func (a assignment) probeSetFor(node string, p *model.Probe) *probeSet {
	questions := a.byNode[node]
	if len(questions) > 0 && questions[len(questions)-1].probe == p {
		return questions[len(questions)-1]
	}
	q := &probeSet{Question: debugapi.Question{Address: p.Verdict.Address}, probe: p}
	a.byNode[node] = append(questions, q)
	return q
}

// entries chooses the nodes through which the IP of v is probed: its layer 2 owner, some of the
// nodes advertising it by BGP, and then healthy failover candidates.
func (a assignment) entries(v *plan.Verdict, advertising []string) (entries []model.Entry) {
	add := func(e model.Entry, limit int) {
		known := slices.ContainsFunc(entries, func(other model.Entry) bool { return other.Node == e.Node })
		if !known && len(entries) < limit {
			entries = append(entries, e)
		}
	}
	if v.Owner != "" {
		entries = append(entries, model.Entry{Node: v.Owner})
	}
	advertising = slices.DeleteFunc(slices.Clone(advertising), func(node string) bool { return !a.canQuery(node) })
	for _, node := range someOf(advertising, debugapi.MaxThrough, v.Address) {
		add(model.Entry{Node: node}, debugapi.MaxThrough)
	}
	for _, node := range v.Candidates {
		if v.Owner != "" && v.Behind[node] == "" && a.canQuery(node) {
			add(model.Entry{Node: node, Standby: true}, minEntries)
		}
	}
	return entries
}

// someOf picks at most limit of the sorted nodes. The choice depends on address, so that a sample
// of IPs covers a large cluster.
func someOf(nodes []string, limit int, address netip.Addr) []string {
	if len(nodes) <= limit {
		return nodes
	}
	first := int(address.As16()[15]) * limit % len(nodes)
	some := slices.Concat(nodes[first:], nodes[:first])[:limit]
	slices.Sort(some)
	return some
}

// assignEntryProbes assigns nodes to probe the IP through each of p.Entries. It prefers the other
// entries as sources: if one node gets different results through different entries, it is not at
// fault itself.
func (a assignment) assignEntryProbes(p *model.Probe) {
	var nodes []string
	for _, e := range p.Entries {
		nodes = append(nodes, e.Node)
	}
	for i, entry := range nodes {
		var sources []string
		if entry == p.Verdict.Owner && p.ClientNode != "" {
			sources = append(sources, p.ClientNode) // its client probe already goes through the owner
		}
		for _, node := range slices.Concat(nodes[i+1:], nodes[:i], a.reachable) {
			if len(sources) == sourcesPerEntry {
				break
			}
			if !a.canQuery(node) || slices.Contains(sources, node) {
				continue
			}
			if _, found := healthcheck.PathThrough(a.reports.Snapshot, &p.Verdict, node, entry); found {
				sources = append(sources, node)
				q := a.probeSetFor(node, p)
				q.Through = append(q.Through, entry)
			}
		}
	}
}

// assignPodProbes assigns the direct probes of pods: each of p.Entries probes the pods to which it
// forwards, and each pod is also probed from its own node.
func (a assignment) assignPodProbes(p *model.Probe) {
	var shared []string // the nodes with a pod to which every entry sends requests
	for _, svc := range a.services[p.Verdict.Address] {
		if !svc.Local {
			shared = append(shared, svc.Endpoints.Ready...)
		}
	}
	slices.Sort(shared)
	shared = someOf(slices.Compact(shared), debugapi.MaxPodNodes-1, p.Verdict.Address)
	add := func(source, node string) {
		if q := a.probeSetFor(source, p); !slices.Contains(q.PodsOn, node) {
			q.PodsOn = append(q.PodsOn, node)
		}
	}
	for _, e := range p.Entries {
		if a.canQuery(e.Node) {
			for _, node := range append([]string{e.Node}, shared...) {
				add(e.Node, node)
			}
		}
	}
	for _, node := range shared {
		// Each further node costs a port-forward.
		affordable := a.byNode[node] != nil || len(a.byNode) < cluster.MaxConcurrentRequests
		if a.canQuery(node) && affordable {
			add(node, node)
		}
	}
}
