package owner

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"
)

var address = netip.MustParseAddr("192.0.2.10")

// at returns a host in the subnets of both VIPs whose API server has been steadily at level l, with
// changes applied.
func at(l Level, changes ...func(*Machine)) Machine {
	m := Machine{Ready: l >= Partial, Details: Details{Known: true, Health: Health{l, l, l}, Reach: [Families]Reach{Direct, Direct}}}
	for _, change := range changes {
		change(&m)
	}
	return m
}

func hasVIP(m *Machine)   { m.Term = 2 }
func leaves(m *Machine)   { m.Leaving = true }
func passive(m *Machine)  { m.Passive = true }
func cordoned(m *Machine) { m.Cordoned = true }
func earlier(m *Machine)  { m.Details = Details{} }

func term(n uint32) func(*Machine) { return func(m *Machine) { m.Term = n } }
func reach(v4, v6 Reach) func(*Machine) {
	return func(m *Machine) { m.Reach = [Families]Reach{v4, v6} }
}

// was returns a change that adds l to the recent health levels of a host's API server.
func was(l Level) func(*Machine) {
	return func(m *Machine) {
		m.Health.Best, m.Health.Worst = max(m.Health.Best, l), min(m.Health.Worst, l)
		m.Ready = m.Health.Best >= Partial
	}
}

func TestElect(t *testing.T) {
	rank := election.Rank([]string{"a", "b"}, address)
	first, second := rank[0], rank[1]
	for name, c := range map[string]struct {
		first, second Machine
		want          string
	}{
		"no server works":                          {at(Down), at(Failing), ""},
		"one is ready":                             {at(Live), at(Ready), second},
		"one has just become ready":                {at(Down), at(Ready, was(Down)), second},
		"one is only live":                         {at(Failing), at(Live), second},
		"one that starts is not live yet":          {at(Down), at(Live, was(Failing)), ""},
		"the hash decides among equals":            {at(Ready), at(Ready), first},
		"the owner is not displaced":               {at(Ready), at(Ready, hasVIP), second},
		"an unready owner hands over":              {at(Live, hasVIP), at(Ready), second},
		"an owner may fail for a moment":           {at(Ready), at(Failing, was(Ready), hasVIP), second},
		"a challenger has just failed too":         {at(Live, was(Ready)), at(Live, hasVIP), second},
		"a challenger has only just recovered":     {at(Ready, was(Live)), at(Live, hasVIP), second},
		"an owner that is down cannot wait":        {at(Down, hasVIP), at(Ready, was(Failing)), second},
		"a closed extra port counts":               {at(Partial, hasVIP), at(Ready), second},
		"a leaving owner hands over":               {at(Ready, leaves, hasVIP), at(Live), second},
		"the owner stays if none works":            {at(Failing), at(Down, hasVIP), second},
		"a leaving machine takes nothing":          {at(Ready, leaves), at(Down, hasVIP), second},
		"a passive machine keeps nothing":          {at(Ready, passive, hasVIP), at(Down), ""},
		"the later of two owners keeps it":         {at(Ready, hasVIP), at(Ready, term(3)), second},
		"health counts more than a term":           {at(Live, term(3)), at(Ready, hasVIP), second},
		"the subnet counts more than a term":       {at(Ready, hasVIP, reach(Indirect, Indirect)), at(Ready), second},
		"the subnet counts more than readiness":    {at(Ready, reach(Indirect, Indirect)), at(Live, hasVIP), second},
		"both families count more than a term":     {at(Ready, hasVIP, reach(Direct, NoReach)), at(Ready), second},
		"readiness counts more than both families": {at(Live, hasVIP), at(Ready, reach(Direct, NoReach)), second},
		"beside an earlier build, links do not":    {at(Ready, earlier), at(Ready, hasVIP, reach(Indirect, NoReach)), second},
	} {
		c.first.Name, c.second.Name = first, second
		machines := []Machine{c.first, c.second}
		for range 2 {
			if got := Elect(machines, address); got != c.want {
				t.Errorf("%s: %+v elect %q, want %q", name, machines, got, c.want)
			}
			slices.Reverse(machines)
		}
	}
}

// electAsEarlierBuilds returns the owner that releases without Details would elect.
func electAsEarlierBuilds(machines []Machine) string {
	var best uint32
	var tied []string
	for _, m := range machines {
		score := m.Term
		if m.Ready && !m.Leaving {
			score += 1000
		}
		switch {
		case m.Passive || score == 0:
		case score > best:
			best, tied = score, []string{m.Name}
		case score == best:
			tied = append(tied, m.Name)
		}
	}
	name, _ := election.Owner(tied, address)
	return name
}

func TestElectAgreesWithEarlierBuilds(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 10_000 {
		var machines []Machine
		for _, name := range []string{"a", "b", "c", "d"} {
			m := at(Level(r.IntN(5)), was(Level(r.IntN(5))), reach(Reach(r.IntN(3)), Reach(r.IntN(3))), term(uint32(r.IntN(2)*r.IntN(4))))
			m.Name, m.Passive, m.Leaving, m.Cordoned = name, r.IntN(5) == 0, r.IntN(5) == 0, r.IntN(2) == 0
			machines = append(machines, m)
		}
		machines[0].Details, machines[0].Passive = Details{}, false
		if got, want := Elect(machines, address), electAsEarlierBuilds(machines); got != want {
			t.Fatalf("%+v elect %q, and earlier builds %q", machines, got, want)
		}
	}
}
