package datapath

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/ccm-baremetal/ccm-baremetal/internal/nft"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/datapath/decide"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

func TestConnectionsSurviveAMoveWithCilium(t *testing.T) {
	l := newCiliumLAN(t, 3, "")
	l.restrict(clientsRanges...)
	l.moveTo(l.nodes[0])
	first := l.open(2)
	l.moveTo(l.nodes[1])
	second := l.open(2)
	if second[0].server != "cilium-n2" {
		t.Fatalf("a new connection reaches %s", second[0].server)
	}
	l.alive("after the move", slices.Concat(first, second))

	// n1 is the first in the relay chain, but its Cilium would reset n2's connections.
	l.moveTo(l.nodes[2])
	third := l.open(2)
	l.alive("after the second move", slices.Concat(second, third))

	l.apply(time.Now().Add(5*time.Minute), l.nodes...)
	l.reset("after the draining", second)
	l.alive("after the draining", third)
}

// Cilium marks all packets in the output hook as the host's, and may then change their source port.
// It does that only in a race, which this test replaces by dropping those packets.
func TestRelayedPacketsLoseCiliumsHostMark(t *testing.T) {
	l := newCiliumLAN(t, 2, "")
	talks := l.open(2)
	load(l.nodes[1].Host, `table inet cilium {
		chain output { type filter hook output priority filter; meta mark set 0x10000c01; }
		chain egress { type filter hook postrouting priority 2000
			tcp dport 80 meta mark != 0x10000001 drop
			tcp dport != 80 meta mark != 0x10000c01 drop; }; }`)
	l.moveTo(l.nodes[1])
	l.alive("after the move", talks)

	for _, address := range l.nodes[0].own {
		_, err := connect(l.nodes[1].Host, "tcp", address, 8080)
		if err != nil {
			t.Errorf("the host's own packets to %s must keep the mark: %v", address, err)
		}
	}
}

// Cilium's installNoConntrackIptablesRules also covers the clients in its native routing CIDR.
func TestUntrackedConnectionsSurviveAMoveWithCilium(t *testing.T) {
	l := newCiliumLAN(t, 2, "")
	for _, n := range l.nodes {
		load(n.Host, "table inet cilium { chain raw { type filter hook prerouting priority raw; tcp dport 80 notrack; }; }")
	}
	talks := l.open(2)
	l.moveTo(l.nodes[1])
	l.alive("after the move", append(talks, l.open(2)...))
}

// The program has no note of these connections, and tags their packets.
func TestIdleConnectionsSurviveAMoveBackBesideKubeProxy(t *testing.T) {
	l := newLAN(t, 2, "")
	n1 := l.nodes[0]
	l.snapshot.Self.Proxy = plan.ProxyAnswers
	for _, n := range l.nodes {
		n.addLink(ciliumInterface)
	}
	l.moveTo(n1)
	talks := l.open(2)
	l.moveTo(l.nodes[1])
	l.later += time.Minute
	l.moveTo(n1)
	for family := range service {
		if !n1.punts("eth0", segmentFrom(family, 1).frame(n1.links[0].MAC)) {
			t.Fatal("the program punts nothing")
		}
	}
	load(n1.Host, "table inet watch { chain in { type filter hook prerouting priority -149; tcp dport 80 meta priority != none drop; }; }")
	l.alive("after the move back", talks)

	const relaysInvalid = "ct state invalid,new,untracked"
	if rules := n1.Sh("nft list ruleset"); strings.Contains(rules, relaysInvalid) {
		t.Errorf("one invalid segment would reset a connection of this node:\n%s", rules)
	}
}

func TestBusyConnectionsSurviveAMoveBackWithCilium(t *testing.T) {
	l := newCiliumLAN(t, 2, "")
	talks := l.open(1)
	l.moveTo(l.nodes[1])
	talks = append(talks, l.open(1)...)
	l.alive("after the move", talks)
	l.later += time.Minute
	l.moveTo(l.nodes[0])
	l.alive("after the move back", talks)
}

