// Package check tests whether the control plane's virtual IP (VIP) is reachable, by connecting to
// it like a client. The result is an owner.Check, which the hosts gossip and owner.Cutoff
// evaluates.
package check

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/ping"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/owner"
)

const (
	connectTimeout   = 700 * time.Millisecond // also the interval between failed probes
	failureThreshold = 3                      // consecutive failed probes before the result changes
)

// Subject identifies the host that currently has the VIP, because results for one host do not apply
// to its successor. The zero value suspends the checks.
type Subject struct {
	Term uint32 // election term of the active control-plane host
	MAC  string // MAC of another host that replies to ARP or NDP for the VIP
}

// Checker periodically probes one VIP. Its methods are safe for concurrent use.
type Checker struct {
	target  netip.AddrPort
	changed chan struct{}

	mu       sync.Mutex
	subject  Subject
	result   owner.Check
	failures int  // consecutive failed probes since result was set
	answered bool // one of these probes got a TCP reset or a ping reply
}

// New returns a Checker for target. It sends no probes until Run is running and ResultFor has set a
// subject.
func New(target netip.AddrPort) *Checker {
	return &Checker{target: target, changed: make(chan struct{}, 1)}
}

// ResultFor returns the latest result of probing the VIP while the host identified by s has it. If
// s differs from the previous call, ResultFor discards the old result, triggers a new probe and
// returns Unchecked.
func (c *Checker) ResultFor(s Subject) owner.Check {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s != c.subject {
		c.subject = s
		c.result = owner.Unchecked
		c.failures = 0
		c.answered = false
		select {
		case c.changed <- struct{}{}:
		default:
		}
	}
	return c.result
}

// Run probes the VIP periodically until ctx is cancelled. It fails if it cannot open a ping socket.
func (c *Checker) Run(ctx context.Context) error {
	pings, err := ping.Open()
	if err != nil {
		return fmt.Errorf("%w; this needs NET_RAW", err)
	}
	defer func() { _ = pings.Close() }()
	c.repeat(ctx, func() owner.Check { return c.probe(ctx, pings) })
	return nil
}

// repeat calls probe and records the result, until ctx is cancelled. While there is a subject, it
// probes every owner.CheckInterval, and immediately after a failure or a change of subject. The
// interval runs from the start of a probe. Otherwise an outage that interrupts a TLS handshake
// would go unnoticed for twice as long.
func (c *Checker) repeat(ctx context.Context, probe func() owner.Check) {
	worked := false
	for {
		next := time.Now().Add(owner.CheckInterval)
		if subject := c.current(); subject != (Subject{}) {
			result := probe()
			worked = worked || result == owner.Works
			// A firewall could explain the timeout, unless the VIP has worked before or ARP or NDP
			// resolution fails too.
			if result == owner.Silent && (worked || unresolved(c.target.Addr())) {
				result = owner.Unreachable
			}
			c.record(subject, result)
			if result != owner.Works {
				next = time.Now()
			}
		}
		select {
		case <-c.changed:
		case <-time.After(time.Until(next)):
		case <-ctx.Done():
			return
		}
	}
}

func (c *Checker) current() Subject {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.subject
}

// record stores a probe's result, unless s is no longer the current subject. A success takes effect
// immediately, and a failure only after failureThreshold consecutive failures. If any of these was
// Refused, the mildest kind, the result is Refused.
func (c *Checker) record(s Subject, result owner.Check) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s != c.subject {
		return
	}
	c.failures++
	c.answered = c.answered || result == owner.Refused
	if result != owner.Works && c.failures < failureThreshold {
		return
	}
	if result != owner.Works && c.answered {
		result = owner.Refused
	}
	c.result = result
	c.failures = 0
	c.answered = false
}

// probe sends one TCP probe and one ping to the VIP. It returns Works if the connection opens,
// Refused if it gets only a reset or a ping reply, and Silent otherwise. A failed probe always
// takes connectTimeout.
func (c *Checker) probe(ctx context.Context, pings *ping.Conn) owner.Check {
	pings.Replies() // discards late replies to the previous probe
	pings.Request(c.target.Addr())
	connecting, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(connecting, "tcp", c.target.String())
	if err == nil {
		// The API server logs every connection that closes before the TLS handshake. No data is
		// exchanged afterwards, so the certificate does not matter.
		secure := tls.Client(conn, &tls.Config{InsecureSkipVerify: true})
		_ = secure.SetDeadline(time.Now().Add(owner.CheckInterval))
		_, _ = secure.HandshakeContext(ctx), secure.Close()
		return owner.Works
	}
	<-connecting.Done()
	if errors.Is(err, syscall.ECONNREFUSED) || slices.Contains(pings.Replies(), c.target.Addr()) {
		return owner.Refused
	}
	return owner.Silent
}

// unresolved reports whether the kernel's neighbour table has an incomplete or failed ARP or NDP
// entry for address.
func unresolved(address netip.Addr) bool {
	neighbours, _ := netlink.NeighList(0, netlink.FAMILY_ALL) // an error is no evidence of a failure
	return slices.ContainsFunc(neighbours, func(n netlink.Neigh) bool {
		return n.IP.Equal(address.AsSlice()) && n.State&(netlink.NUD_INCOMPLETE|netlink.NUD_FAILED) != 0
	})
}
