package l2

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"syscall"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// multicastGroups are the solicited-node groups of one NDP socket. Each group is joined twice: the
// interface must receive its frames, and a switch with MLD snooping must forward them.
type multicastGroups struct {
	received groupSet // joined on the packet socket
	reported groupSet // joined on a Reporter, so that the kernel sends MLD reports

	open       func() (Reporter, error)
	reporters  []Reporter              // several, because the kernel limits the groups of a socket
	reporterOf map[netip.Addr]Reporter // by group
}

func newGroups(s Sockets, l plan.Link, c Conn) *multicastGroups {
	g := &multicastGroups{
		open:       func() (Reporter, error) { return s.Reporter(l) },
		reporterOf: map[netip.Addr]Reporter{},
	}
	g.received = groupSet{
		joined: map[netip.Addr]bool{},
		join:   func(group netip.Addr) error { return c.Join(groupMAC(group)) },
		leave:  func(group netip.Addr) error { return c.Leave(groupMAC(group)) },
	}
	g.reported = groupSet{joined: map[netip.Addr]bool{}, join: g.report, leave: g.unreport}
	return g
}

// set joins the groups in want, and leaves all others. It also joins the all-nodes group, to
// receive other hosts' announcements, but without an MLD report (RFC 3810, 6). It does nothing if
// want is empty.
func (g *multicastGroups) set(want []netip.Addr) error {
	if len(want) == 0 {
		return nil // ARP has no groups
	}
	return errors.Join(g.received.set(append(slices.Clone(want), allNodes)), g.reported.set(want))
}

// report joins group on the newest Reporter socket, so that the kernel sends MLD reports for it. It
// opens another socket if that one has reached its limit of groups.
func (g *multicastGroups) report(group netip.Addr) error {
	if n := len(g.reporters); n > 0 {
		r := g.reporters[n-1]
		err := r.Join(group)
		if err == nil {
			g.reporterOf[group] = r
		}
		isFull := errors.Is(err, syscall.ENOBUFS) || errors.Is(err, syscall.ENOMEM)
		if !isFull {
			return err
		}
	}
	r, err := g.open()
	if err != nil {
		return err
	}
	if err := r.Join(group); err != nil {
		r.Close()
		return err
	}
	g.reporters = append(g.reporters, r)
	g.reporterOf[group] = r
	return nil
}

// unreport leaves group on the Reporter socket that has joined it, which ends its MLD reports.
func (g *multicastGroups) unreport(group netip.Addr) error {
	if err := g.reporterOf[group].Leave(group); err != nil {
		return err
	}
	delete(g.reporterOf, group)
	return nil
}

// close closes the Reporter sockets, which ends their MLD memberships. The other memberships end
// with the packet socket.
func (g *multicastGroups) close() {
	for _, r := range g.reporters {
		r.Close()
	}
}

// groupSet tracks the multicast groups that were joined successfully.
type groupSet struct {
	joined      map[netip.Addr]bool
	join, leave func(netip.Addr) error
}

// set leaves the groups that are not in want, and joins the missing groups. It continues after
// errors, and returns only the first, because they are all alike.
func (s *groupSet) set(want []netip.Addr) error {
	wanted := map[netip.Addr]bool{}
	for _, group := range want {
		wanted[group] = true
	}
	var first error
	for group := range s.joined {
		if wanted[group] {
			continue
		}
		if err := s.leave(group); err != nil && !errors.Is(err, syscall.EADDRNOTAVAIL) {
			first = cmp.Or(first, fmt.Errorf("leave %s: %w", group, err))
			continue
		}
		delete(s.joined, group)
	}
	for _, group := range want {
		if s.joined[group] {
			continue
		}
		if err := s.join(group); err != nil {
			first = cmp.Or(first, fmt.Errorf("join %s: %w", group, err))
			continue
		}
		s.joined[group] = true
	}
	return first
}