func TestIdleConnectionsSurviveAReversedElectionWithCilium(t *testing.T) {
	l := newCiliumLAN(t, 3, "")
	n1, n2 := l.nodes[0], l.nodes[1]
	electBriefly := func(owner *node, others ...string) {
		l.snapshot.Services[0].Endpoints.Ready = others
		l.apply(time.Now(), l.nodes...)
		l.snapshot.Services[0].Endpoints.Ready = []string{owner.Name}
		l.apply(time.Now(), l.nodes...)
	}
	talks := l.open(1)
	electBriefly(n1, "n2")
	l.alive("on an owner without notes", talks)

	l.later += time.Minute
	l.moveTo(n2)
	talks = append(talks, l.open(1)...)
	electBriefly(n2)
	l.alive("on an owner that punts packets", talks)
}

func TestOwnerKeepsItsConnectionsAfterAGapInItsNotes(t *testing.T) {
	for name, gap := range map[string]func(l *lan, during func()){
		"its announcer restarts": func(l *lan, during func()) {
			l.nodes[1].kernel.Close()
			during()
			l.restart()
		},
		"the former owner reboots": func(l *lan, during func()) {
			n2, members := l.nodes[1], l.snapshot.Members
			l.snapshot.Members, n2.silent = members[1:], map[string]bool{"n1": true}
			l.apply(time.Now(), n2)
			during()
			l.snapshot.Members, n2.silent = members, nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newCiliumLAN(t, 2, "")
			l.moveTo(l.nodes[1])
			talks := l.open(1)
			gap(l, func() { talks = append(talks, l.open(1)...) })
			for range 2 { // the first update of a new announcer loads the program
				l.apply(time.Now(), l.nodes...)
				l.alive("afterwards", talks)
			}
			if e := l.nodes[1].kernel.want.Entries[0]; !e.First.IsValid() {
				t.Errorf("n1 is no former owner in %+v", e)
			}
		})
	}
}

// segmentFrom returns a packet from a port of the client to the Service, in the middle of a connection.
func segmentFrom(family int, port uint16) testPacket {
	return testPacket{from: netip.AddrPortFrom(outside[family], port), to: netip.AddrPortFrom(service[family], 80), protocol: plan.TCP, tcpFlags: nft.ACK}
}

func TestProgramPuntsOnlyUnknownConnectionsOfADrainingIP(t *testing.T) {
	for family := range service {
		l := newCiliumLAN(t, 2, "")
		n2 := l.nodes[1]
		ip(n2.Host, "tuntap add tap0 mode tap")
		n2.maintain()
		check := func(what string, want bool, port uint16, changes ...func(*testPacket)) {
			t.Helper()
			p := segmentFrom(family, port)
			for _, change := range changes {
				change(&p)
			}
			if got := n2.punts("eth0", p.frame(n2.links[0].MAC)); got != want {
				t.Errorf("%s is punted: %v, want %v (%s)", what, got, want, p)
			}
		}
		syn := func(p *testPacket) { p.tcpFlags = nft.SYN }
		check("on a standby, a segment", false, 6)
		check("on a standby, a SYN", false, 2, syn)

		l.moveTo(n2)
		check("an unknown segment", true, 1)
		check("the same segment again", true, 1)
		check("its FIN", true, 1, func(p *testPacket) { p.tcpFlags = nft.FIN | nft.ACK })
		check("a segment with extensions", true, 1, func(p *testPacket) { p.extensions = []byte{0} })
		check("a segment just above the relayed TTL", true, 1, func(p *testPacket) { p.ttl = relayedTTL + 1 })
		check("a datagram", false, 1, func(p *testPacket) { p.protocol = plan.UDP })
		check("a segment to the node", false, 1, func(p *testPacket) { p.to = netip.AddrPortFrom(n2.own[family], 80) })
		check("a connection that began on the standby", false, 2)
		check("a connection that the standby has served", false, 6)
		check("another client with that port", true, 2, func(p *testPacket) { p.from = netip.AddrPortFrom(routers[family], 2) })
		check("a SYN", false, 3, syn)
		check("its next segment", false, 3)
		check("a relayed segment", false, 4, func(p *testPacket) { p.ttl = relayedTTL })
		check("its next segment", false, 4)
		if n2.punts("tap0", segmentFrom(family, 1).frame(n2.links[0].MAC)) {
			t.Error("a segment is punted on a tunnel, where the rules do not relay it")
		}

		n2.keepOnly(debugapi.PartPing)
		n2.Do(func() { n2.kernel.program.set(n2.kernel.programConfig) })
		check("without the relay rules, a segment", false, 1)
		check("without the relay rules, a SYN", false, 5, syn)
		l.apply(time.Now(), n2)
		check("with the rules again, an unknown segment", true, 7)
		check("a connection from before", false, 3)
		check("a connection from meanwhile", false, 5)

		l.apply(time.Now().Add(5*time.Minute), n2)
		check("after the draining, a segment", false, 7)
		l.later = 5 * time.Minute
		l.moveTo(l.nodes[0])
		l.later += time.Minute
		l.moveTo(n2)
		check("in the next draining, a connection whose note is old", true, 3)
	}
}

