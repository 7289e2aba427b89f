package healthcheck

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// listener is a LinkMonitor with a fake clock, in a LAN with the neighbours a, b and c.
type listener struct {
	*LinkMonitor
	lan    LAN
	now    time.Time
	probed LinkProbes
}

// newListener returns a listener that has had replies from all neighbours, and from the hosts named
// in also.
func newListener(also string) *listener {
	lan := LAN{Neighbours: []Neighbour{{MAC: "a"}, {MAC: "b"}, {MAC: "c"}}, MissThreshold: 12}
	l := &listener{LinkMonitor: NewLinkMonitor(lan, false), lan: lan, now: time.Unix(0, 0)}
	l.run(10*time.Second, "a b c "+also)
	return l
}

// run advances the clock while the named hosts answer every probe.
func (l *listener) run(long time.Duration, answering string) {
	hosts := strings.Fields(answering)
	for end := l.now.Add(long); l.now.Before(end); l.now = l.now.Add(TickInterval) {
		l.probed = l.Step(l.now, l.lan, LinkProbes{
			Neighbours: slices.DeleteFunc(l.probed.Neighbours, func(mac string) bool { return !slices.Contains(hosts, mac) }),
			Gateway:    l.probed.Gateway && slices.Contains(hosts, "gateway"),
		})
	}
}

func TestLinkMonitorReportsOnlyWhileItsOwnLinkWorks(t *testing.T) {
	for name, test := range map[string]struct{ gateway, answering, want string }{
		"one neighbour is silent":      {"gateway", "a b gateway", "c"},
		"the gateway is silent too":    {"gateway", "a b", ""},
		"there never was a gateway":    {"", "a b", "c"},
		"half of the nodes are silent": {"gateway", "a gateway", ""},
	} {
		l := newListener(test.gateway)
		l.run(10*time.Second, test.answering)
		if got := strings.Join(l.Findings().Misses, " "); got != test.want {
			t.Errorf("%s: it reports %q, want %q", name, got, test.want)
		}
	}
}

func TestLinkMonitorAcceptsAReportUnlessItsLinkWorks(t *testing.T) {
	for answering, want := range map[string]bool{"": true, "a": true, "a b": false, "gateway": false} {
		l := newListener("gateway")
		l.lan.Reported = true
		if l.run(10*time.Second, answering); l.Findings().Unheard != want {
			t.Errorf("%q answer: unheard is %t, want %t", answering, !want, want)
		}
	}
}

// The neighbour has two interfaces in this LAN. Its announcer stops before the unreachable
// interface was ever probed.
func TestLinkMonitorIgnoresAnIdleLinkThatItHasNeverProbed(t *testing.T) {
	l := newListener("")
	l.lan.Neighbours = append(l.lan.Neighbours, Neighbour{MAC: "d", Idle: true, Unheard: true})
	if l.run(10*time.Second, "a b c"); len(l.Findings().Misses) > 0 || l.Findings().NoNeighbour {
		t.Errorf("it finds %+v, want nothing", l.Findings())
	}
}

func TestLinkMonitorTrustsALinkAgainAfterHalfAMinute(t *testing.T) {
	l := newListener("gateway")
	l.lan.Reported = true
	l.run(10*time.Second, "")
	l.lan.Reported = false
	if l.run(29*time.Second, "a b c gateway"); !l.Findings().Unheard {
		t.Error("the link counts as heard after 29 s")
	}
	if l.run(4*time.Second, "a b c gateway"); l.Findings().Unheard {
		t.Error("the link is still unheard after 33 s")
	}
}

// Switch ports may be isolated from each other.
func TestLinkMonitorNeverReportsANeighbourThatNeverAnswered(t *testing.T) {
	l := newListener("gateway")
	l.lan.Neighbours = append(l.lan.Neighbours, Neighbour{MAC: "d"})
	if l.run(5*time.Minute, "a b c gateway"); len(l.Findings().Misses) > 0 {
		t.Errorf("it reports %v", l.Findings().Misses)
	}
}

// This process has just started, and another member reports d. On interfaces without addresses, d
// may be in another LAN.
func TestLinkMonitorConfirmsAnotherMembersReport(t *testing.T) {
	for node, want := range map[string]string{"unheard": "d", "heard": ""} {
		l := newListener("")
		l.lan.Neighbours[0].Node = "heard"
		l.lan.Neighbours = append(l.lan.Neighbours, Neighbour{Node: node, MAC: "d", Missed: true})
		l.run(2*time.Second, "a b c")
		if got := strings.Join(l.Findings().Misses, " "); got != want {
			t.Errorf("with a link of the %s node it reports %q, want %q", node, got, want)
		}
		if l.run(secondHandExpiry, "a b c"); len(l.Findings().Misses) > 0 {
			t.Errorf("with a link of the %s node it keeps reporting %q", node, l.Findings().Misses)
		}
	}
}
