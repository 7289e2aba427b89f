package main

import (
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/samples"
)

// routedCase is the sample cluster with one BGP router, to which n2 and n3 should advertise.
type routedCase struct {
	// sessions has one letter each for n2 and n3: up (s), down and gossiped (.), just gone down
	// (j), up with BFD down (b), up without IPv4 (m), without IPv4 for long enough to count as down
	// (M), or FRR is unreachable (?). With 6, the session has long been down, but the node has one
	// with the IPv6 peer. With B, the session is up, and the node has just booted.
	sessions string
	layer2   bool
	peer     string   // additional configuration keys for the peer
	local    []string // if set, the Services have policy Local and pods on these nodes
}

func (c routedCase) document() string {
	advertisement := "{bgp: {}}"
	if c.layer2 {
		advertisement = "{bgp: {}, layer2: {}}"
	}
	second := ""
	if strings.Contains(c.sessions, "6") {
		second = `, {name: tor6, address: "2001:db8::1", asn: 64501}`
	}
	return samples.Document + "advertisements: [" + advertisement + "]\n" +
		"bgp: {localASN: 64500, bfdProfiles: [{name: fast}], peers: [{name: tor, address: 192.0.2.1, asn: 64501" + c.peer + "}" + second + "]}\n"
}

// page returns the /debug/plan page of the member with the index self.
func (c routedCase) page(t *testing.T, self int) debugapi.Plan {
	p := samples.Plan(t)
	p.Document = c.document()
	for i, letter := range c.sessions {
		p.World.Members[1+i].NoSession = letter == '.' || letter == 'M'
		p.World.Members[1+i].Booted = letter == 'B'
		if letter == '6' {
			p.World.Members[1+i].LostSessions = plan.NewPeerFamilies(plan.PeerFamily{Peer: "tor", Family: config.IPv4})
		}
	}
	for i := range p.World.Services {
		if c.local != nil {
			p.World.Services[i].Local, p.World.Services[i].Endpoints.Ready = true, c.local
		}
	}
	p.World.Node, p.World.Self = p.World.Members[self].Name, p.World.Members[self].Standing
	samples.Redecide(t, &p)
	s, err := p.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	b := debugapi.BGPSession{Peer: "tor", State: "Established", Since: time.Now(), Advertised: plan.Peerings(s)[0].Routes}
	switch ("-" + c.sessions)[self] {
	case '-':
		b.State, b.Advertised = "Left", nil
	case '.', 'j', '6':
		b.State, b.Why, b.Advertised = "Idle", "connection refused", nil
	case '?':
		b.State, b.Why, b.Advertised, b.Unknown = "Idle", "no status from FRR", nil, true
	case 'm', 'M':
		b.Mute, b.Advertised = map[config.Family]string{config.IPv4: "no next hop"}, nil
	case 'b':
		b.BFD = "down"
	}
	p.BGP = []debugapi.BGPSession{b}
	return p
}

// run executes a plugin command against this cluster. It returns the output and any error as one
// line, whether the command failed, and the patches that it sent.
func (c routedCase) run(t *testing.T, line string) (printed string, failed bool, writes []string) {
	a := newAPI(t)
	document := v1.ConfigMap{Data: map[string]string{config.ConfigMapKey: c.document()}}
	a.objects[userPath], a.objects[acceptedPath] = document, document
	var pages []http.HandlerFunc
	for i := range 3 {
		pages = append(pages, probing(c.page(t, i), func(*debugapi.CheckedLink) {}))
	}
	out, err := command(t, append(strings.Fields(line), "--kubeconfig", a.serve(t), "--announcer-url", samples.ByNode(t, pages...))...)
	if err != nil {
		out += " " + err.Error()
	}
	return strings.Join(strings.Fields(out), " "), err != nil, a.writes()
}

func TestCheckQueriesTheNodesThatShouldAdvertise(t *testing.T) {
	for _, tt := range []struct {
		routedCase
		want string
	}{
		{routedCase{sessions: "ss"}, "ok bgp the route is sent by n2 and n3 to tor -> no node can see whether a router accepts it"},
		{routedCase{sessions: "s."}, "warn bgp the route is sent by n2 to tor; not sent by n3: tor: connection refused -> kubectl baremetal bgp --node n3"},
		{routedCase{sessions: ".j"}, "fail bgp the route is not sent by n2 and n3: tor: connection refused"},
		{routedCase{sessions: "mm"}, "fail bgp the route is not sent by n2 and n3: tor: IPv4 is left out: no next hop"},
		{routedCase{sessions: "s.", local: []string{"n3"}}, "fail bgp the route is not sent by n3:"},
		{routedCase{sessions: "..", layer2: true}, "warn bgp the route is not sent by n2 and n3"},
		{routedCase{sessions: ".?"}, "unknown bgp the route is not sent by n2: tor: connection refused; unknown for n3: tor may still have the route"},
		{routedCase{sessions: "jj", peer: ", gracefulRestart: 60s"}, "unknown bgp the route is unknown for n2 and n3"},
		{routedCase{sessions: "..", peer: ", gracefulRestart: 60s"}, "fail bgp"},
		{routedCase{sessions: "66", peer: ", gracefulRestart: 60s"}, "fail bgp"},
	} {
		if printed, failed, _ := tt.run(t, "check shop/s1"); !strings.Contains(printed, tt.want) || failed != strings.HasPrefix(tt.want, "fail") {
			t.Errorf("%+v: failed: %t, says: %s", tt, failed, printed)
		}
	}
}

