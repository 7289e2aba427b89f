package takeover

import (
	"fmt"
	"maps"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/tools/txtar"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/selfstate"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/golden"
	"github.com/ccm-baremetal/ccm-baremetal/test/statetable"
)

// TestScenarios runs the scenarios in testdata with the real election, on node n1 of three.
//
// A line that begins with a time is input, and lists entries of the events map. The indented lines
// are the resulting changes, which make update rewrites. Passes run only after events and at the
// times that State.Next returns.
func TestScenarios(t *testing.T) {
	for _, file := range scenarioFiles(t) {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txtar"), func(t *testing.T) {
			archive := readScenario(t, file)
			scenario := &archive.Files[0]
			scenario.Data = []byte(newCluster(t).play(string(scenario.Data)))
			golden.Check(t, file, string(txtar.Format(archive)))
		})
	}
}

func TestEveryRowHasAScenario(t *testing.T) {
	var scenarios string
	for _, file := range scenarioFiles(t) {
		scenarios += string(readScenario(t, file).Files[0].Data)
	}
	for _, row := range table {
		if !strings.Contains(scenarios, fmt.Sprintf("%s, by %s", row.Action, row.Name)) {
			t.Errorf("no scenario reaches the row %s", row.Name)
		}
	}
}

func TestTakeoverTableInTheReadmeIsCurrent(t *testing.T) {
	rows := [][]string{{"Row", "If", "Action"}}
	for _, row := range table {
		rows = append(rows, []string{"`" + row.Name + "`", row.Why, string(row.Action)})
	}
	statetable.Check(t, "## Takeover", rows)
}

func scenarioFiles(t *testing.T) []string {
	files, err := filepath.Glob("testdata/*.txtar")
	if err != nil || len(files) == 0 {
		t.Fatalf("scenarios: %d, %v", len(files), err)
	}
	return files
}

func readScenario(t *testing.T, file string) *txtar.Archive {
	archive, err := txtar.ParseFile(file)
	if err != nil || len(archive.Files) != 1 {
		t.Fatalf("%s: want one section, the scenario: %v", file, err)
	}
	return archive
}