// Without a node to relay it to, the rules reset a punted packet's connection. With Maglev, Cilium would not.
func TestProgramStopsPuntingBeforeTheRulesStopRelaying(t *testing.T) {
	for name, write := range map[string]func(*Kernel, decide.Table) error{
		"Set":   func(k *Kernel, want decide.Table) error { return k.Set(time.Now(), want) },
		"Amend": func(k *Kernel, want decide.Table) error { return k.Amend(time.Now(), want, want.Entries) },
	} {
		l := newCiliumLAN(t, 2, "")
		n2 := l.nodes[1]
		l.moveTo(n2)
		n2.Sysctl("net/netfilter/nf_conntrack_checksum", "0")
		load(n2.Host, "table inet watch { chain in { type filter hook prerouting priority -149; tcp sport 1 counter; }; }")
		want := *n2.kernel.want
		want.Entries = slices.Clone(want.Entries)
		for i, e := range want.Entries {
			want.Entries[i] = decide.Entry{Address: e.Address, Ports: e.Ports, Served: true, Owned: true}
		}
		written := make(chan error, 1)
		go n2.Do(func() { written <- write(n2.kernel, want) })
		frame := segmentFrom(0, 1).frame(n2.links[0].MAC)
		for len(written) == 0 {
			l.sendTo(n2, frame)
		}
		n2.Must(<-written)
		if got := n2.Sh("nft list table inet watch"); !strings.Contains(got, "packets 0 ") {
			t.Errorf("during %s, packets are punted and not relayed:\n%s", name, got)
		}
	}
}

// programMaps describes each map of the node's program, by name.
func (n *node) programMaps() map[string]*ebpf.MapInfo {
	n.T.Helper()
	info, err := n.programs("eth0")[0].Info()
	n.Must(err)
	ids, _ := info.MapIDs()
	out := map[string]*ebpf.MapInfo{}
	for _, id := range ids {
		m, err := ebpf.NewMapFromID(id)
		n.Must(err)
		info, err := m.Info()
		n.Must(err)
		out[info.Name] = info
		n.Must(m.Close())
	}
	return out
}

// Filling any other map fails at random under a memory limit that the page cache has filled.
func TestHashMapsArePreallocated(t *testing.T) {
	for name, info := range newCiliumLAN(t, 1, "").nodes[0].programMaps() {
		if info.Type != ebpf.LPMTrie && info.Flags&unix.BPF_F_NO_PREALLOC != 0 {
			t.Errorf("%s is not preallocated", name)
		}
	}
}

