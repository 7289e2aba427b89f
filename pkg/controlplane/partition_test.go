package controlplane

import (
	"bytes"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mdlayher/packet"

	"github.com/ccm-baremetal/ccm-baremetal/test/canary"
)

// probeFor is how long an ARP or NDP probe waits for a reply, and thus the detection time of hosts
// without gossip.
const probeFor = 200 * time.Millisecond

func TestMachinesMeetThroughTheAddress(t *testing.T) {
	l, a, b, c := newLAN(t)
	l.each(func(m *machine) { // after a power cut
		m.set(func(s *server) { s.withoutNodes = true })
		m.start()
	})
	b.startAPI()
	l.agree(b, a, b, c)
	c.startAPI()
	a.stop()
	b.crash()
	l.agree(c, c)
	l.reaches(l.client, c)
}

func TestOwnerWithoutGossipReportsWhyAndReleasesTheAddress(t *testing.T) {
	block := func(verdict string) func(*machine) {
		return func(m *machine) {
			sh(m.Host, "nft 'table inet wall { chain in { type filter hook input priority 10; meta l4proto {tcp, udp} th dport 7960 "+verdict+"; }; }'")
		}
	}
	for name, c := range map[string]struct {
		quick   bool
		apart   func(*machine)
		problem string
		fault   func(*machine)
	}{
		"port dropped":  {false, block("drop"), "no gossip with m12: 192.0.2.12:7960 does not answer", (*machine).stopAPI},
		"port rejected": {false, block("reject"), "no gossip with m12: 192.0.2.12:7960 refuses", func(m *machine) { m.set(unready) }},
		"other keys": {
			true, func(m *machine) { m.Must(os.WriteFile(m.flags.KeyFile, []byte(m.Name), 0o600)) }, "the same --key-file", (*machine).stopAPI,
		},
		"equal names": {false, func(m *machine) { m.name = "localhost" }, "set --node-name m11", func(m *machine) { m.set(dying) }},
	} {
		t.Run(name, func(t *testing.T) {
			if !c.quick {
				slow(t)
			}
			t.Parallel()
			canary.Run(t, probeFor, func(t testing.TB) {
				l, a, b, d := buildLAN(t)
				l.each(c.apart)
				l.bootApart()
				l.reportsProblem(a, c.problem)
				c.fault(a)
				l.hasNoAddress(a)
				l.succeededBy(b, d)
			})
		})
	}
}

// succeededBy waits until each VIP is served by b or d, which cannot gossip with each other.
func (l *lan) succeededBy(b, d *machine) {
	l.t.Helper()
	l.eventually(func() error {
		for _, address := range b.flags.Addresses {
			name, err := get(l.client, "https://"+hostPort(address, b.flags.Port))
			if name != b.Name && name != d.Name {
				return fmt.Errorf("%s leads to %q: %v", address, name, err)
			}
		}
		return nil
	})
}

func TestMachinesWithoutGossipSettleATie(t *testing.T) {
	slow(t)
	l, a, b, _ := newLAN(t)
	l.only(a, b)
	l.each(func(m *machine) {
		m.Must(os.WriteFile(m.flags.KeyFile, []byte(m.Name), 0o600))
		m.startAPI()
	})
	l.each((*machine).start)
	time.Sleep(5 * time.Second)
	winner := l.reaches(l.client, a, b)
	l.each(func(m *machine) {
		if m != winner {
			l.hasNoAddress(m)
		}
	})
}

func TestMachinesMeetAgainWhenTheirNodesHaveOtherAddresses(t *testing.T) {
	slow(t)
	l, a, b, c := newLAN(t)
	l.each(func(m *machine) { m.setNodeAddress(fmt.Sprint("203.0.113.", m.number)) })
	l.boot()
	l.unplug(a.Host, "eth0")
	next := l.agree(nil, b, c)
	time.Sleep(40 * time.Second) // the gossip drops dead members after 30 s
	l.plug(a.Host, "eth0")
	begin := time.Now()
	l.agree(next, a, b, c)
	if took := time.Since(begin); took > 10*time.Second {
		t.Errorf("they met after %v", took)
	}
}

func TestStrangerKeepsTheAddress(t *testing.T) {
	l, a, b, _ := newLAN(t)
	stranger := l.machine(10)
	l.only(a, b) // a majority
	stranger.startAPI()
	l.each(func(m *machine) {
		m.flags.Port = 6443
		m.startAPI()
	})
	a.start()
	for _, address := range a.flags.Addresses {
		l.reportsProblem(a, address+" is left to "+stranger.mac("eth0"))
	}
	b.start()
	stranger.flags.Port = 6443
	sh(stranger.Host, "nft 'table inet wall { chain in { type filter hook input priority 0; tcp dport 6443 ip saddr != 192.0.2.1 drop; }; }'")
	time.Sleep(5 * time.Second) // the stranger still replies to pings
	a.Must(leadsTo(l.client, stranger))
	l.each(l.hasNoAddress)
	l.unplug(stranger.Host, "eth0")
	l.reaches(l.client, a, b)
}

// suppressARP makes the switch reply to ARP requests for address with the MAC that last claimed it.
func (l *lan) suppressARP(address string) {
	var conn *packet.Conn
	var err error
	l.hub.Do(func() {
		conn, err = packet.Listen(&net.Interface{Index: l.hub.Link("eth0").Attrs().Index}, packet.Raw, syscall.ETH_P_ARP, nil)
	})
	l.hub.Must(err)
	l.t.Cleanup(func() { conn.Close() })
	go func() {
		var known []byte
		ip, frame := netip.MustParseAddr(address).AsSlice(), make([]byte, 100)
		for {
			if _, _, err := conn.ReadFrom(frame); err != nil {
				return
			}
			request, mac, sender, target := frame[21] == 1, frame[22:28], frame[28:32], frame[38:42]
			if bytes.Equal(sender, ip) {
				known = slices.Clone(mac)
			} else if request && bytes.Equal(target, ip) && known != nil && !bytes.Equal(known, mac) {
				conn.WriteTo(slices.Concat(mac, known, frame[12:21], []byte{2}, known, ip, mac, sender), &packet.Addr{HardwareAddr: mac})
			}
		}
	}()
}

func TestSwitchThatAnswersForADeadOwnerIsOverruled(t *testing.T) {
	powerCut := func(l *lan, restarted ...*machine) {
		l.each(func(m *machine) { m.signal(syscall.SIGSTOP) })
		l.each((*machine).crash)
		l.unplug(l.machines[0].Host, "eth0")
		for _, m := range restarted {
			m.start()
		}
	}
	boot := func(l *lan) {
		l.suppressARP(shared4)
		l.boot()
	}
	t.Run("by a majority", func(t *testing.T) {
		l, _, b, c := newLAN(t)
		boot(l)
		powerCut(l, b, c)
		l.reaches(l.client, b, c)
	})
	t.Run("by the survivor of two", func(t *testing.T) {
		l, a, b, _ := newLAN(t)
		l.only(a, b)
		boot(l)
		l.unplug(a.Host, "eth0")
		l.reaches(l.client, b)
	})
	t.Run("by a single machine only with the flag", func(t *testing.T) {
		slow(t)
		l, _, b, _ := newLAN(t)
		boot(l)
		powerCut(l, b)
		l.reportsProblem(b, "--take-over-silent")
		if addresses := sh(b.Host, "ip address"); strings.Contains(addresses, shared4) {
			t.Errorf("it has taken the address:\n%s", addresses)
		}
		b.stop()
		b.flags.TakeOverSilent = true
		b.start()
		l.reaches(l.client, b)
	})
}
