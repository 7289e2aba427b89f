package selfstate

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/settling"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/statetable"
)

const sec = time.Second

// atHome is an election result in which n0 is both the owner and the home of an IP.
var atHome = []plan.Verdict{{Owner: "n0", Home: "n0", Eligible: 3}}

// returned creates a node that has lost power and now joins two established members.
func returned(t *testing.T) *node {
	n := newNode(t, "yyy", crashed)
	n.Cluster.Arrival.Preceded = true
	return n
}

func TestSettlingOutlastsALostAPIServer(t *testing.T) {
	n := returned(t)
	n.publishes(10*sec, "Serving Settling")
	n.APILostAt = n.now
	n.publishes(plan.NoAPIAfter-1, "Serving Settling")
	n.publishes(1, "Serving NoAPI Settling")
	n.publishes(25*sec-1, "Serving NoAPI Settling")
	n.publishes(1, "Serving NoAPI Settling Stale")
	n.APILostAt = time.Time{}
	n.publishes(0, "Serving")
}

func TestSettlingEndsIfNobodyHasAnAPIServer(t *testing.T) {
	n := returned(t)
	n.Cluster.Members, n.APILostAt = clusterOf("nnn").Members, noon
	n.publishes(30*sec-1, "Serving NoAPI Settling")
	n.publishes(1, "Serving NoAPI")
}

func TestNodeThatLeftCleanlyServesOnceItForwards(t *testing.T) {
	address := netip.MustParseAddr("192.0.2.100")
	for name, c := range map[string]struct {
		edit func(*node)
		want string
	}{
		"it forwards":              {func(*node) {}, "Serving"},
		"its connection fails":     {func(n *node) { n.Forwards = false }, "Serving Settling"},
		"its Node is not Ready":    {func(n *node) { n.Cluster.Nodes[0].Ready = false }, "Serving Settling"},
		"its Node is cordoned":     {func(n *node) { n.Cluster.Nodes[0].Cordoned = true }, "Serving Settling"},
		"a cordon drains it":       {func(n *node) { n.Cluster.Nodes[0].Cordoned, n.Cluster.Config.DrainOnCordon = true, true }, "Drained"},
		"it lacks the API server":  {func(n *node) { n.APILostAt = noon.Add(-plan.NoAPIAfter) }, "Serving NoAPI Settling"},
		"an address would go back": {func(n *node) { n.Cluster.Services[0].Homes = config.Homes{{Address: address, Node: "n0"}} }, "Serving Settling"},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t, "yyy", crashed.With(settling.Event{At: noon.Add(-time.Minute), Kind: settling.Stop}))
			n.Cluster.Arrival.Preceded = true
			n.Cluster.Services = []plan.Service{{
				ClusterIP: netip.MustParseAddr("10.96.0.7"), Ports: []plan.Port{{Protocol: plan.TCP, Number: 80}},
				Endpoints: plan.Endpoints{Ready: []string{"n1"}},
			}}
			if got := n.after(0).ServicesToProbe; len(got) != 1 || got[0].String() != "10.96.0.7:80" {
				t.Errorf("it tries %v", got)
			}
			n.RecordDecision([]plan.Verdict{{Address: address, Owner: "n1"}}, nil, plan.SysctlEffect{})
			n.Forwards = true
			c.edit(n)
			n.publishes(sec, c.want)
		})
	}
}

func TestLoneNodeSettlesUntilItMeetsAnother(t *testing.T) {
	for settle, want := range map[time.Duration]string{30 * sec: "Serving Settling", 0: "Serving"} {
		n := newNode(t, "y--", nil)
		n.Cluster.Config.Membership.Settle = settle
		n.publishes(0, "Meeting")
		if due := n.now.Add(FirstContactTimeout); !n.self.Next.Equal(due) {
			t.Errorf("the next step is due at %s, want %s", n.self.Next, due)
		}
		n.publishes(FirstContactTimeout-1, "Meeting")
		n.publishes(time.Hour, want)
		n.Cluster.Members = clusterOf("yy-").Members
		n.publishes(0, "Serving")
	}
}

func TestStrandedNeedsBothLosses(t *testing.T) {
	n := newNode(t, "yy-", nil)
	n.Cluster.Links = []plan.Link{{Findings: plan.Findings{NoGateway: true}}}
	n.publishes(time.Minute, "Serving")
	n.APILostAt = n.now
	n.publishes(0, "Serving Stranded")
	n.APILostAt = time.Time{}
	n.publishes(rejoinPeriod-1, "Serving Stranded")
	if got := n.self.Snapshot.Confidence(); got != plan.Unsure {
		t.Errorf("with a missing member it is %s", got)
	}
	n.publishes(1, "Serving")
}

func TestNotReadyCountsAfterAMinute(t *testing.T) {
	n := newNode(t, "yyy", nil)
	n.NotReady = true
	n.publishes(time.Minute-1, "Serving")
	n.publishes(1, "Serving NodeNotReady")
	n.NotReady = false
	n.publishes(0, "Serving")
}

