package timeline

import (
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

// lost returns a journal entry in which node loses its last BGP session for an IP. advertisers is
// the number of nodes that advertise the IP.
func lost(seconds float64, node string, advertisers int) debugapi.Entry {
	e := move(seconds, "", "", "")
	e.Kind, e.Node, e.Peer, e.Detail = debugapi.SessionDown, node, "tor", "reset"
	e.Addresses[0].Advertisers = advertisers
	return e
}

func back(seconds float64, node string) debugapi.Entry {
	e := move(seconds, "", "", "")
	e.Kind, e.Node, e.Peer = debugapi.SessionUp, node, "tor"
	return e
}

func recorded(seconds float64, kind debugapi.Kind) debugapi.Entry {
	e := move(seconds, "", "", debugapi.CauseNoSession)
	e.Kind = kind
	return e
}

func TestRouteOutages(t *testing.T) {
	const begins, ends = debugapi.NoRoute, debugapi.NoRouteEnded
	short := strings.NewReplacer(": BGP session with tor", "", " down: reset", " down", " up again", " up", " from any node, no BGP session", "")
	for name, tt := range map[string]struct {
		journals []Journal
		want     string
	}{
		"a router restarts faster than the gossip": {[]Journal{
			journal("n1", lost(10, "n1", 2), back(15, "n1")), journal("n2", lost(11, "n2", 2), back(14, "n2")),
		}, "10 n1 down | 11 n2 down | 11 no route | 14 n2 up | 14 announced again | 15 n1 up"},
		"the gossip reports a long outage too": {[]Journal{
			journal("n1", lost(10, "n1", 2), recorded(21, begins), back(60, "n1"), recorded(61, ends)),
			journal("n2", lost(10, "n2", 2), recorded(21.2, begins), recorded(61.2, ends), back(62, "n2")),
		}, "10 n1 down | 10 n2 down | 10 no route | 60 n1 up | 60 announced again | 62 n2 up"},
		"the gossip arrives after the session": {[]Journal{
			journal("n1", lost(10, "n1", 1), back(20, "n1"), recorded(20.4, begins), recorded(21, ends)),
		}, "10 n1 down | 10 no route | 20 n1 up | 20 announced again"},
		"another node keeps its session": {[]Journal{journal("n1", lost(10, "n1", 2), back(15, "n1")), journal("n2")}, "10 n1 down | 15 n1 up"},
		"the sessions are down in turn": {[]Journal{
			journal("n1", lost(10, "n1", 2), back(12, "n1")), journal("n2", lost(13, "n2", 2)),
		}, "10 n1 down | 12 n1 up | 13 n2 down"},
		"an old loss is not counted twice": {[]Journal{
			journal("n1", lost(10, "n1", 3)), journal("n2", lost(100, "n2", 2)), journal("n3"),
		}, "10 n1 down | 100 n2 down"},
		"the journals of the advertisers are missing": {[]Journal{
			journal("n3", recorded(21, begins), recorded(61, ends)), journal("n4", recorded(21.2, begins), recorded(99, ends)),
		}, "21 no route | 61 announced again"},
		"an announcer restarts while the router is down": {[]Journal{
			journal("n1", lost(10, "n1", 1), recorded(21, begins), of(40, debugapi.Up, "n1"), recorded(41, ends), recorded(51, begins), back(90, "n1"), recorded(91, ends)),
		}, "10 n1 down | 10 no route | 40 n1: announcer back | 90 n1 up | 90 announced again"},
		"two outages": {[]Journal{
			journal("n1", lost(10, "n1", 1), back(20, "n1"), lost(30, "n1", 1), recorded(41, begins)),
		}, "10 n1 down | 10 no route | 20 n1 up | 20 announced again | 30 n1 down | 30 no route"},
	} {
		if got := short.Replace(merged(tt.journals)); got != tt.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, tt.want)
		}
	}
}
