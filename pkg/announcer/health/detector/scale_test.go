package detector

import (
	"fmt"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// In these tests gossip reports no deaths, because in a large cluster it is much slower than pings.

// everDoubted lets time pass, and returns the running hosts that were in doubt at some moment.
func (l *simLAN) everDoubted(long time.Duration) map[*simHost]bool {
	doubted := map[*simHost]bool{}
	for end := l.now.Add(long); l.now.Before(end); {
		l.run(100 * time.Millisecond)
		for _, h := range l.hosts {
			if !h.off && h.inDoubt(l.now) {
				doubted[h] = true
			}
		}
	}
	return doubted
}

// reportExactly returns how many of hosts report exactly the nodes in dead as dead.
func (l *simLAN) reportExactly(hosts, dead []*simHost) (count int) {
	for _, h := range hosts {
		reported := h.Dead(l.now)
		exact := len(reported) == len(dead)
		for _, d := range dead {
			exact = exact && !reported[d.name].IsZero()
		}
		if exact {
			count++
		}
	}
	return count
}

func TestRackDies(t *testing.T) {
	for _, size := range []struct{ dead, all int }{{80, 500}, {70, 200}, {20, 50}} {
		t.Run(fmt.Sprint(size.dead, " of ", size.all), func(t *testing.T) {
			inLAN(t, size.all, func(l *simLAN) {
				survivors, rack := l.hosts[:size.all-size.dead], l.hosts[size.all-size.dead:]
				for _, h := range rack {
					h.off = true
				}
				if doubted := l.everDoubted(time.Second); len(doubted) > 0 {
					t.Errorf("%d survivors think that they may be cut off", len(doubted))
				}
				if got := l.reportExactly(survivors, rack); got != len(survivors) {
					t.Errorf("%d of %d survivors report the dead", got, len(survivors))
				}
			})
		})
	}
}

// With 95 of 200, the sample of nearby hosts misleads many nodes on both sides.
func TestMinorityKnowsThatItIsOne(t *testing.T) {
	const all = 200
	for _, size := range []int{1, 40, 95} {
		t.Run(fmt.Sprint(size, " of ", all), func(t *testing.T) {
			inLAN(t, all, func(l *simLAN) {
				minority, majority := l.hosts[:size], l.hosts[size:]
				apart := map[*simHost]bool{}
				for _, h := range minority {
					apart[h] = true
				}
				l.cut = func(a, b *simHost) bool { return apart[a] != apart[b] }
				doubted := l.everDoubted(2 * time.Second)
				for _, h := range l.hosts {
					if doubted[h] != apart[h] {
						t.Fatalf("%s is in the minority: %t, and in doubt: %t", h.name, apart[h], doubted[h])
					}
				}
				for _, h := range minority {
					if members := len(h.view().Members); members != size {
						t.Fatalf("%s counts %d members", h.name, members)
					}
					if dead := h.countHosts(func(c *hostRecord) bool { return c.state == Dead }); dead > 0 {
						t.Fatalf("%s has declared %d hosts dead", h.name, dead)
					}
				}
				if got := l.reportExactly(majority, minority); got != len(majority) {
					t.Errorf("%d of the majority report the minority", got)
				}

				l.cut = func(_, _ *simHost) bool { return false }
				l.run(time.Second)
				for _, h := range minority {
					if members := len(h.view().Members); members != all {
						t.Fatalf("after the partition, %s counts %d members", h.name, members)
					}
				}
			})
		})
	}
}

// rigAmong returns a detector whose members have all published their interfaces, and the metadata
// that they share.
func rigAmong(members int) (*rig, metadata) {
	r := newRig("self")
	meta := metadata{instanceID: 1, seq: 1, linksSeq: 1, watchesHosts: true}
	for i := range members {
		r.join(hostName(i), meta)
		r.links(newLinkTable(hostName(i), meta.instanceID, meta.linksSeq, []plan.Link{{Name: "eth0", Up: true}}))
	}
	return r, meta
}

// A member gossips each update three times with different padding, and may also send it directly.
func TestRepeatedUpdateChangesNothing(t *testing.T) {
	r, meta := rigAmong(3)
	meta.seq++
	meta.stale = true
	if !r.state("A", meta).Changed {
		t.Fatal("the first update is no change")
	}
	meta.padding = 7
	for name, effects := range map[string]Effects{
		"gossip":         r.update("A", meta),
		"direct message": r.state("A", meta),
		"links":          r.links(r.find("A").links),
	} {
		if effects.Changed || effects.Gossip || len(effects.Send) > 0 {
			t.Errorf("%s: %+v", name, effects)
		}
	}
}

func BenchmarkUpdate(b *testing.B) {
	for _, members := range []int{50, 1000, 5000} {
		b.Run(fmt.Sprint(members, " members"), func(b *testing.B) {
			r, meta := rigAmong(members)
			for b.Loop() {
				meta.seq++
				r.update("A", meta)
			}
		})
	}
}
