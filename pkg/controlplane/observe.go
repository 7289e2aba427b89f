package controlplane

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/observe/links"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/l2"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/apiserver"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/check"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/local"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/owner"
)

// activeClientPeriod is how recently a client must have sent a packet to the VIP to disprove other
// hosts' reports that the VIP is unreachable.
const activeClientPeriod = 3 * time.Second

// passState contains the inputs of one reconcile pass, and the problems that the pass finds.
type passState struct {
	now       time.Time
	nodes     map[string]apiserver.Node
	links     []plan.Link // usable interfaces; Prefixes includes on-link routes
	numbered  []plan.Link // also virtual interfaces; Prefixes excludes on-link routes
	unprobed  bool        // the first API server probe has not finished
	listeners local.Listeners
	sessions  []bgp.Session
	answering []plan.Announcement
	withheld  []l2.Withheld

	want     []plan.Announcement // this host's layer 2 announcements if it is elected
	problems []string
}

func (f *passState) problem(format string, args ...any) {
	f.problems = append(f.problems, fmt.Sprintf(format, args...))
}

// answersOn returns the names of the interfaces on which this host currently responds to ARP or NDP
// for a.
func (f *passState) answersOn(a netip.Addr) (names []string) {
	for _, w := range f.answering {
		if w.Address == a {
			for _, link := range w.Links {
				names = append(names, link.Name)
			}
		}
	}
	return names
}

// conflictingMAC returns the MAC of another host that replied to the ARP or NDP probe for a, or ""
// if none did.
func (f *passState) conflictingMAC(a netip.Addr) string {
	for _, w := range f.withheld {
		if w.Address == a && w.MAC != "" {
			return w.MAC
		}
	}
	return ""
}

// observe collects the inputs for a reconcile pass. It also updates the view of the other hosts,
// and this host's own health, cordon state and reachability in l.self.
func (l *loop) observe() *passState {
	f := &passState{
		now: time.Now(), nodes: l.api.Nodes(), sessions: l.router.Sessions(),
		answering: l.speaker.Answering(), withheld: l.speaker.Withheld(),
	}
	l.view = l.gossip.update(f.now, f.nodes)
	l.observeLinks(f)
	l.observeServer(f)
	_, node := l.ownNode(f)
	l.self.Cordoned = node.Cordoned
	l.self.CheckedTerm = max(l.self.Term, l.view.Term())
	for _, e := range l.endpoints {
		e.source.update(f.now, l.currentSource(e.address))
		l.self.Check[e.family] = e.checker.ResultFor(l.subject(f, e))
		l.self.Reach[e.family] = l.reach(f, e)
	}
	return f
}

// subject identifies the host that currently has e's VIP, so that connection checks are attributed
// to that host. It returns the zero Subject, which suspends the checks, while this host still has
// the VIP configured although it no longer leads and uses no BGP. The host would otherwise connect
// to itself and conclude that its interface works.
func (l *loop) subject(f *passState, e *endpoint) check.Subject {
	if e.state == configured && len(l.peerings) == 0 && !l.view.Leads(l.self) {
		return check.Subject{}
	}
	return check.Subject{Term: l.self.CheckedTerm, MAC: f.conflictingMAC(e.address)}
}

func (l *loop) observeLinks(f *passState) {
	table, err := l.links.Table()
	if err != nil {
		f.problem("waiting for %v", err)
		return
	}
	for _, link := range table.Links {
		f.numbered = append(f.numbered, link.Link)
		if !link.Virtual || len(l.flags.Interfaces) > 0 {
			f.links = append(f.links, link.WithRoutes())
		}
	}
}

// observeServer updates this host's health from the latest API server probe and from the TCP ports
// that are listening.
func (l *loop) observeServer(f *passState) {
	level, why := l.api.Level()
	f.unprobed = errors.Is(why, apiserver.ErrNotProbed)
	if f.unprobed {
		return
	}
	if why != nil {
		f.problem("the API server is not ready: %v", why)
	}
	var err error
	if f.listeners, err = local.Listening(); err != nil {
		f.problem("%v", err)
	}
	own := l.api.Address()
	closed := func(port uint16) bool { return err == nil && !f.listeners.Accept(own.Addr(), port) }
	// A closed port reveals that the server has exited sooner than the next regular probe would.
	if level != owner.Down && closed(own.Port()) {
		l.api.Recheck()
	}
	if extra := l.flags.ExtraPort; extra != 0 && closed(extra) {
		f.problem("nothing listens on the extra port %d", extra)
		level = min(level, owner.Partial)
	}
	l.self.Health = l.history.Step(f.now, level)
	l.self.Ready = l.self.Health.Best >= owner.Partial
}

