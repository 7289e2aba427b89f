package simulator

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/status"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
	"github.com/ccm-baremetal/ccm-baremetal/test/simulator/checker"
)

// recorder injects faults into a cluster, and records what clients and operators observe, as input
// for package checker.
type recorder struct {
	*cluster
	run checker.Run

	routes [checker.MaxAddresses]checker.Route // with the changes since the last sample
}

// newRecorder starts recording a new cluster, and returns once its announcers have settled.
func newRecorder(c *cluster) *recorder {
	r := &recorder{cluster: c}
	r.run.Cluster = checker.Cluster{
		Announcers: r.where(func(n *node) bool { return n.role != bystander }),
		Workers:    r.where(func(n *node) bool { return n.role == worker }),
		Preferred:  r.where(func(n *node) bool { return n.preferred }),
		Bystanders: c.bystanders,
		BGP:        c.protocols != onlyLayer2, NoLayer2: c.protocols == onlyBGP,
		Lossy: c.losing > 0, Inspection: c.inspection, Detection: string(c.detection),
		Quorum: c.majority, Hash: c.hash, BareLinks: c.bareLinks, Gateway: c.gateway, OnlyUDP: c.onlyUDP,
		Settle: c.config.Membership.Settle, StandIn: c.config.Membership.StandIn,
	}
	r.run.SlowGossip = len(c.nodes) >= slowGossipNodes
	for _, n := range r.recorded() {
		r.run.Nodes = append(r.run.Nodes, n.name)
	}
	for _, a := range c.addresses {
		r.run.Addresses = append(r.run.Addresses, a.String())
	}
	c.change(func() { c.clients[0].moved, c.router.changed = r.moved, r.rerouted })
	r.watch(c.config.Membership.Settle + 3*time.Second)
	return r
}

// recorded returns the nodes that fit into a sample. Only bystanders may follow them.
func (r *recorder) recorded() []*node { return r.nodes[:min(len(r.nodes), checker.MaxNodes)] }

func (r *recorder) now() time.Duration { return time.Since(r.timeline.began) }

// play runs an episode.
func (r *recorder) play(e episode) {
	began, ends := r.now(), map[*span]func(){}
	for _, s := range e.steps() {
		r.watch(began + s.at - r.now())
		if s.begins {
			ends[s.span] = r.begin(s.span.fault)
		} else {
			ends[s.span]()
		}
	}
	r.watch(e.rest)
}

// begin injects and records a fault, and returns the function that ends it.
func (r *recorder) begin(f fault) (end func()) {
	i := len(r.run.Faults)
	r.change(func() {
		r.run.Faults = append(r.run.Faults, checker.Fault{Kind: f.kind, From: r.now(), Hits: r.where(func(n *node) bool { return slices.Contains(f.hits, n) })})
		r.timeline.notes(faultMark)("%s", f.name)
		f.begin()
	})
	return func() {
		r.change(func() {
			r.run.Faults[i].Until = r.now()
			r.timeline.notes(faultMark)("over: %s", f.name)
			f.end()
		})
	}
}

// finish ends the recording, without cutting an outage short.
func (r *recorder) finish() {
	r.watchUntilWell()
	r.change(func() { r.clients[0].moved = nil })
}

// watchUntilWell keeps recording until there has been no symptom for five seconds. It gives up after
// checker.LongestAllowance.
func (r *recorder) watchUntilWell() {
	for end := r.now() + checker.LongestAllowance; r.now() < end && !r.run.WellFor(5*time.Second); {
		r.watch(time.Second)
	}
}

// watch takes samples for the duration d. It may return up to replyTimeout late.
func (r *recorder) watch(d time.Duration) {
	const replyTimeout = 2 * time.Millisecond
	end := r.now() + d
	for due := time.Duration(len(r.run.Samples)) * checker.SampleInterval; due <= end; due += checker.SampleInterval {
		time.Sleep(due - r.now())
		r.mu.Lock()
		for _, c := range r.clients[:1+r.clients[1].side] {
			if r.protocols != onlyBGP {
				c.ask(r.network, r.addresses)
			}
		}
		r.mu.Unlock()
		time.Sleep(replyTimeout)
		r.mu.Lock()
		r.run.Samples = append(r.run.Samples, r.sample())
		r.mu.Unlock()
	}
	time.Sleep(end - r.now())
}

// verdict checks a finished run. Any finding other than a known fault fails the test.
func (r *recorder) verdict() checker.Verdict {
	r.t.Helper()
	v := r.check()
	r.fail(v.Unknown())
	return v
}

// check runs the checker on a finished run, and logs each known fault that occurred. It does not
// fail the test.
func (r *recorder) check() checker.Verdict {
	r.t.Helper()
	v := checker.Check(&r.run)
	logged := map[string]bool{}
	for _, f := range v.Findings {
		r.timeline.insert(entry{f.At, "CHECK", f.Text})
		if f.Known != "" && !logged[f.Known] {
			logged[f.Known] = true
			promises.Known(f.Known).Seen(r.t, errors.New(f.String()))
		}
	}
	return v
}

// fail fails the test if there are findings. It prints the timeline up to the first.
func (r *recorder) fail(findings []checker.Finding) {
	r.t.Helper()
	if len(findings) == 0 {
		return
	}
	for _, f := range findings {
		r.t.Error(f)
	}
	r.t.Logf("%+v\n%s", r.layout, r.timeline.upTo(findings[0].At, shownEntries))
	r.save()
}

