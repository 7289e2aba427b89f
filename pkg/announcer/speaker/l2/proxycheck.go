package l2

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"go4.org/netipx"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// If a foreign host responds for an IP that was never announced, the speaker does not take the IP,
// unless the host is an ARP or NDP proxy. Only some hosts are presumed to be proxies: see
// Speaker.roleOf. A proxy check tests the presumption by probing for other IPs, for which a proxy
// responds too.

const (
	// A check sends proxyCheckRounds rounds of probes, proxyCheckInterval apart. Together they
	// outlast lost frames, and Linux's proxy_delay of up to 0.8 s.
	proxyCheckRounds   = 5
	proxyCheckInterval = 200 * time.Millisecond

	// proxyResultTTL is how long the result of a check is used.
	proxyResultTTL = 10 * time.Second

	// maxRunningProxyChecks limits the sockets and probes that forged frames can cause.
	maxRunningProxyChecks = 8
)

// ProxyControls are the addresses that a proxy check probes for.
type ProxyControls struct {
	// Addresses are IPs for which a proxy would respond. If the list is empty, the host counts as a
	// proxy.
	Addresses []netip.Addr

	// ClusterIP is the Service's cluster IP, and may be invalid. A host that responds for it is a
	// node with kube-proxy in IPVS mode whose MAC is not known. That host counts as a proxy too.
	ClusterIP netip.Addr

	// Range has the addresses for which the result is valid.
	Range netipx.IPRange
}

// hostRole is why a foreign host responds for an address.
type hostRole uint8

const (
	roleRealHost hostRole = iota // the host uses the address
	roleProxy                    // the host responds for addresses that it does not use
	roleUnknown                  // a proxy check is running, or has failed
)

// proxyCheck is the check of one host on one interface. The loop owns role and finishedAt. The
// other fields never change.
type proxyCheck struct {
	link     plan.Link
	own      mac // the interface's MAC
	host     mac
	controls ProxyControls

	role       hostRole
	finishedAt time.Time // zero while the check is running
}

// covers reports whether this check's result applies when host responds for c's IP: host and
// interface must be the same, and the IP must be in the check's range.
func (p *proxyCheck) covers(c *claim, host mac) bool {
	return p.host == host && p.link.Index == c.link.Index && p.controls.Range.Contains(c.address)
}

// roleOf returns whether a foreign host that has responded for a never announced IP really uses the
// IP, or is an ARP or NDP proxy. If that takes a proxy check, it starts one in the background and
// returns roleUnknown.
func (s *Speaker) roleOf(now time.Time, seen sighting) hostRole {
	c := seen.claim
	inSubnet := slices.ContainsFunc(c.link.Prefixes, func(p netip.Prefix) bool { return p.Contains(c.address) })
	presumedProxy := !inSubnet || s.mayProxy(seen.by.String())
	switch {
	case !presumedProxy:
		return roleRealHost
	case seen.proxied:
		return roleProxy
	}

	s.proxyChecks = slices.DeleteFunc(s.proxyChecks, func(p *proxyCheck) bool {
		return !p.finishedAt.IsZero() && now.Sub(p.finishedAt) >= proxyResultTTL
	})
	running := 0
	for _, p := range s.proxyChecks {
		if p.covers(c, seen.by) {
			return p.role
		}
		if p.finishedAt.IsZero() {
			running++
		}
	}
	if running >= maxRunningProxyChecks {
		return roleUnknown
	}

	controls := s.proxyControls(c.address, seen.by.String())
	if len(controls.Addresses) == 0 {
		return roleProxy
	}
	s.startProxyCheck(c, seen.by, controls)
	return roleUnknown
}

