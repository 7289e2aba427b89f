package simulator

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"time"

	wire "github.com/osrg/gobgp/v4/pkg/packet/bgp"

	"github.com/ccm-baremetal/ccm-baremetal/test/simulator/checker"
)

// This file models a BGP router like FRR with the manual's configuration. It is on the clients' LAN,
// and on side 0 of a partition. The firewalls between nodes do not affect it. All functions run with
// the network's mutex held.

const (
	routerASN      = 64501
	routerHoldTime = 180 * time.Second
)

// router has ECMP, the hold timer and the graceful shutdown community (RFC 8326), and is a helper for
// graceful restarts (RFC 4724). It opens no connections.
type router struct {
	net  *network
	note func(format string, args ...any)
	must func(error)

	off        bool
	neighbours map[*machine]*neighbour
	changed    func() // called when routes may have changed
}

// neighbour is the router's state for one node.
type neighbour struct {
	*router
	machine *machine
	session *session // nil: none
	routes  map[netip.Prefix]route

	// sessions counts the sessions that were established. A restart timer expires only if the count
	// has not changed.
	sessions int
}

type route struct {
	avoided bool // it has the graceful shutdown community
	stale   bool // it is retained from an earlier session
}

// session is one connection of a neighbour.
type session struct {
	*neighbour
	conn          *tcpEnd
	established   bool
	hold, restart time.Duration // from the node's OPEN
	lastMessage   time.Time
}

func newRouter(n *network, note func(string, ...any), must func(error)) *router {
	return &router{net: n, note: note, must: must, neighbours: map[*machine]*neighbour{}, changed: func() {}}
}

// reaches reports whether packets pass between the router and m.
func (r *router) reaches(m *machine) bool { return !r.off && m.routesOnLAN(0) }

// nextHops returns the nodes with the best routes to address, in the order of the machines. The longest
// prefix wins, and then a route without the graceful shutdown community.
func (r *router) nextHops(address netip.Addr) (hops []*machine) {
	best := 0
	for _, m := range r.net.machines {
		switch rank := r.neighbours[m].rank(address); {
		case rank > best:
			best, hops = rank, []*machine{m}
		case rank == best && rank > 0:
			hops = append(hops, m)
		}
	}
	return hops
}

// rank returns a number that is higher the better the neighbour's route to address is, and 0 if there
// is no route. n may be nil.
func (n *neighbour) rank(address netip.Addr) int {
	prefix := n.longestMatch(address)
	switch {
	case !prefix.IsValid():
		return 0
	case n.avoids(address):
		return 2*prefix.Bits() + 1
	}
	return 2*prefix.Bits() + 2
}

// avoids reports whether the neighbour's route to address has the graceful shutdown community. n may be
// nil.
func (n *neighbour) avoids(address netip.Addr) bool {
	return n != nil && n.routes[n.longestMatch(address)].avoided
}

// longestMatch returns the neighbour's longest prefix that contains address, or the zero Prefix. n may
// be nil.
func (n *neighbour) longestMatch(address netip.Addr) (longest netip.Prefix) {
	if n == nil {
		return longest
	}
	for prefix := range n.routes {
		if prefix.Contains(address) && prefix.Bits() > longest.Bits() {
			longest = prefix
		}
	}
	return longest
}

// routerRestart turns the router off without warning. It returns without sessions and routes.
func routerRestart(c *cluster, _ *rand.Rand) fault {
	r := c.router
	begin, end := toggle(&r.off, func() {
		for _, n := range r.neighbours {
			if n.session != nil {
				n.session.conn.abort(net.ErrClosed)
				n.session = nil
			}
		}
		clear(r.neighbours)
		r.changed()
	})
	return fault{name: "the router restarts", kind: checker.RouterRestart, hits: c.nodes, begin: begin, end: end}
}

// accept begins a session with m. A second connection means that the node has restarted (RFC 4724,
// section 4.2).
func (r *router) accept(m *machine, conn *tcpEnd) {
	if r.neighbours[m] == nil {
		r.neighbours[m] = &neighbour{router: r, machine: m, routes: map[netip.Prefix]route{}}
	}
	n := r.neighbours[m]
	if n.session != nil {
		n.session.lose("it connects again")
	}
	s := &session{neighbour: n, conn: conn}
	n.session = s
	conn.notify = func() { s.later(time.Until(r.net.arrival()), s.receive) }
}

// later calls do after d, unless the session has ended by then.
func (s *session) later(d time.Duration, do func()) {
	s.net.after(d, func() {
		if s.session == s {
			do()
		}
	})
}

// receive handles the messages that have arrived, and then the end of the connection. The model never
// splits a message.
func (s *session) receive() {
	for s.session == s {
		unread := s.conn.unread.Bytes()
		if len(unread) < wire.BGP_HEADER_LENGTH {
			break
		}
		m, err := wire.ParseBGPMessage(s.conn.unread.Next(int(binary.BigEndian.Uint16(unread[16:]))))
		if err != nil {
			s.must(fmt.Errorf("parse a message of %s: %w", s.machine, err))
			return
		}
		s.handle(m)
	}
	if s.session == s && s.conn.ended() {
		s.lose("the connection has ended")
	}
}