func TestProgramRebuildsOnlyTheMapsThatChange(t *testing.T) {
	l := newCiliumLAN(t, 2, "")
	n2 := l.nodes[1]
	l.restrict(clientsRanges...)
	l.apply(time.Now(), n2)
	check := func(what, want string, change func()) {
		t.Helper()
		before := n2.programMaps()
		change()
		var rebuilt []string
		for name, info := range n2.programMaps() {
			id, _ := info.ID()
			if was, _ := before[name].ID(); id != was {
				rebuilt = append(rebuilt, strings.TrimPrefix(name, "ccm_"))
			}
		}
		slices.Sort(rebuilt)
		if got := strings.Join(rebuilt, " "); got != want {
			t.Errorf("%s rebuilds %q, want %q", what, got, want)
		}
	}
	check("the same plan", "", func() { l.apply(time.Now(), n2) })
	check("a move", "noted", func() { l.moveTo(n2) })
	check("a change of ranges", "ranges sockets", func() {
		l.restrict(nobodysRanges...)
		l.apply(time.Now(), n2)
	})
	check("the partial step that ends the draining", "noted notes", func() {
		want := *n2.kernel.want
		entries := slices.Clone(want.Entries)
		for i := range entries {
			entries[i] = decide.Entry{Address: entries[i].Address, Ports: entries[i].Ports, Served: true, Owned: true}
		}
		var err error
		n2.Do(func() { err = n2.kernel.Amend(time.Now(), want.WithEntries(entries), entries) })
		n2.Must(err)
	})
}

// task returns the task in the last table that was written.
func (r *rig) task() (task decide.Task) {
	r.host.with(func() { task = r.host.table.Entries[0].Task })
	return task
}

func TestReconcilerRecordsAGapInTheNotes(t *testing.T) {
	withReconciler(t, func(t *testing.T, r *rig) {
		check := func(when string, want decide.Task) {
			t.Helper()
			if got := r.task(); got != want {
				t.Errorf("%s, the task is %d, want %d", when, got, want)
			}
		}
		setProgram := func(runs bool) {
			r.host.with(func() { r.host.limits.ProgramRuns = runs })
			time.Sleep(maintainInterval)
			synctest.Wait()
			if r.Report().ProgramRuns != runs {
				t.Errorf("the report lacks that the program runs: %v", runs)
			}
		}
		r.pass("n2")
		check("without the program", decide.Ignore)
		setProgram(true)
		check("once it runs", decide.Note)
		r.pass("n1")
		check("after the move", decide.Punt)
		setProgram(false)
		setProgram(true)
		check("after a gap", decide.Ignore)
	})
}

func TestNewOwnerWaitsForTheProgram(t *testing.T) {
	for name, c := range map[string]struct {
		runs            bool
		writeTime, want time.Duration
	}{
		"with the program":    {true, 30 * time.Millisecond, 30 * time.Millisecond},
		"the write hangs":     {true, 3 * awaitTimeout, awaitTimeout},
		"without the program": {false, 30 * time.Millisecond, 0},
	} {
		withReconciler(t, func(t *testing.T, r *rig) {
			r.host.with(func() { r.host.limits.ProgramRuns = c.runs })
			before := r.pass("n2")
			r.host.with(func() { r.host.writeTime = c.writeTime })
			r.snapshot.Services = slices.Clone(r.snapshot.Services)
			r.snapshot.Services[0].Endpoints = plan.Endpoints{Ready: []string{"n1"}}
			after, began := plan.Decide(r.snapshot), time.Now()
			r.AwaitProgram(r.snapshot, after, plan.Diff(before, after))
			if waited := time.Since(began); waited != c.want {
				t.Errorf("%s: the announcement waits for %s, want %s", name, waited, c.want)
			}
			if punts := r.task() == decide.Punt; punts != (c.want == c.writeTime) {
				t.Errorf("%s: the program punts by then: %v", name, punts)
			}
		})
	}
}
