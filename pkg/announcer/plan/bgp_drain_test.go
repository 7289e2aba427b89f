package plan

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/txtar"
)

// describeRoutes lists the prefixes that each member advertises, unless its session is closing. An
// asterisk marks a route that is tagged for graceful shutdown.
func describeRoutes(s Snapshot) string {
	var out []string
	for _, m := range s.Members {
		for _, r := range lastingRoutes(s, m) {
			text := m.Name + ":" + strings.TrimPrefix(r.Prefix.String(), "198.51.100")
			if r.Same(r.Avoided()) {
				text += "*"
			}
			out = append(out, text)
		}
	}
	return strings.Join(out, " ")
}

// lastingRoutes returns the routes of member m for its first peer, or nil if that session is closing.
func lastingRoutes(s Snapshot, m Member) []Route {
	s.Node, s.Self = m.Name, m.Standing
	if p := Peerings(s)[0]; p.Leaving == "" {
		return p.Routes
	}
	return nil
}

func TestDrainKeepsTheOnlyRouteOfALocalService(t *testing.T) {
	const (
		drained   = "drain: true, announcer: draining"
		aggregate = "{bgp: {aggregationLength: 25}}"

		solo   = "a/solo: {addresses: [198.51.100.1], local: true, ready: [n1]},"
		both   = "a/both: {addresses: [198.51.100.1], local: true, ready: [n1, n2]},"
		web    = "a/web: {addresses: [198.51.100.2], ready: [n1]},"
		second = "a/second: {addresses: [198.51.100.3], local: true, ready: [n2]},"
		sharer = "a/sharer: {addresses: [198.51.100.1], ready: [n1]},"
		far    = "a/far: {addresses: [198.51.100.200], ready: [n1]},"
	)
	for name, c := range map[string]struct{ n1, n2, services, advertisements, want string }{
		"other routes are withdrawn":  {services: solo + web, want: "n1:.1/32 n2:.2/32"},
		"before the gossip":           {n1: "drain: true", services: solo + web, want: "n1:.1/32 n2:.2/32"},
		"before the watch event":      {n1: "announcer: draining", services: solo + web, want: "n1:.1/32 n2:.2/32"},
		"also cordoned":               {n1: drained + ", cordoned: true", services: solo + web, want: "n1:.1/32 n2:.2/32"},
		"only cordoned":               {n1: "cordoned: true", services: solo + web, want: "n1:.1/32 n1:.2/32* n2:.2/32"},
		"out of service":              {n1: drained + ", taints: [node.kubernetes.io/out-of-service]", services: solo},
		"the announcer stops":         {n1: "drain: true, announcer: stopping", services: solo},
		"the next announcer starts":   {n1: "drain: true, announcer: passive", services: solo + web, want: "n1:.1/32 n2:.2/32"},
		"the next announcer settles":  {n1: drained + ", standing: settling", services: solo + web, want: "n1:.1/32 n2:.2/32"},
		"in a minority":               {n2: "announcer: none, ready: true", services: solo + web, want: "n1:.1/32"},
		"the pod terminates":          {services: "a/a: {addresses: [198.51.100.1], local: true, terminating: [n1]}", want: "n1:.1/32"},
		"the next pod is ready":       {services: "a/a: {addresses: [198.51.100.1], local: true, terminating: [n1], ready: [n2]}", want: "n2:.1/32"},
		"the pod is gone":             {services: "a/a: {addresses: [198.51.100.1], local: true}"},
		"another node has a pod":      {services: both, want: "n2:.1/32"},
		"the other node is cordoned":  {n2: "cordoned: true", services: both, want: "n2:.1/32"},
		"the other node is drained":   {n2: drained, services: both + web, want: "n1:.1/32 n2:.1/32"},
		"the other node is unfit":     {n2: "standing: DataPathDown", services: both + web, want: "n1:.1/32 n2:.2/32"},
		"the other has no session":    {n2: "standing: noSession", services: both + web, want: "n1:.1/32 n2:.1/32 n2:.2/32"},
		"drained without a session":   {n1: drained + ", standing: noSession", n2: "standing: DataPathDown", services: both, want: "n1:.1/32 n2:.1/32"},
		"a cordon ignores sessions":   {n1: "cordoned: true", n2: "standing: noSession", services: both, want: "n2:.1/32"},
		"the drained node is unfit":   {n1: drained + ", standing: NodeNotReady", services: solo, want: "n1:.1/32"},
		"both are unfit":              {n1: drained + ", standing: NodeNotReady", n2: "standing: DataPathDown", services: both, want: "n2:.1/32"},
		"a sharer can move":           {services: solo + sharer, want: "n2:.1/32"},
		"a sharer cannot move":        {n2: drained, services: solo + sharer, want: "n1:.1/32"},
		"the only aggregate":          {advertisements: aggregate, services: solo + far, want: "n1:.0/25 n1:.1/32 n2:.128/25"},
		"another node's aggregate":    {advertisements: aggregate, services: solo + web, want: "n1:.1/32 n2:.0/25"},
		"aggregate without a session": {advertisements: aggregate, n2: "standing: noSession", services: solo + web, want: "n1:.0/25 n1:.1/32 n2:.0/25"},
		"aggregate of drained nodes":  {advertisements: aggregate, n2: drained, services: solo + second, want: "n1:.0/25 n1:.1/32 n2:.0/25 n2:.3/32"},

		"the other is unreachable":     {n2: "announcer: none", services: both + web},
		"the other stops":              {n2: "announcer: stopping", services: both + web},
		"the other is away":            {n2: "announcer: away", services: both, want: "n2:.1/32"},
		"the other starts":             {n2: "announcer: passive", services: both, want: "n2:.1/32"},
		"unreachable and cordoned":     {n2: "announcer: none, cordoned: true", services: both},
		"unreachable and drained":      {n2: "announcer: none, drain: true", services: both, want: "n1:.1/32"},
		"unreachable without a pod":    {n2: "announcer: none", services: solo + second, want: "n1:.1/32"},
		"unreachable, pods terminate":  {n2: "announcer: none", services: "a/a: {addresses: [198.51.100.1], local: true, terminating: [n1, n2]}", want: "n1:.1/32"},
		"unreachable and excluded":     {n2: "announcer: none, labels: {node.kubernetes.io/exclude-from-external-load-balancers: ''}", services: both, want: "n1:.1/32"},
		"unreachable, out of service":  {n2: "announcer: none, taints: [node.kubernetes.io/out-of-service]", services: both, want: "n1:.1/32"},
		"unreachable with Windows":     {n2: "announcer: none, labels: {kubernetes.io/os: windows}", services: both, want: "n1:.1/32"},
		"unreachable without a peer":   {n2: "announcer: none, labels: {peer: none}", services: both, want: "n1:.1/32"},
		"unreachable and not selected": {advertisements: "{nodeSelector: '!far', bgp: {}}", n2: "announcer: none, labels: {far: ''}", services: both, want: "n1:.1/32"},
		"unreachable, other Services":  {advertisements: "{name: a, nodeSelector: '!far', bgp: {}}, {name: b, serviceSelector: far, bgp: {}}", n2: "announcer: none, labels: {far: ''}", services: both, want: "n1:.1/32"},
		"unreachable with a sharer":    {n2: "announcer: none, ready: true", services: solo + sharer},
		"dead with a sharer":           {n2: "announcer: none, ready: false", services: solo + sharer, want: "n1:.1/32"},
		"unreachable with aggregate":   {advertisements: aggregate, n2: "announcer: none, ready: true", services: solo + web, want: "n1:.1/32"},
		"dead with aggregate":          {advertisements: aggregate, n2: "announcer: none, ready: false", services: solo + web, want: "n1:.0/25 n1:.1/32"},
		"only one node aggregates": {
			advertisements: "{name: all, bgp: {}}, {name: edge, nodeSelector: rack=a, bgp: {aggregationLength: 25}}",
			n1:             drained + ", labels: {rack: a}", services: solo + web, want: "n1:.0/25 n1:.1/32 n2:.2/32",
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := parseScenario(t, txtar.Parse(fmt.Appendf(nil, `-- config.yaml --
pools: [{addresses: [198.51.100.0/24]}]
drainOnCordon: true
bgp: {localASN: 64500, peers: [{name: r1, address: 203.0.113.1, asn: 64501, nodeSelector: peer!=none}]}
advertisements: [%s]
-- cluster.yaml --
nodes: {n1: {%s}, n2: {%s}}
services: {%s}
`, cmp.Or(c.advertisements, "{bgp: {}}"), cmp.Or(c.n1, drained), c.n2, c.services)))
			if got := describeRoutes(s); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

// Whichever nodes are drained or unfit, the IP of a Local Service has a route, and the verdicts count
// the routes correctly. If a drained node has a pod and a session, a route reaches the router. With
// WithoutKeptRoutes, drained nodes count as absent, and no further IP is reachable.
func TestRandomDrainsLeaveEachLocalIPARoute(t *testing.T) {
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 13))
		s := randomDrains(t, r)
		verdicts := Decide(s)
		for _, v := range verdicts {
			hasLocal := slices.ContainsFunc(s.Services, func(svc Service) bool { return svc.Local && svc.Addresses[0] == v.Address })
			if hasLocal && v.Routed == nil {
				t.Fatalf("seed %d: %s has no route", seed, v.Address)
			}
			if v.LacksSessions() && drainedNodeCouldAdvertise(s, v.Address) {
				t.Fatalf("seed %d: %s is left to nodes without a session", seed, v.Address)
			}
		}
		if sent, counted := countRoutes(s); !maps.Equal(counted, sent) {
			t.Fatalf("seed %d: counted %v, but sent %v", seed, counted, sent)
		}

		s.WithoutKeptRoutes = true
		for i, lasting := range Decide(s) {
			if verdicts[i].LacksSessions() && lasting.Routed != nil && !lasting.LacksSessions() {
				t.Fatalf("seed %d: %s is reachable only without kept routes", seed, lasting.Address)
			}
		}
		got := Routed(s)
		for i := range s.Members {
			s.Members[i].Passive = s.Nodes[i].Drain
		}
		if want := Routed(s); !reflect.DeepEqual(got, want) {
			t.Fatalf("seed %d, without kept routes: got %v, want %v", seed, got, want)
		}
	}
}