// ownNode returns this host's Node and its name, matching by name first and then by IP. It returns
// zero values if there is no match.
func (l *loop) ownNode(f *passState) (string, apiserver.Node) {
	if n, ok := f.nodes[l.self.Name]; ok {
		return l.self.Name, n
	}
	for name, n := range f.nodes {
		if slices.Contains(n.Addresses, l.api.Address().Addr()) {
			return name, n
		}
	}
	return "", apiserver.Node{}
}

// reach rates how well clients could reach e's VIP on this host, by layer 2 or BGP, whichever is
// better. It records problems and the layer 2 announcement in f.
func (l *loop) reach(f *passState, e *endpoint) (reach owner.Reach) {
	if l.layer2 != nil {
		reach = l.reachByLink(f, e)
	}
	switch {
	case len(l.peerings) == 0:
		return reach
	case !e.source.address.IsValid():
		if l.layer2 == nil {
			f.problem(noFamily, e.address)
		}
		return reach
	case slices.ContainsFunc(f.sessions, func(s bgp.Session) bool { return s.State == bgp.Established }):
		return owner.Direct
	}
	return max(reach, owner.Indirect)
}

const noFamily = "%s cannot be served here: give this machine an address and a route in that family"

// reachByLink rates how well clients could reach e's VIP on this host by layer 2. If there is a
// usable interface, it also appends the VIP's announcement to f.want.
func (l *loop) reachByLink(f *passState, e *endpoint) owner.Reach {
	links := plan.FixedLinks(f.links, e.address, *l.layer2)
	inSubnet := slices.ContainsFunc(links, func(link plan.Link) bool {
		return slices.ContainsFunc(link.Prefixes, func(p netip.Prefix) bool { return p.Contains(e.address) })
	})
	switch {
	case len(links) == 0 || !links[0].HasCarrier():
		f.problem("no interface for %s is up: check the cable and --interface", e.address)
		return owner.NoReach
	case !inSubnet && !e.source.address.IsValid():
		f.problem(noFamily, e.address)
		return owner.NoReach
	}
	f.want = append(f.want, plan.Announcement{
		Address: e.address, Links: links, Layer2: *l.layer2, Peers: l.gossip.macs(), Returns: l.gossip.disturbances(),
	})
	// If another host has direct reach, the VIP belongs to a subnet, unless that reach may come
	// from BGP. An interface named by --interface needs no IP in the subnet.
	direct := func(m owner.Machine) bool { return m.Reach[e.family] == owner.Direct }
	otherInSubnet := len(l.peerings) == 0 && len(l.flags.Interfaces) == 0 && slices.ContainsFunc(l.view.Others, direct)
	e.hadSubnet = e.hadSubnet || inSubnet || otherInSubnet
	if e.hadSubnet && !inSubnet {
		f.problem("no interface is in the subnet of %s, so it would be announced on %s", e.address, links[0].Name)
	}
	cutOff := e.cutoff.Step(f.now, l.self, l.view, func() bool { return local.HasClients(e.address, activeClientPeriod) })
	switch {
	case cutOff:
		f.problem("%s is cut off from the network of %s: check its switch port and VLAN, and that all hosts have the same --address", links[0].Name, e.address)
		return owner.NoReach
	case inSubnet && (links[0].Up || l.self.Term > 0): // an interface that just came back may flap
		return owner.Direct
	}
	return owner.Indirect
}

// sourceAddress caches the result of currentSource. Like an interface's addresses, it stays valid
// for links.Grace after its route or routing rule is removed.
type sourceAddress struct {
	address netip.Addr
	seen    time.Time
}

func (s *sourceAddress) update(now time.Time, current netip.Addr) {
	if current.IsValid() || now.Sub(s.seen) >= links.Grace {
		*s = sourceAddress{address: current, seen: now}
	}
}

// currentSource returns the source IP that this host would use to reach the neighbours of the VIP
// a. Without a route it falls back to the local API server's IP or, if that is in the other IP
// family, returns the zero Addr.
func (l *loop) currentSource(a netip.Addr) netip.Addr {
	if conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(a.Next(), l.flags.Port))); err == nil { // sends nothing
		defer func() { _ = conn.Close() }()
		if source := conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap(); source.IsGlobalUnicast() && source != a {
			return source
		}
	}
	if own := l.api.Address().Addr(); own.Is4() == a.Is4() {
		return own
	}
	return netip.Addr{}
}

// unnumbered reports whether an interface with a default route has no IP in a's family. In that
// case the kubelet looks for its node IP on lo, where it could pick the VIP.
func (f *passState) unnumbered(a netip.Addr) bool {
	return slices.ContainsFunc(f.numbered, func(link plan.Link) bool {
		return link.Default && !slices.ContainsFunc(link.Prefixes, func(p netip.Prefix) bool { return p.Addr().Is4() == a.Is4() })
	})
}