// events defines the events that a scenario can contain. NODE and IP are placeholders, whose values
// are passed in order.
var events = map[string]func(c *cluster, arg []string){
	"nothing happens":             func(*cluster, []string) {},
	"show (digest|gains|refresh)": func(c *cluster, arg []string) { c.shows[arg[0]] = true },
	"IP appears with home NODE":   func(c *cluster, arg []string) { c.addService(arg[0], arg[1]) },
	"IP is deleted":               func(c *cluster, arg []string) { delete(c.services, arg[0]) },
	"IP gets home NODE":           func(c *cluster, arg []string) { c.services[arg[0]].Homes[0].Node = arg[1] },
	"IP has a TCP port": func(c *cluster, arg []string) {
		c.services[arg[0]].Ports = []plan.Port{{Protocol: plan.TCP, Number: 443}}
	},
	"IP has no pods":               func(c *cluster, arg []string) { c.services[arg[0]].Endpoints.Ready = nil },
	"IP has a pod on NODE":         func(c *cluster, arg []string) { c.services[arg[0]].Endpoints.Ready = arg[1:] },
	"IP has the policy Local":      func(c *cluster, arg []string) { c.services[arg[0]].Local = true },
	"a connection to IP works":     func(c *cluster, arg []string) { c.in.Forwarded[netip.MustParseAddr(arg[0])] = true },
	"nobody replies to the probes": func(c *cluster, _ []string) { c.probesEnd = true },

	"NODE is lost":               func(c *cluster, arg []string) { c.lost[arg[0]] = true },
	"NODE has shut down cleanly": func(c *cluster, arg []string) { c.left = append(c.left, arg[0]) },
	"NODE is back":               func(c *cluster, arg []string) { c.lost[arg[0]] = false },
	"NODE rejoins":               func(c *cluster, _ []string) { c.in.Merged = c.now },
	"NODE drains":                func(c *cluster, arg []string) { c.members[arg[0]].Draining = true },
	"NODE settles":               func(c *cluster, arg []string) { c.members[arg[0]].Settling = true },
	"NODE has settled":           func(c *cluster, arg []string) { c.members[arg[0]].Settling = false },
	"NODE has no API server":     func(c *cluster, arg []string) { c.members[arg[0]].NoAPI = true },
	"NODE stops its announcer":   func(c *cluster, arg []string) { c.hold(arg[0], true) },
	"NODE runs its announcer":    func(c *cluster, arg []string) { c.hold(arg[0], false) },
	"NODE crashes":               func(c *cluster, arg []string) { c.members[arg[0]].Away = true },
	"NODE is unreachable by ARP": func(c *cluster, arg []string) { c.members[arg[0]].Links[0].Unheard = true },
	"NODE loses its carrier":     func(c *cluster, arg []string) { c.setLink(arg[0], false, false) },
	"NODE has its carrier":       func(c *cluster, arg []string) { c.setLink(arg[0], false, true) },
	"NODE has its link up":       func(c *cluster, arg []string) { c.setLink(arg[0], true, false) },

	"NODE gossips that it agrees":               func(c *cluster, arg []string) { c.agree(arg[0]) },
	"NODE gossips no digest":                    func(c *cluster, arg []string) { c.members[arg[0]].Claims = 0 },
	"NODE reports the home of IP as unsuitable": (*cluster).reportHome,

	"IP is marked as unannounced":       func(c *cluster, arg []string) { c.services[arg[0]].Unannounced = c.services[arg[0]].Addresses },
	"NODE reports that it announces IP": func(c *cluster, arg []string) { c.report = "announcing " + arg[1] + " from " + arg[0] },

	"n1 (has|loses) its (management|storage) interface": func(c *cluster, arg []string) {
		c.eth1 = &plan.Link{Name: "eth1", Index: 3, Up: arg[0] == "has", NodeIP: arg[1] == "management"}
	},

	"gossip is slow": func(c *cluster, _ []string) { c.gossip.Spread = time.Second },

	"n1 is isolated":        func(c *cluster, _ []string) { c.isolated = true },
	"n1 reaches the others": func(c *cluster, _ []string) { c.isolated = false },
	"n1 restarts":           func(c *cluster, _ []string) { c.in.Restarting = true },
}

// patterns contains the compiled keys of events.
var patterns = func() map[string]*regexp.Regexp {
	placeholders := strings.NewReplacer("NODE", `(n\d)`, "IP", `([\d.]+)`)
	compiled := map[string]*regexp.Regexp{}
	for pattern := range events {
		compiled[pattern] = regexp.MustCompile("^" + placeholders.Replace(pattern) + "$")
	}
	return compiled
}()

// cluster simulates the cluster of a scenario, and the reconcile loop of n1.
type cluster struct {
	t          *testing.T
	began, now time.Time

	config   config.Config
	services map[string]*plan.Service // by address
	members  map[string]*plan.Member
	lost     map[string]bool
	left     []string
	isolated bool
	gossip   plan.GossipTimes
	report   string // the message of every Service's Announced condition

	eth1 *plan.Link // a second interface of n1, without clients; nil if there is none

	state     State
	in        Input
	owned     map[netip.Addr]bool // the addresses that the speaker announces as their owner
	probesEnd bool                // the speaker's probes finish without a reply in the next pass

	shows map[string]bool
	shown map[string]string // the last line about each subject
	out   strings.Builder
}

func newCluster(t *testing.T) *cluster {
	loaded, err := config.Load([]byte(config.Smallest))
	if err != nil {
		t.Fatal(err)
	}
	c := &cluster{
		t: t, config: loaded, began: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC),
		services: map[string]*plan.Service{}, members: map[string]*plan.Member{}, lost: map[string]bool{},
		shows: map[string]bool{}, shown: map[string]string{"eth0": "is up"},
	}
	c.now = c.began
	c.in.Forwarded = map[netip.Addr]bool{}
	c.in.Announced = func(string) selfstate.Condition { return selfstate.Condition{Message: c.report} }
	for _, name := range []string{"n1", "n2", "n3"} {
		c.members[name] = &plan.Member{Name: name, Rules: election.Rules}
		c.setLink(name, true, false)
	}
	return c
}

