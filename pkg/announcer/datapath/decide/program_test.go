package decide

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// programNode is n1 in a cluster of four nodes.
type programNode struct {
	snapshot plan.Snapshot
	history  History
	now      time.Time
	stopped  bool // the program does not run
	silent   map[string]bool
	entry    Entry
}

// step applies events, which are joined by "+", and returns the resulting task. "keep" is Note with
// NeedsNotes. A node's name moves the IP to that node.
func (n *programNode) step(t *testing.T, events string) string {
	s := &n.snapshot
	n.now = n.now.Add(time.Second)
	for event := range strings.SplitSeq(events, "+") {
		switch event {
		case "n1", "n2", "n3", "n4":
			s.Services[0].Endpoints.Ready = []string{event}
		case "nobody":
			s.Services[0].Endpoints.Ready = nil
		case "5s":
			n.now = n.now.Add(5 * time.Second)
		case "5m":
			n.now = n.now.Add(5 * time.Minute)
		case "restart":
			n.history = Restore(*s, []Entry{n.entry})
		case "stop", "load":
			n.stopped = event == "stop"
		case "n2-off":
			s.Members = slices.Delete(s.Members, 1, 2)
			s.Absent = []plan.Absence{{Name: "n2", Cause: plan.CauseMachineSilent}}
			n.silent = map[string]bool{"n2": true}
		case "n2-on":
			s.Members = cluster(t, 4, "").Members
			s.Absent, n.silent = nil, nil
		case "unplug", "plug":
			s.Links = slices.Clone(s.Links)
			s.Links[0].Up = event == "plug"
			s.Members[0].Links = s.Links
			s.Services[0].Endpoints.Ready = []string{"n1", "n2"}
		default:
			t.Fatalf("unknown event %s", event)
		}
	}
	p := planOf(*s).WithProgram(!n.stopped)
	n.history = n.history.Step(n.now, p, n.silent)
	n.entry = Entry{Address: web}
	if entries := Want(p, n.history).Entries; len(entries) > 0 {
		n.entry = entries[0]
	}
	if n.entry.Task == Note && n.entry.NeedsNotes {
		return "keep"
	}
	if n.entry.NeedsNotes != (n.entry.Task == Punt) {
		t.Errorf("after %s, the entry is %+v", events, n.entry)
	}
	return map[Task]string{Ignore: "-", Note: "note", Punt: "punt"}[n.entry.Task]
}

func TestTaskOfTheProgram(t *testing.T) {
	for name, c := range map[string]struct{ configYAML, steps, want string }{
		"a planned move":                    {"", "n2 n1 5m", "note punt -"},
		"a move through no owner":           {"", "n2 nobody n1", "note note punt"},
		"the first owner":                   {"", "n1 n2 5m", "- keep note"},
		"a move back":                       {"", "n1 n2 5s+n1", "- keep punt"},
		"an election that is reversed":      {"", "n1 n2 n2 n1", "- keep keep -"},
		"a move on, and back":               {"", "n2 n1 n3 n1", "note punt keep punt"},
		"the owner loses its pod briefly":   {"", "n2 n1 nobody n1", "note punt keep punt"},
		"a failover":                        {"", "n2 n2-off+n1 n2-on", "note - -"},
		"the former owner reboots":          {"", "n2 n1 n2-off n2-on", "note punt - -"},
		"then the owner loses its pod":      {"", "n2 n1 n2-off n2-on nobody n1", "note punt - - - -"},
		"the owner restarts":                {"", "n2 n1 restart n1", "note punt - -"},
		"it first elects another node":      {"", "n1 restart+n2 n2 5s+n1", "- keep keep -"},
		"it gets the IP back much later":    {"", "n1 restart+n2 5m n1", "- keep note punt"},
		"a standby restarts":                {"", "n2 restart n1", "note note punt"},
		"the program is loaded too late":    {"", "stop+n2 load+n1", "- -"},
		"the program stops for a moment":    {"", "n2 n1 stop load", "note punt - -"},
		"it elects another while unplugged": {"", "n1 unplug plug+n1", "- - -"},
		"that node really has taken over":   {"", "n1 unplug plug+n2 n1", "- - note punt"},
		"draining is off":                   {"advertisements: [{layer2: {}, linger: 0s}]", "n2 n1", "- -"},
		"BGP":                               {byBGP, "n2 n1", "- -"},
		"layer 2 and BGP for the same IP":   {strings.Replace(byBGP, "bgp: {}", "bgp: {}, layer2: {}", 1), "n2 n1", "- -"},
		"one of two former owners dies":     {"", "n2 n3 n1 n2-off", "note note punt punt"},
	} {
		n := &programNode{snapshot: cluster(t, 4, c.configYAML), now: start}
		var got []string
		for events := range strings.FieldsSeq(c.steps) {
			got = append(got, n.step(t, events))
		}
		if got := strings.Join(got, " "); got != c.want {
			t.Errorf("%s: the steps %q give %q, want %q", name, c.steps, got, c.want)
		}
	}
}