func TestProxyCannotFlap(t *testing.T) {
	n := newNode(t, "yyy", nil)
	const up, down = "Serving", "Serving DataPathDown"
	for _, step := range []struct {
		proxy Proxy
		want  string
	}{
		{Proxy{Health: Failing, For: 10 * sec}, up}, {Proxy{Health: Recovered}, up}, {Proxy{Health: Failing, For: 15 * sec}, down},
		{Proxy{Health: Recovered, For: 55 * sec}, down}, {Proxy{Health: Failing}, down}, {Proxy{Health: Recovered, For: 55 * sec}, down},
		{Proxy{Health: Recovered, For: time.Minute}, up}, {Proxy{Health: Failing, For: 15 * sec}, down}, {Proxy{}, up},
	} {
		n.Proxy = step.proxy
		n.publishes(time.Minute, step.want)
	}
}

func TestMissingPodNetworkCountsAtOnceOnlyWithoutClients(t *testing.T) {
	for name, c := range map[string]struct {
		verdicts []plan.Verdict
		peerings []plan.Peering
		grace    time.Duration
	}{
		"an address":               {verdicts: atHome, grace: podNetworkGrace},
		"a route":                  {peerings: []plan.Peering{{Routes: []plan.Route{{}}}}, grace: podNetworkGrace},
		"a session without routes": {peerings: []plan.Peering{{}}},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t, "yyy", nil)
			n.after(0)
			n.RecordDecision(c.verdicts, c.peerings, plan.SysctlEffect{})
			if n.Cluster.Nodes[0].NetworkUnavailable = true; c.grace > 0 {
				n.publishes(c.grace-1, "Serving")
			}
			n.publishes(1, "Serving NetworkUnavailable")
			n.RecordDecision(atHome, nil, plan.SysctlEffect{}) // as the last resort
			n.publishes(0, "Serving NetworkUnavailable")
		})
	}
}

func TestElectionGetsWhatIsPublished(t *testing.T) {
	n := newNode(t, "yyy", nil)
	n.Cluster.Config.Membership.Quorum = config.QuorumMajority
	n.after(0)
	n.Cluster.Members = n.Cluster.Members[:1]
	state := n.after(0)
	if own := state.Snapshot.Members[0]; state.Unfit != plan.NoQuorum || own.Standing != state.Standing {
		t.Errorf("it publishes %+v, and is elected as %+v", state.Standing, own.Standing)
	}
	if !strings.Contains(state.Reason, "minority") {
		t.Errorf("the cause is %q", state.Reason)
	}
	if n.Cluster.Members[0].Unfit != "" {
		t.Error("it has changed its facts")
	}
}

func TestPromotionWaitsForAPingReply(t *testing.T) {
	n := returned(t)
	n.pingsLost = true
	n.publishes(31*sec, "Serving Settling")
	if got := n.self.PromotionPendingSince; !got.Equal(noon.Add(30 * sec)) {
		t.Errorf("it asks for a ping since %s", got)
	}
	n.LastPingAnswered = n.self.PromotionPendingSince.Add(-1)
	n.publishes(0, "Serving Settling")
	n.LastPingAnswered = n.self.PromotionPendingSince
	n.publishes(0, "Serving")

	n.APILostAt = n.now
	n.publishes(time.Minute, "Serving NoAPI Stale")
	n.APILostAt = time.Time{}
	n.publishes(promotionTimeout-1, "Serving Stale")
	n.publishes(1, "Serving") // the network may only allow TCP
}

// The detector publishes Settling after a death notice, even if settling is disabled.
func TestDeathIsADemotionWithoutSettling(t *testing.T) {
	n := newNode(t, "yyy", nil)
	n.Cluster.Config.Membership.Settle, n.pingsLost = 0, true
	n.publishes(sec, "Serving")
	n.Cluster.Arrival.Deaths++
	n.publishes(sec, "Serving Settling")
	n.LastPingAnswered = n.now
	n.publishes(0, "Serving")
}

func TestKeepingBeginsWithAPingReplyAndEndsWithADeath(t *testing.T) {
	n := returned(t)
	n.pingsLost = true
	n.after(0)
	n.publishes(sec, "Serving Settling")
	if !n.RecordDecision(atHome, nil, plan.SysctlEffect{}) {
		t.Error("it asks for no step")
	}
	n.publishes(sec, "Serving Settling")
	if n.RecordDecision(atHome, nil, plan.SysctlEffect{}) {
		t.Error("it asks for steps without end")
	}
	n.LastPingAnswered = n.now
	n.publishes(sec, "Serving Keeping Settling")
	n.Cluster.Arrival.Deaths++
	n.publishes(0, "Serving Settling")
}