// play runs a scenario, and returns its text with the indented result lines regenerated.
func (c *cluster) play(scenario string) string {
	for line := range strings.Lines(scenario) {
		if strings.HasPrefix(line, " ") {
			continue
		}
		at, happenings, _ := strings.Cut(strings.TrimSpace(line), ": ")
		after, err := time.ParseDuration(at)
		if err != nil {
			c.t.Fatal(err)
		}
		c.runUntil(c.began.Add(after))
		c.out.WriteString(line)
		for event := range strings.SplitSeq(happenings, "; ") {
			c.apply(event)
		}
		if after == 0 {
			c.agree("n2")
			c.agree("n3")
		}
		c.pass("")
	}
	return c.out.String()
}

// runUntil advances the clock to end, running every pass that State.Next schedules before then.
func (c *cluster) runUntil(end time.Time) {
	for next := c.state.Next(c.now); !next.IsZero() && next.Before(end); next = c.state.Next(c.now) {
		c.now = next
		c.pass(fmt.Sprintf("at %gs: ", next.Sub(c.began).Seconds()))
	}
	c.now = end
}

func (c *cluster) apply(event string) {
	for pattern, do := range events {
		if match := patterns[pattern].FindStringSubmatch(event); match != nil {
			do(c, match[1:])
			return
		}
	}
	c.t.Fatalf("unknown event %q", event)
}

func (c *cluster) addService(address, home string) {
	ip := netip.MustParseAddr(address)
	c.services[address] = &plan.Service{
		Namespace: "shop", Name: address, Allocated: true, Addresses: []netip.Addr{ip},
		Homes: config.Homes{{Address: ip, Node: home}}, Endpoints: plan.Endpoints{Ready: []string{"n3"}},
	}
}

func (c *cluster) setLink(node string, up, recovering bool) {
	c.members[node].Links = []plan.Link{{
		Name: "eth0", Index: 2, MAC: "02:00:00:00:00:0" + node[1:], NodeIP: true, Default: true, Up: up, Recovering: recovering,
		Prefixes: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")},
	}}
}

func (c *cluster) localLinks() []plan.Link {
	eth0 := c.members["n1"].Links[0]
	if c.eth1 == nil {
		return []plan.Link{eth0}
	}
	eth0.NodeIP = !c.eth1.NodeIP
	return []plan.Link{eth0, *c.eth1}
}

func (c *cluster) hold(node string, allocated bool) {
	c.members[node].Away = allocated
	c.members[node].Stopped = allocated
}

// agree makes node gossip the digest of exactly the addresses that n1's election assigns to it.
func (c *cluster) agree(node string) {
	digest := plan.DigestOf(nil)
	for _, v := range plan.Decide(c.snapshot(c.members["n1"].Links)) {
		if v.Answerer() == node {
			digest = digest.With(v.Address)
		}
	}
	c.members[node].Claims = digest
}

func (c *cluster) reportHome(arg []string) {
	home := c.services[arg[1]].Homes[0]
	c.report = condition.Ownership{
		Address: home.Address, Owner: arg[0], Links: []string{"eth0"}, Home: home.Node, HomeUnsuitable: string(plan.Settling),
	}.String()
}

func (c *cluster) snapshot(links []plan.Link) plan.Snapshot {
	s := plan.Snapshot{Node: "n1", Self: c.members["n1"].Standing, Config: c.config, Links: links, Isolated: c.isolated, Gossip: c.gossip, Left: c.left}
	for _, name := range slices.Sorted(maps.Keys(c.members)) {
		s.Nodes = append(s.Nodes, plan.Node{Name: name, Ready: true})
		if !c.lost[name] {
			s.Members = append(s.Members, *c.members[name])
		}
	}
	s.Members[0].Links = links
	for _, address := range slices.Sorted(maps.Keys(c.services)) {
		service := *c.services[address]
		service.Homes = slices.Clone(service.Homes)
		s.Services = append(s.Services, service)
	}
	return s
}

