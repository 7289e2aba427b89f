package simulator

import (
	"net/netip"
	"slices"
	"testing"
	"time"
)

// answerForKernel replies to a unicast ARP request for a machine's own address, and reports whether
// frame was such a request. The caller holds the network's mutex.
func (n *network) answerForKernel(from *machine, lan int, frame []byte) bool {
	to := n.at(netip.AddrFrom4([4]byte(frame[38:])))
	if to == nil || frame[21] != 1 || !unicast(frame) {
		return false
	}
	listens := to.onLink(lan, from.side) && to.cableOf(lan).carriesIP()
	if n.withMAC(frame) == to && int(frame[4]) == lan && listens && n.carries(lan, from, to, frame) {
		n.transmit(from.side, lan, slices.Concat(frame[6:12], frame[:6], frame[12:21], []byte{2}, frame[:6], frame[38:42], frame[22:32]), n.arrival())
	}
	return true
}

// The machine still answers echo requests, and its kubelet's port is open.
func TestHoldEndsWhenTheOwnersMACTakesNoFrames(t *testing.T) {
	for _, test := range []struct {
		name   string
		layout layout
		after  time.Duration
	}{
		{"during the hold", layout{workers: 3, onlyUDP: true}, 10 * time.Second},
		{"as it begins", layout{workers: 3, onlyUDP: true}, 0},
		{"links without addresses", layout{workers: 4, onlyUDP: true, bareLinks: true}, 10 * time.Second},
	} {
		atRest(t, test.name, test.layout, func(t *testing.T, s *scene) {
			owner, before := s.nodes[2].machine, s.served() // another node has the same interface names, and can stand in
			address := s.addresses[slices.IndexFunc(s.addresses, func(a netip.Addr) bool { return before[a] == owner })]
			s.change(crash(s.cluster, s.nodeOf(owner), nil).begin)
			time.Sleep(test.after)
			s.movesOnlyFrom(t)
			s.change(func() { s.wiring.drops = func(_, to *machine, _ []byte) bool { return to == owner } })
			if took := until(t, func() bool { m := s.served()[address]; return m != nil && m != owner }); took > maxOutage {
				t.Errorf("unreachable for %s, want at most %s", took, maxOutage)
			}
			s.movesOnlyFrom(t, s.nodeOf(owner))
		})
	}
}

// Only the last three nodes have links of the same names, so the stand-in is not the next candidate.
func TestHoldEndsWhenItsStandInHoldsNothing(t *testing.T) {
	for name, blockedFirst := range map[string]bool{"from the start": true, "during the hold": false} {
		atRest(t, name, layout{workers: 5, bareLinks: true}, func(t *testing.T, s *scene) {
			next, owner, standIn, local := s.nodes[0], s.nodes[2], s.nodes[3], s.services[len(s.services)-1]
			for _, endpoints := range [][]*node{{owner}, {next, owner}} {
				s.change(func() { local.endpoints = endpoints; s.putEndpoints(local) })
				time.Sleep(5 * time.Second)
			}
			if by := s.served()[local.address]; by != owner.machine {
				t.Fatalf("%s is served by %v", local.address, by)
			}
			steps := []func(){crash(s.cluster, owner, nil).begin, blockEcho(s.cluster, standIn, nil).begin}
			if blockedFirst {
				slices.Reverse(steps)
			}
			s.change(steps[0])
			time.Sleep(10 * time.Second)
			s.change(steps[1])
			time.Sleep(time.Second)
			s.recovers(t, maxOutage-time.Second)
		})
	}
}