// save writes the timeline into a file that outlasts the test.
func (r *recorder) save() {
	r.t.Helper()
	f, err := os.CreateTemp("", "ccm-simulator-"+strings.ReplaceAll(r.t.Name(), "/", "-")+"-*.txt")
	if err != nil {
		r.t.Errorf("save the timeline: %v", err)
		return
	}
	_, err = fmt.Fprintf(f, "%+v\n%s", r.layout, r.timeline.whole())
	r.must(errors.Join(err, f.Close()))
	r.t.Logf("the whole timeline is in %s", f.Name())
}

// The rest runs with the network's mutex held.

func (r *recorder) moved(address netip.Addr, from, to *machine) {
	r.timeline.notes("client")("%s moves from %v to %v", address, from, to)
	r.run.Moves = append(r.run.Moves, checker.Move{At: r.now(), Address: slices.Index(r.addresses, address), From: r.set(from), To: r.set(to)})
}

// rerouted records the changes of the router's next hops.
func (r *recorder) rerouted() {
	for i, address := range r.addresses {
		route, hops := &r.routes[i], r.router.nextHops(address)
		if changed := route.NextHops ^ r.set(hops...); changed != 0 {
			r.router.note("%s goes to %v", address, hops)
			route.NextHops ^= changed
			route.Changed |= changed
			route.Changes++
		}
	}
}

func (r *recorder) sample() checker.Sample {
	s := checker.Sample{
		Partitioned:  r.clients[1].side == 1,
		Far:          r.where(func(n *node) bool { return n.side == 1 }),
		OnLAN:        r.where(func(n *node) bool { return n.onLAN(n.side) }),
		FreshLink:    r.where(func(n *node) bool { return time.Since(n.service.back) < carrierDelay }),
		NoAddress:    r.where(func(n *node) bool { return n.management.awaitsAddress() || n.service.awaitsAddress() }),
		NoPodNetwork: r.where(func(n *node) bool { return !n.hasPodNetwork() }),
		Running:      r.where((*node).runs),
		API:          r.where(func(n *node) bool { return r.api.reaches(n.machine) }),
		Behind:       r.where(func(n *node) bool { return n.announcer != nil && n.announcer.behind() }),
		NotReady:     r.where(func(n *node) bool { return n.unreachable }),
		RouterOff:    r.router.off,
		Drained:      r.where(func(n *node) bool { return n.drained }),
		Leaving:      r.where(func(n *node) bool { return n.tainted || n.cordoned && r.drainOnCordon }),
	}
	for i, n := range r.recorded() {
		s.Gossip[i] = r.where(func(o *node) bool { return r.connects(n.machine, o.machine, gossipPackets) })
		s.MissedNode[i] = r.missed("nodes", n.version)
	}
	for i, service := range r.services {
		s.Addresses[i] = r.sampleAddress(service)
		if r.protocols != onlyLayer2 {
			s.Addresses[i].Route = r.sampleRoute(service, &r.routes[i])
		}
	}
	return s
}

// advertisingNodes finds the number of advertising nodes in an Announced condition.
var advertisingNodes = regexp.MustCompile(`(more than )?(\d+) nodes? advertises? `)

// sampleRoute completes route, and resets its record of changes.
func (r *recorder) sampleRoute(s *service, route *checker.Route) checker.Route {
	sample := *route
	*route = checker.Route{NextHops: route.NextHops}
	sample.Avoided = r.where(func(n *node) bool { return r.router.neighbours[n.machine].avoids(s.address) })
	sample.ReadyPods = r.where(s.readyOn)
	if match := advertisingNodes.FindStringSubmatch(r.condition(s, config.ConditionAnnounced).Message); match != nil {
		sample.Reported.MoreThan = match[1] != ""
		sample.Reported.Nodes, _ = strconv.Atoi(match[2]) // it consists of digits
	}
	return sample
}

func (r *recorder) sampleAddress(s *service) checker.Address {
	named := func(name string) checker.Set { return r.where(func(n *node) bool { return n.name == name }) }
	announced := r.condition(s, config.ConditionAnnounced)
	a := checker.Address{
		Local:      s.local,
		Forwarders: r.where(func(n *node) bool { return r.forwards(n.machine, s.address) }),
		Home:       named(config.ParseHomes(r.condition(s, config.ConditionPlaced).Message).Of(s.address)),
		MissedHome: r.missed("services", s.homeVersion), MissedEndpoints: r.missed("endpointslices", s.endpointsVersion),
		Announced: announced.Status == metav1.ConditionTrue,
		Named:     named(condition.OwnersIn(announced.Message)[s.address].Owner),
		Conflict:  announced.Reason == status.AddressConflict,
		Unheard:   announced.Reason == string(plan.Unheard),
	}
	for i, c := range r.clients {
		source := r.clients[c.side]
		a.Views[i] = checker.View{Answers: r.set(source.answers[s.address]...), Speakers: r.set(source.speakers[s.address]...), Cached: r.set(c.cache[s.address])}
	}
	return a
}

// missed returns the nodes whose announcers have not yet received the given version of a resource.
func (r *recorder) missed(resource string, version int) checker.Set {
	return r.where(func(n *node) bool { return n.announcer != nil && n.announcer.seen[resource] < version })
}

func (r *recorder) set(machines ...*machine) checker.Set {
	return r.where(func(n *node) bool { return slices.Contains(machines, n.machine) })
}

func (r *recorder) where(is func(*node) bool) (nodes checker.Set) {
	for i, n := range r.recorded() {
		if is(n) {
			nodes |= checker.Node(i)
		}
	}
	return nodes
}