func TestKeepingLastsWhileTheEndOfSettlingWaits(t *testing.T) {
	n := returned(t)
	n.after(0)
	n.after(0)
	n.RecordDecision(atHome, nil, plan.SysctlEffect{})
	n.publishes(sec, "Serving Keeping Settling")
	n.pingsLost = true
	n.publishes(30*sec, "Serving Keeping Settling")
}

func TestKeepingOutlivesARestart(t *testing.T) {
	n := returned(t)
	n.Cluster.Members[0].Away, n.Cluster.Members[0].Standing = true, plan.Standing{Settling: true, Keeping: true}
	n.publishes(0, "Serving Keeping Settling")
}

func TestDrainWaitsForEachHome(t *testing.T) {
	n := newNode(t, "yyy", nil)
	n.after(0)
	n.RecordDecision(slices.Repeat(atHome, 2), nil, plan.SysctlEffect{})
	n.Cluster.Nodes[0].Drain = true
	n.publishes(rehomeTimeout-1, "Rehoming")
	n.RecordDecision(atHome, nil, plan.SysctlEffect{})
	n.publishes(rehomeTimeout-1, "Rehoming")
	n.RecordDecision(nil, nil, plan.SysctlEffect{})
	n.publishes(homeSpreadDelay-1, "Rehoming")
	n.publishes(1, "Drained")
	n.Cluster.Nodes[0].Drain = false
	n.publishes(0, "Serving")
}

func TestStop(t *testing.T) {
	for _, c := range []struct {
		nodes             string
		drained, holdable bool
		want              Phase
	}{{"yyy", false, true, Restarting}, {"yyy", false, false, Leaving}, {"yyy", true, true, Leaving}, {"y--", false, true, Leaving}} {
		n := newNode(t, c.nodes, nil)
		n.Cluster.Nodes[0].Drain = c.drained
		passive := n.after(0).Passive
		if state := n.Stop(n.now, c.holdable); state.Phase != c.want || state.Passive != passive {
			t.Errorf("%+v: %s, passive: %t", c, state.Phase, state.Passive)
		}
	}
}

func TestNodeThatWasCutOffAnnouncesAgainWhenItHasRegrouped(t *testing.T) {
	for name, c := range map[string]struct {
		during, after string
		wait          time.Duration
	}{
		"it was in the majority": {"yy-", "yyy", 0},
		"all are back":           {"y--", "yyy", reannounceDelay},
		"one stays away":         {"y--", "yy-", incompleteReannounceDelay},
	} {
		n := newNode(t, "yyy", nil)
		n.after(sec)
		n.Cluster = clusterOf(c.during)
		n.after(time.Minute)
		n.Cluster = clusterOf(c.after)
		if state := n.after(0); state.Snapshot.Returns != 1 || c.wait > 0 && n.after(c.wait-1).Reannouncements != 0 {
			t.Errorf("%s: too early, it has %d returns and %d repeats", name, state.Snapshot.Returns, n.self.Reannouncements)
		}
		if first, later := n.after(1).Reannouncements, n.after(time.Hour).Reannouncements; first != 1 || later != 1 {
			t.Errorf("%s: %d repeats in time, and %d in the end", name, first, later)
		}
	}
}

func TestDepartedMembersAreKnownWhileTheirNodeExists(t *testing.T) {
	n := newNode(t, "yyy", nil)
	for _, step := range []struct{ nodes, want string }{{"yyy", ""}, {"y-y", "n1"}, {"y-y", "n1"}, {"y--", "n1 n2"}, {"yy-", "n2"}, {"yy", ""}} {
		n.Cluster = clusterOf(step.nodes)
		var got []string
		for _, m := range n.after(sec).Snapshot.Departed {
			got = append(got, m.Name)
		}
		if strings.Join(got, " ") != step.want {
			t.Errorf("with %s the departed are %v, want %s", step.nodes, got, step.want)
		}
	}
}

func TestPhaseTableInTheReadmeIsCurrent(t *testing.T) {
	rows := [][]string{{"From", "When", "To", "It then publishes"}}
	for _, row := range transitions {
		var from []string
		for _, p := range row.from {
			from = append(from, p.String())
		}
		publishes := "its rank"
		switch state := (SelfState{Phase: row.to}); {
		case !row.to.takesPart():
			publishes = "that it is passive"
		case state.Draining():
			publishes += ", and that it drains"
		case row.to == Restarting:
			publishes += ", and that it restarts"
		}
		rows = append(rows, []string{strings.Join(from, ", "), row.when, row.to.String(), publishes})
	}
	statetable.Check(t, "## Phases", rows)
}

func TestRankTableInTheReadmeIsCurrent(t *testing.T) {
	rows := [][]string{{"Finding", "When"}}
	for _, row := range rules {
		rows = append(rows, []string{"`" + words(row.finds.standing()) + "`", row.when})
	}
	statetable.Check(t, "## Rank", rows)
}
