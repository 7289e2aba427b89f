package bgp_test

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// This test has the manual's profile, so scripts/test runs it when nothing else runs.
func TestBFDWithdrawsTheRoutesOfADeadNode(t *testing.T) {
	for name, restart := range map[string]func(*config.Peer){"plain": func(*config.Peer) {}, "graceful restart": keptFor(2 * time.Minute)} {
		t.Run(name, func(t *testing.T) {
			edit := func(p *config.Peer) {
				restart(p)
				p.BFD.ReceiveInterval, p.BFD.DetectMultiplier = bfdInterval, 3
			}
			withEachRouter(t, edit, func(t *testing.T, l *bfdLAN) {
				l.keepsRoutes(time.Second) // until the Poll Sequences have ended
				l.wantNoReset()
				restore := l.isolate()
				began := time.Now()
				l.waitRoutes(waitTimeout, 0)
				took := time.Since(began)
				t.Logf("the routes were gone after %s", took)
				if err := promises.BFD.Check(took); err != nil {
					t.Error(err)
				}
				eventually(t, func() error { return noneEstablished(l.speaker) })
				restore()
				l.waitUp(bfdInterval)
			})
		})
	}
}

func noneEstablished(s *bgp.Speaker) error {
	for _, x := range s.Sessions() {
		if x.State == bgp.Established {
			return fmt.Errorf("%s is still established, with BFD %s", x.Peer, x.BFD)
		}
	}
	return nil
}

// rollout stops the speaker as a pod's termination does.
func (l *bfdLAN) rollout() {
	ctx, cancel := context.WithTimeout(l.t.Context(), waitTimeout)
	defer cancel()
	l.speaker.Leave(ctx)
	l.speaker.Close()
}

func TestBFDWithGracefulRestartKeepsRoutes(t *testing.T) {
	t.Parallel()
	restart := keptFor(2 * time.Minute)
	for name, start := range map[string]func(*host) bfdRouter{"FRR": bfdRouters["FRR"], "BIRD with bfd graceful": birdWithBFD("bfd graceful;")} {
		for how, stop := range map[string]func(*bfdLAN){"rollout": (*bfdLAN).rollout, "crash": func(l *bfdLAN) { l.speaker.Close() }} {
			t.Run(name+"/"+how, func(t *testing.T) {
				t.Parallel()
				l := newBFDLAN(t, start, restart)
				stop(l)
				l.keepsRoutes(pastDetection())
				l.speaker = l.nodes[0].speaker(nil)
				l.speaker.Set(bfdPeerings(restart))
				l.keepsRoutes(2 * time.Second)
				l.waitUp(bfdInterval)
				l.wantNoReset()
			})
		}
	}
}

// With "bfd graceful", BIRD cannot distinguish a dead node from a restart.
func TestBFDGracefulInBIRDKeepsTheRoutesOfADeadNode(t *testing.T) {
	t.Parallel()
	l := newBFDLAN(t, birdWithBFD("bfd graceful;"), keptFor(2*time.Minute))
	l.isolate()
	l.keepsRoutes(pastDetection())
}

// BIRD 2.0 treats AdminDown as a failure, and drops the routes. It must not also refuse the next
// announcer for its error wait time.
func TestBFDRolloutIsNotPenalizedByBIRD(t *testing.T) {
	t.Parallel()
	for name, edit := range map[string]func(*config.Peer){"plain": nil, "graceful restart": keptFor(2 * time.Minute)} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newBFDLAN(t, birdWithBFD("bfd on; error wait time 600, 600;"), edit)
			l.rollout()
			time.Sleep(time.Second)
			t.Logf("BIRD kept %d of 2 routes", l.routes())
			l.startSpeaker(edit)
		})
	}
}

func TestBFDProfileChangesResetNoSession(t *testing.T) {
	withEachRouter(t, nil, func(t *testing.T, l *bfdLAN) {
		l.speaker.Set(bfdPeerings(func(p *config.Peer) { p.BFD.TransmitInterval = 4 * time.Second }))
		l.waitUp(4 * time.Second)
		l.keepsRoutes(pastDetection())
		l.speaker.Set(bfdPeerings(nil))
		l.waitUp(bfdInterval)
		l.wantNoReset()

		l.speaker.Set(bfdPeerings(func(p *config.Peer) { p.BFD = nil }))
		eventually(t, func() error { // BGP is not checked: these routers reset it on AdminDown
			if out := l.nodes[0].run("ss", "-Huan"); out != "" {
				return fmt.Errorf("UDP sockets are still open:\n%s", out)
			}
			return nil
		})
		l.speaker.Set(bfdPeerings(func(p *config.Peer) { p.BFD.PassiveMode = true }))
		l.waitUp(bfdInterval)
	})
}