func (s *session) handle(m *wire.BGPMessage) {
	s.lastMessage = time.Now()
	switch body := m.Body.(type) {
	case *wire.BGPOpen:
		s.open(body)
	case *wire.BGPKeepAlive:
		if !s.established {
			s.established = true
			s.sessions++
			s.note("%s is established, with a restart time of %s", s.machine, s.restart)
		}
	case *wire.BGPUpdate:
		s.update(body)
	case *wire.BGPNotification:
		s.drop("it sends a NOTIFICATION")
	}
}

// open responds to the node's OPEN, and starts the timers.
func (s *session) open(theirs *wire.BGPOpen) {
	s.hold = min(routerHoldTime, time.Duration(theirs.HoldTime)*time.Second)
	for _, parameter := range theirs.OptParams {
		for _, capability := range parameter.(*wire.OptionParameterCapability).Capability {
			if restart, ok := capability.(*wire.CapGracefulRestart); ok && keepsForwarding(restart) {
				s.restart = time.Duration(restart.Time) * time.Second
			}
		}
	}
	capabilities := wire.NewOptionParameterCapability([]wire.ParameterCapabilityInterface{
		wire.NewCapMultiProtocol(wire.RF_IPv4_UC), wire.NewCapMultiProtocol(wire.RF_IPv6_UC),
		wire.NewCapFourOctetASNumber(routerASN), wire.NewCapGracefulRestart(false, false, 120, nil),
	})
	ours, err := wire.NewBGPOpenMessage(routerASN, uint16(routerHoldTime.Seconds()), gatewayAddress, []wire.OptionParameterInterface{capabilities})
	s.must(err)
	s.send(ours)
	s.keepAlive()
	s.checkHoldTimer()
}

// keepsForwarding reports whether a capability asks the router to retain routes, with the Forwarding
// State bit. A simulated session has only one family.
func keepsForwarding(c *wire.CapGracefulRestart) bool {
	const forwardingState = 0x80
	return len(c.Tuples) == 1 && c.Tuples[0].Flags&forwardingState != 0
}

func (s *session) send(m *wire.BGPMessage) {
	b, err := m.Serialize()
	s.must(err)
	s.conn.send(b)
}

func (s *session) keepAlive() {
	s.send(wire.NewBGPKeepAliveMessage())
	s.later(s.hold/3, s.keepAlive)
}

func (s *session) checkHoldTimer() {
	if left := s.hold - time.Since(s.lastMessage); left > 0 {
		s.later(left, s.checkHoldTimer)
		return
	}
	s.send(wire.NewBGPNotificationMessage(wire.BGP_ERROR_HOLD_TIMER_EXPIRED, 0, nil))
	s.drop("the hold timer has expired")
}

func (s *session) update(u *wire.BGPUpdate) {
	if endOfRIB, _ := u.IsEndOfRib(); endOfRIB { // a simulated session has only one family
		s.deleteStale()
		return
	}
	var r route
	withdrawn, advertised := u.WithdrawnRoutes, u.NLRI
	for _, attribute := range u.PathAttributes {
		switch a := attribute.(type) {
		case *wire.PathAttributeCommunities:
			r.avoided = slices.Contains(a.Value, uint32(wire.COMMUNITY_PLANNED_SHUT))
		case *wire.PathAttributeMpUnreachNLRI:
			withdrawn = a.Value
		case *wire.PathAttributeMpReachNLRI:
			advertised = a.Value
		}
	}
	for _, nlri := range withdrawn {
		delete(s.routes, nlri.NLRI.(*wire.IPAddrPrefix).Prefix)
	}
	for _, nlri := range advertised {
		s.routes[nlri.NLRI.(*wire.IPAddrPrefix).Prefix] = r
	}
	s.changed()
}

func (n *neighbour) deleteStale() {
	maps.DeleteFunc(n.routes, func(_ netip.Prefix, r route) bool { return r.stale })
	n.changed()
}

// drop ends the session, and deletes the neighbour's routes.
func (s *session) drop(why string) {
	s.end(why)
	clear(s.routes)
	s.changed()
}

// lose ends a session whose connection has failed. The routes are retained for the restart time,
// except for routes that are still stale from the previous restart.
func (s *session) lose(why string) {
	s.end(why)
	if !s.established {
		return
	}
	s.deleteStale()
	for prefix, r := range s.routes {
		r.stale = true
		s.routes[prefix] = r
	}
	sessions := s.sessions
	s.net.after(s.restart, func() {
		if s.sessions == sessions {
			s.deleteStale()
		}
	})
}

func (s *session) end(why string) {
	s.note("the session with %s ends: %s", s.machine, why)
	s.session = nil
	s.conn.close()
}