func TestOwnerRelaysToTheLatestFormerOwnerOnlyWithoutKubeProxy(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*programNode)
		want   netip.Addr
	}{
		"Cilium alone":              {func(*programNode) {}, nodeAddress(3)},
		"kube-proxy is not checked": {func(n *programNode) { n.snapshot.Config.DataPathCheck = config.DataPathOff }, nodeAddress(3)},
		"no program":                {func(n *programNode) { n.stopped = true }, nodeAddress(2)},
		"kube-proxy answers":        {func(n *programNode) { n.snapshot.Self.Proxy = plan.ProxyAnswers }, nodeAddress(2)},
		"kube-proxy has exited":     {func(n *programNode) { n.snapshot.Self.Proxy = plan.ProxyEnded }, nodeAddress(2)},
		"n3 is in another subnet":   {func(n *programNode) { n.snapshot.Nodes[2].Addresses = nil }, nodeAddress(2)},
	} {
		n := &programNode{snapshot: cluster(t, 4, ""), now: start}
		c.change(n)
		for _, owner := range []string{"n4", "n2", "n3", "n1"} {
			n.step(t, owner)
		}
		if n.entry.First != c.want {
			t.Errorf("%s: n1 relays to %s, want %s", name, n.entry.First, c.want)
		}
	}
}

func TestOnlyAMoveFromALiveNodeWaitsForTheProgram(t *testing.T) {
	beginsToPunt := func(configYAML, steps string) bool {
		n := &programNode{snapshot: cluster(t, 4, configYAML), now: start}
		var before, after []plan.Verdict
		var table Table
		for events := range strings.FieldsSeq(steps) {
			table.Entries = []Entry{n.entry}
			n.step(t, events)
			before, after = after, plan.Decide(n.snapshot)
		}
		return table.BeginsToPunt(n.snapshot, after, plan.Diff(before, after))
	}
	if beginsToPunt("advertisements: [{layer2: {}, linger: 0s}]", "n2 n1") {
		t.Error("a move waits although draining is off")
	}
	for steps, want := range map[string]bool{
		"n2 n1": true, "n2 nobody n1": true, "nobody n1": false, "stop+n2 n1": false, "n1": false, "n1 n1": false, "n1 n2": false, "n2 n3": false, "n2 n2-off+n1": false,
	} {
		if got := beginsToPunt("", steps); got != want {
			t.Errorf("after %q: %v, want %v", steps, got, want)
		}
	}

	s := cluster(t, 2, "")
	s.Services[0].Endpoints.Ready = []string{"n2"}
	before := plan.Decide(s)
	s.Services[0].Endpoints.Ready = []string{"n1", "n2"}
	s.Members[1].Links = []plan.Link{{Name: "eth0", Default: true, Prefixes: s.Links[0].Prefixes}}
	after := plan.Decide(s)
	noting := Table{Entries: []Entry{{Address: web, Task: Note}}}
	if after[0].Owner != "n1" || noting.BeginsToPunt(s, after, plan.Diff(before, after)) {
		t.Errorf("after n2 has lost its carrier, the owner is %s, and must not wait", after[0].Owner)
	}
}