func TestDrainRefusesToTakeTheLastSessionAway(t *testing.T) {
	for _, tt := range []struct {
		routedCase
		line    string
		refused bool
	}{
		{routedCase{sessions: "s."}, "drain n2", true},
		{routedCase{sessions: "s6"}, "drain n2", true},
		{routedCase{sessions: "s6"}, "drain n3", false},
		{routedCase{sessions: "s."}, "drain n2 --force", false},
		{routedCase{sessions: "s."}, "drain n3", false},
		{routedCase{sessions: "ss"}, "drain n2", false},
		{routedCase{sessions: ".."}, "drain n2", false}, // there is nothing to lose
		{routedCase{sessions: "s.", layer2: true}, "drain n2", false},
		{routedCase{sessions: "s.", local: []string{"n2", "n3"}}, "drain n2", true},
		{routedCase{sessions: "s.", local: []string{"n2"}}, "drain n2", true},
		{routedCase{sessions: "ss", local: []string{"n2"}}, "drain n2", false}, // the address follows the pod
	} {
		printed, failed, writes := tt.run(t, tt.line+" --wait=false")
		refusal := strings.Contains(printed, "node n2 has the last BGP session for 192.0.2.100, ")
		if failed != tt.refused || refusal != tt.refused || (len(writes) == 0) != tt.refused {
			t.Errorf("%+v: failed: %t, wrote %v, says: %s", tt, failed, writes, printed)
		}
	}
}

func TestCommandsShowTheWaitAfterABootAsNoProblem(t *testing.T) {
	booted := routedCase{sessions: "sB"}
	for line, want := range map[string]string{
		"members":             "n3 active (booted)",
		"members -o json":     `"booted": true`,
		"explain 192.0.2.101": "n3: Booted (it has just booted",
	} {
		if printed, _, _ := booted.run(t, line); !strings.Contains(printed, want) {
			t.Errorf("%s prints: %s", line, printed)
		}
	}
	problems := regexp.MustCompile(`\d+ (warn|fail)|(announcers|nodes|gossip|bgp|services) (warn|fail)`)
	for _, line := range []string{"status --exit-code", "doctor"} {
		want, wantFailed, _ := routedCase{sessions: "ss"}.run(t, line)
		got, failed, _ := booted.run(t, line)
		if failed != wantFailed || !slices.Equal(problems.FindAllString(got, -1), problems.FindAllString(want, -1)) {
			t.Errorf("%s prints:\n%s\nand without a boot:\n%s", line, got, want)
		}
	}
}

func TestCommandsNameWhatIsWrongWithBGP(t *testing.T) {
	for _, tt := range []struct {
		routedCase
		line, want, not string
	}{
		{routedCase{sessions: "s."}, "drain n2 --dry-run", "drain would refuse: node n2 has the last BGP session", "annotation"},
		{routedCase{sessions: "s."}, "status", "bgp warn no BGP session on n3 n3 with peer tor: connection refused", "no router has"},
		{routedCase{sessions: ".."}, "status", "bgp fail no BGP session on n2 and n3, so no router has a route to 192.0.2.100, ", "bgp warn"},
		{routedCase{sessions: "sM"}, "status", "no BGP session on n3 n3 with peer tor: IPv4: no next hop", "no router has"},
		{routedCase{sessions: "..", layer2: true}, "status", "bgp warn no BGP session on n2 and n3", "no router has"},
		{routedCase{sessions: "s6"}, "status", "bgp warn no BGP session for some IPs on n3 n3 with peer tor: connection refused", "no router has"},
		{routedCase{sessions: "66"}, "status", "bgp fail no BGP session for some IPs on n2 and n3, so no router has a route to 192.0.2.100, ", "bgp warn"},
		{routedCase{sessions: ".6"}, "status", "bgp fail no BGP session on n2, and none for some IPs on n3, so no router has a route", "bgp warn"},
		{routedCase{sessions: "66"}, "explain 192.0.2.101", "announced by nobody: no node that should advertise it has a BGP session", "advertised by"},
		{routedCase{sessions: "ss"}, "status", "controller ok", "BGP session"},
		{routedCase{sessions: "s."}, "explain 192.0.2.101", "n3: NoBGPSession", "nobody"},
		{routedCase{sessions: ".."}, "explain 192.0.2.101", "announced by nobody: no node that should advertise it has a BGP session", "advertised by"},
		{routedCase{sessions: "sb", peer: ", bfdProfile: fast"}, "doctor", "tor: BFD is not up (n3) -> turn on BFD at the router; for nodes on its own link, BIRD needs `direct`", "every peer has BFD"},
		{routedCase{sessions: "ss", peer: ", bfdProfile: fast"}, "doctor", "every peer has BFD", "single-hop"},
		{routedCase{sessions: "ss"}, "doctor", "unknown bgp-paths large replies may hang", "ok bgp-paths"},
		{routedCase{sessions: "s."}, "doctor", "unknown bgp-paths not checked: a router that keeps state", "large replies"},
		{routedCase{sessions: "s."}, "doctor", "a router's ICMP redirects tie such clients to one node", "large replies"},
	} {
		if printed, _, _ := tt.run(t, tt.line); !strings.Contains(printed, tt.want) || strings.Contains(printed, tt.not) {
			t.Errorf("%+v says: %s", tt, printed)
		}
	}
}