// When the announcers of undrained nodes disappear, no drained node gains a route, and the verdicts
// still count the routes correctly.
func TestMissingAnnouncersGiveDrainedNodesNoRoute(t *testing.T) {
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 14))
		s := randomDrains(t, r)
		for i := range s.Members {
			s.Nodes[i].Ready = true
		}
		before := Routed(s)
		for _, n := range s.Nodes {
			if !n.Drain && r.IntN(2) == 0 {
				s = Lose(s, n.Name)
			}
		}
		for address, nodes := range Routed(s) {
			for _, node := range nodes {
				s.Node = node
				if s.Own().Drain && !slices.Contains(before[address], node) {
					t.Fatalf("seed %d: the drained node %s gains a route to %s", seed, node, address)
				}
			}
		}
		if sent, counted := countRoutes(s); !maps.Equal(counted, sent) {
			t.Fatalf("seed %d: counted %v, but sent %v", seed, counted, sent)
		}
	}
}

// randomDrains returns a cluster of four nodes that are drained, unfit or without a session at random.
// Some of its Services share an address.
func randomDrains(t *testing.T, r *rand.Rand) Snapshot {
	s := routedCluster(t, 8, 4, false)
	for i := range s.Services {
		svc := &s.Services[i]
		svc.Local = r.IntN(3) > 0
		svc.Endpoints.Ready = sortedUnique([]string{nodeName(r.IntN(4)), nodeName(r.IntN(4)), nodeName(r.IntN(4))}[r.IntN(2):])
		svc.Addresses = s.Services[max(0, i-r.IntN(2))].Addresses
	}
	for i := range s.Members {
		s.Nodes[i].Drain = r.IntN(2) == 0
		s.Members[i].Unfit = [...]Reason{"", "", NodeNotReady, DataPathDown}[r.IntN(4)]
		s.Members[i].NoSession = r.IntN(3) == 0
	}
	return s
}

// countRoutes returns, by Service, how many members advertise it and how many the verdicts count.
func countRoutes(s Snapshot) (sent, counted map[string]int) {
	sent, counted = map[string]int{}, map[string]int{}
	for _, m := range s.Members {
		for _, route := range lastingRoutes(s, m) {
			for _, service := range route.Services {
				sent[service]++
			}
		}
	}
	for _, v := range Decide(s) {
		maps.Copy(counted, v.Routed)
	}
	return sent, counted
}

// drainedNodeCouldAdvertise reports whether a drained node with a session has a pod of a Local Service
// on address. s.Nodes and s.Members must be parallel.
func drainedNodeCouldAdvertise(s Snapshot, address netip.Addr) bool {
	for i, m := range s.Members {
		hasPod := func(svc Service) bool {
			return svc.Local && svc.Addresses[0] == address && slices.Contains(svc.Endpoints.Ready, m.Name)
		}
		if s.Nodes[i].Drain && !m.NoSession && slices.ContainsFunc(s.Services, hasPod) {
			return true
		}
	}
	return false
}