// pass runs one reconcile pass like the announcer's loop, and prints the changes with the prefix
// when.
func (c *cluster) pass(when string) {
	links, reclaim := c.state.RankLinks(c.now, c.localLinks())
	before := plan.Outcome{Snapshot: c.in.Snapshot, Verdicts: c.in.Verdicts}
	c.in.Snapshot = c.snapshot(links)
	c.in.Verdicts = plan.Decide(c.in.Snapshot)
	c.in.Changes = plan.Changes(before, plan.Outcome{Snapshot: c.in.Snapshot, Verdicts: c.in.Verdicts})
	out := c.state.Step(c.now, c.in)
	c.speak(out.Announcements)
	gains, again := c.state.Confirm(func() map[netip.Addr]bool { return c.owned })

	c.show(when, "eth0", describeLink(links[0], reclaim))
	for i, order := range out.Orders {
		c.show(when, order.Address.String(), describeOrder(order, c.in.Verdicts[i], out))
	}
	if c.shows["digest"] {
		c.show(when, "the digest", c.describeDigest())
	}
	if c.shows["refresh"] {
		c.show(when, "the refresh interval", fmt.Sprint("is ", out.Announcements[0].Layer2.GratuitousRefresh))
	}
	if c.shows["gains"] {
		for _, gain := range gains {
			fmt.Fprintf(&c.out, "    %sreports the gain of %s\n", when, gain.Address)
		}
		for _, loss := range out.Lost {
			fmt.Fprintf(&c.out, "    %sreports the loss of %s\n", when, loss.Address)
		}
	}
	if again {
		c.pass(when)
	}
}

// speak simulates the layer 2 speaker. It takes an address that needs probes only when the scenario
// ends the probing.
func (c *cluster) speak(announcements []plan.Announcement) {
	owned := map[netip.Addr]bool{}
	for _, a := range announcements {
		probing := a.Action.ProbesFirst() && !c.owned[a.Address] && !c.probesEnd
		owned[a.Address] = a.Owns() && !probing
	}
	c.owned = owned
	c.probesEnd = false
}

// show prints a line about subject with the prefix when, unless text is unchanged since the last
// call for that subject.
func (c *cluster) show(when, subject, text string) {
	if c.shown[subject] != text {
		fmt.Fprintf(&c.out, "    %s%s %s\n", when, subject, text)
	}
	c.shown[subject] = text
}

func describeLink(l plan.Link, reclaim selfstate.Reclaim) string {
	switch {
	case reclaim == selfstate.Reclaiming:
		return "is reclaiming, and ranks as down"
	case reclaim == selfstate.Reclaimed:
		return "has kept its addresses, and is up"
	case l.Up:
		return "is up"
	case l.Recovering:
		return "is demoted, and ranks as down"
	}
	return "is down"
}

func describeOrder(order Order, v plan.Verdict, out Output) string {
	text := fmt.Sprintf("of nobody: %s, by %s", order.Action, order.Name)
	if v.Owner != "" {
		text = strings.Replace(text, "nobody", v.Owner, 1)
	}
	for _, a := range out.Announcements {
		if a.Address == order.Address && a.Known {
			text += ", without announcing"
		}
		if a.Address == order.Address && a.Unannounced && a.Action != plan.Yield {
			text += ", unless a foreign host has it"
		}
	}
	for _, target := range out.Untested {
		if target.Addr() == order.Address {
			text += fmt.Sprint(", testing port ", target.Port())
		}
	}
	return text
}

// describeDigest lists the addresses in the published digest, which it finds by trying all subsets.
func (c *cluster) describeDigest() string {
	addresses := slices.Sorted(maps.Keys(c.services))
	for set := range 1 << len(addresses) {
		digest := plan.DigestOf(nil)
		var names []string
		for i, address := range addresses {
			if set>>i&1 == 1 {
				digest = digest.With(netip.MustParseAddr(address))
				names = append(names, address)
			}
		}
		if digest == c.state.Digest() {
			return fmt.Sprint("has ", names)
		}
	}
	return "has an address that no Service holds"
}