func TestBFDPortInUseIsReportedAndCostsNoRoute(t *testing.T) {
	t.Parallel()
	for name, hold := range map[string]func(*host) (release func()){
		"bfdd": func(h *host) func() { return newFRR(h, "", "bfdd").stop },
		"BIRD": func(h *host) func() {
			b := newBIRD(h, "protocol bfd {}\n")
			return func() { _, err := b.birdc("down"); h.Must(err) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := &bfdLAN{lan: newLAN(t, 1), t: t}
			l.daemon = bfdRouters["BIRD"](l.router)
			holdPorts := func() (release func()) {
				release = hold(l.nodes[0])
				eventually(t, func() error {
					if out := l.nodes[0].run("ss", "-Huan"); strings.Count(out, ":3784 ") < 2 {
						return fmt.Errorf("the daemon does not hold both ports yet:\n%s", out)
					}
					return nil
				})
				return release
			}
			const inUse, free = "is in use: stop the other BFD daemon", "is free again"
			release := holdPorts()
			l.speaker = l.nodes[0].speaker(nil)
			l.speaker.Set(bfdPeerings(nil))
			waitBFD(t, l.speaker, "down", inUse)
			l.waitRoutes(waitTimeout, 2)

			release()
			waitBFD(t, l.speaker, "down", free)
			release = holdPorts() // the daemon only restarted, and gets its port back
			waitBFD(t, l.speaker, "down", inUse)
			if suite.All() { // it takes a minute
				release()
				l.waitUp(bfdInterval)
			}
			l.wantNoReset()
		})
	}
}

// The DaemonSet and the control plane's static pod each have a Speaker.
func TestBFDOfTwoSpeakersSharesAHost(t *testing.T) {
	t.Parallel()
	l := newLAN(t, 2)
	node, second := l.nodes[0], l.nodes[1]
	node.Address("eth0", "192.0.2.111/24")
	node.run("ip", "-6", "address", "flush", "dev", "eth0", "scope", "link")
	node.Address("eth0", "fe80::11/64")
	l.router.run("ip", "-6", "address", "flush", "dev", "br0", "scope", "link")
	l.router.Address("br0", "fe80::1/64")
	newBIRD(l.router, fmt.Sprintf(birdBFDTemplate, "bfd on;")+`
protocol bgp n1b from node { neighbor 192.0.2.111 as 64500; ipv4 { import all; export none; }; }
protocol bgp n1c from node { local fe80::1%br0; neighbor fe80::11%br0 as 64500; ipv6 { import all; export none; }; }
`)
	birdWithBFD("bfd on;")(second)
	var speakers []*bgp.Speaker
	for _, pair := range [][2]string{{"192.0.2.11", "192.0.2.1"}, {"192.0.2.11", "192.0.2.12"}, {"192.0.2.111", "192.0.2.1"}, {"", "fe80::1%eth0"}} {
		w := peering("r", pair[1], func(p *config.Peer) {
			p.BFD = bfdPeerings(nil)[0].Peer.BFD
			p.SourceAddress, _ = netip.ParseAddr(pair[0])
		})
		s := node.speaker(nil)
		s.Set([]plan.Peering{w})
		speakers = append(speakers, s)
	}
	for _, s := range speakers {
		waitBFD(t, s, "up", "")
	}
	_, err := node.dialBFD(netip.Addr{}, netip.MustParseAddr("192.0.2.1"))
	if err == nil || !strings.Contains(err.Error(), "another announcer on this host has BFD from 192.0.2.11") {
		t.Errorf("a second session between the same addresses: got %v", err)
	}
}

// BIRD treats an internal peer as multihop. The manual and doctor recommend this fix.
func TestBFDOnAnInternalSessionOfBIRDNeedsDirect(t *testing.T) {
	t.Parallel()
	for settings, up := range map[string]bool{"bfd on;": false, "bfd on; direct;": true} {
		t.Run(settings, func(t *testing.T) {
			t.Parallel()
			l := newLAN(t, 1)
			newBIRD(l.router, `
protocol bfd {}
protocol bgp { local 192.0.2.1 as 64500; neighbor 192.0.2.11 as 64500; passive; `+settings+` ipv4 { import all; export none; }; }
`)
			s := l.nodes[0].speaker(nil)
			s.Set(bfdPeerings(internal)[:1])
			if up {
				waitBFD(t, s, "up", "")
				return
			}
			waitBFD(t, s, "down", "no single-hop BFD packets")
			time.Sleep(3 * time.Second) // BIRD would have sent two
			waitBFD(t, s, "down", "no single-hop BFD packets")
		})
	}
}
