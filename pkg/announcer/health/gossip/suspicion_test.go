package gossip

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// The grace period expires before gossip can detect a real death, so it never delays detection.
func TestGraceIsShorterThanADetection(t *testing.T) {
	for _, detection := range []config.Detection{config.Rapid, config.Fast, config.VM, config.LAN, config.WAN} {
		o := Options{Detection: detection}
		c, err := memberlistConfig(o)
		if err != nil {
			t.Fatal(err)
		}
		quickest := time.Duration(1+c.SuspicionMult) * c.ProbeInterval // from the last packet to the death
		if grace := detectorSettings(o, c).Grace; grace <= quickest/2 || grace > quickest-c.ProbeTimeout {
			t.Errorf("%s: the grace is %s, and a detection takes %s", detection, grace, quickest)
		}
	}
}

// A member that was cut off spreads an outdated report that a live member is dead. The live member
// stays, and does not have to settle.
func TestOutdatedDeathReportChangesNothing(t *testing.T) {
	c := newCluster(t)
	c.detection = config.WAN
	logged := &spy{}
	c.log = slog.New(logged)
	c.addContacts("a", "b", "c")
	for _, name := range []string{"a", "b", "c"} {
		o := c.options(name)
		o.Keys = nil // unencrypted, so that the test can send as a
		c.start(o)
	}
	c.converge()
	for logged.times("member reported dead") == 0 {
		time.Sleep(time.Second) // lets each member send a packet
		c.sendPacket("c", deathOf("b", "a"))
		time.Sleep(100 * time.Millisecond)
	}
	c.eventually(func() string {
		if c.live["c"].list.NumMembers() < 3 {
			return "b has not refuted its death"
		}
		return ""
	})
	c.converge()
	time.Sleep(3 * tickInterval) // long enough for b to get a death notice
	if lost, died := logged.times("member lost"), logged.times("rejoined"); lost > 0 || died > 0 {
		t.Errorf("%d members were lost, %d take themselves for dead", lost, died)
	}
}

// spy is a log handler that records messages.
type spy struct {
	mu     sync.Mutex
	logged []string
}

func (s *spy) Enabled(context.Context, slog.Level) bool { return true }
func (s *spy) WithAttrs([]slog.Attr) slog.Handler       { return s }
func (s *spy) WithGroup(string) slog.Handler            { return s }

func (s *spy) Handle(_ context.Context, r slog.Record) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.logged = append(s.logged, r.Message)
	return nil
}

// times returns how many messages begin with a text.
func (s *spy) times(text string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := 0
	for _, m := range s.logged {
		if strings.HasPrefix(m, text) {
			n++
		}
	}
	return n
}

// deathOf encodes the memberlist message in which from declares name dead.
func deathOf(name, from string) []byte {
	text := func(s string) string { return string([]byte{0xa0 | byte(len(s))}) + s } // up to 31 letters
	const later = "\xcd\x03\xe8"                                                     // 1000, above any incarnation that the member has used
	return []byte("\x05\x83" + text("Incarnation") + later + text("Node") + text(name) + text("From") + text(from))
}

// sendPacket sends an unencrypted memberlist packet to a member.
func (c *cluster) sendPacket(name string, message []byte) {
	c.t.Helper()
	packet, err := memberlist.AddLabelHeaderToPacket(message, "test")
	if err != nil {
		c.t.Fatal(err)
	}
	conn, err := net.Dial("udp", netip.AddrPortFrom(c.contacts[name], uint16(c.port)).String())
	if err != nil {
		c.t.Fatal(err)
	}
	defer conn.Close()
	if _, err := conn.Write(packet); err != nil {
		c.t.Fatal(err)
	}
}