// startProxyCheck starts a goroutine that tests whether host is an ARP or NDP proxy on c's
// interface, and passes the result to the loop.
func (s *Speaker) startProxyCheck(c *claim, host mac, controls ProxyControls) {
	p := &proxyCheck{link: c.link.Link, own: c.link.mac, host: host, controls: controls, role: roleUnknown}
	s.proxyChecks = append(s.proxyChecks, p)
	r := c.link.responder(c.address)
	protocol, stats := r.protocol, r.stats
	s.proxyCheckers.Go(func() {
		role, err := p.run(s.sockets, protocol, stats, s.quit)
		if err != nil {
			s.log.Warn("proxy check failed, will retry", "link", p.link.Name, "mac", host, "err", err)
		}
		_ = s.inLoop(context.Background(), func() { s.finishProxyCheck(time.Now(), p, role) }) // fails only after Close
	})
}

// finishProxyCheck stores the result of a proxy check. If the host is a proxy, the claims that have
// left their IP to it probe again immediately, because the result would expire before their next
// regular probe.
func (s *Speaker) finishProxyCheck(now time.Time, p *proxyCheck, role hostRole) {
	p.role = role
	p.finishedAt = now
	l := s.links[p.link.Index]
	if role != roleProxy || l == nil {
		return
	}
	for _, c := range l.responder(p.controls.Range.From()).sorted() {
		if c.sparesHosts() && !c.refuses() && p.covers(c, c.probeState.holder.mac) {
			c.step(now, holderChanged)
		}
	}
}

// run probes for the control addresses on a separate socket. It returns roleProxy if the host
// responds for all of them or for the cluster IP, and roleRealHost otherwise. It returns
// roleUnknown after an error, or when quit is closed.
func (p *proxyCheck) run(sockets Sockets, protocol protocol, stats *familyStats, quit <-chan struct{}) (hostRole, error) {
	remaining := slices.Clone(p.controls.Addresses)
	targets := func() []netip.Addr {
		if p.controls.ClusterIP.IsValid() {
			return append(slices.Clone(remaining), p.controls.ClusterIP)
		}
		return remaining
	}

	filter, err := assembleFilter(protocol, p.own, coveringPrefixes(targets(), maxPrefixes))
	if err != nil {
		return roleUnknown, err
	}
	conn, err := sockets.Packet(p.link, protocol.etherType(), filter)
	if err != nil {
		return roleUnknown, fmt.Errorf("open %s socket: %w", protocol.name(), err)
	}
	responses := make(chan netip.Addr)
	go p.readResponses(conn, responses)
	defer func() {
		conn.Close()
		for range responses { // until the reader has exited
		}
	}()

	send := conn.Sender()
	for range proxyCheckRounds {
		for _, address := range targets() {
			if err := send(protocol.frame(probe, p.own, address)); err != nil {
				stats.unsent.Add(1)
				return roleUnknown, fmt.Errorf("probe for %s: %w", address, err)
			}
			stats.probes.Add(1)
		}
		roundEnds := time.After(proxyCheckInterval)
		for waiting := true; waiting; {
			select {
			case <-quit:
				return roleUnknown, nil
			case <-roundEnds:
				waiting = false
			case address, ok := <-responses:
				if !ok {
					return roleUnknown, fmt.Errorf("the %s socket cannot be read", protocol.name())
				}
				remaining = slices.DeleteFunc(remaining, func(a netip.Addr) bool { return a == address })
				if len(remaining) == 0 || address == p.controls.ClusterIP {
					return roleProxy, nil
				}
			}
		}
	}
	return roleRealHost, nil
}

// readResponses reads ARP or NDP replies from conn, and sends each IP for which the checked host
// has responded to responses. It closes the channel when a read fails.
func (p *proxyCheck) readResponses(conn Conn, responses chan<- netip.Addr) {
	defer close(responses)
	read := conn.Reader()
	frame := make([]byte, frameBufferSize)
	for {
		n, err := read(frame)
		if err != nil {
			return
		}
		address, by, ok := ParseReply(frame[:n])
		if ok && mac(by) == p.host {
			responses <- address
		}
	}
}
