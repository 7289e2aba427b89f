package subnet_test

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/txtar"

	"github.com/ccm-baremetal/ccm-baremetal/internal/subnet"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/golden"
)

// TestScenarios runs the scenarios in testdata. Each file starts with the rule that it tests, and
// contains pools and a section named "scenario". Each step ("> ...") is followed by a line for
// every pool that changed, with its subnet, verdict and addresses. NODES is a comma-separated list.
//
//	> node NODES ADDRESS          adds Nodes with an InternalIP, and its subnet on eth0
//	> set NODES INTERFACE WORD... replaces an interface's state; a WORD is ADDRESS/LENGTH, optionally
//	                              prefixed with "deprecated:" or "route:", or "virtual"
//	> silent NODES                stops their announcers from responding; "answer" undoes it
//	> delete NODES                removes Nodes
//	> starting yes|no             sets whether more announcers may be about to respond
//	> pools FILE                  applies the pools in the section FILE
//	> leader                      starts a new leader from the stored state
//
// A survey follows each step, unless the step ends with "&".
func TestScenarios(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txtar")
	if err != nil || len(files) == 0 {
		t.Fatalf("no scenarios: %v", err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txtar"), func(t *testing.T) {
			archive, err := txtar.ParseFile(file)
			if err != nil {
				t.Fatal(err)
			}
			s := &site{t: t, files: map[string]string{}, shown: map[string]string{}}
			for _, f := range archive.Files {
				s.files[f.Name] = string(f.Data)
			}
			archive.Files[len(archive.Files)-1].Data = []byte(s.play(s.files["scenario"]))
			golden.Check(t, file, string(txtar.Format(archive)))
		})
	}
}

// A site is the simulated cluster in which a scenario runs.
type site struct {
	t        *testing.T
	files    map[string]string
	hosts    []*host
	starting bool
	active   subnet.Resolution
	shown    map[string]string // the last line about each family of each pool
}

type host struct {
	subnet.Node
	interfaces []subnet.Interface
}

func (s *site) play(scenario string) string {
	var out strings.Builder
	for line := range strings.Lines(scenario) {
		step, isStep := strings.CutPrefix(line, "> ")
		if isStep || strings.HasPrefix(line, "#") {
			out.WriteString(line)
		}
		if !isStep {
			continue
		}
		step, atOnce := strings.CutSuffix(step, " &\n")
		out.WriteString(s.step(strings.Fields(step)))
		if !atOnce {
			s.follow()
			out.WriteString(s.changes())
		}
	}
	return out.String()
}

func (s *site) step(words []string) string {
	switch words[0] {
	case "pools":
		return s.edit(words[1])
	case "leader":
		c, _, err := config.LoadAccepted(s.active.Accepted)
		if err != nil {
			s.t.Fatal(err)
		}
		s.active = subnet.Restore(c, s.active.Accepted, s.active.Stored())
	case "starting":
		s.starting = words[1] == "yes"
	default:
		for name := range strings.SplitSeq(words[1], ",") {
			s.change(name, words[0], words[2:])
		}
	}
	return ""
}

func (s *site) change(name, step string, args []string) {
	i := slices.IndexFunc(s.hosts, func(m *host) bool { return m.Name == name })
	switch step {
	case "node":
		m := &host{Node: subnet.Node{Name: name, Answered: true, Addresses: []netip.Addr{netip.MustParsePrefix(args[0]).Addr()}}}
		m.set("eth0", args)
		s.hosts = append(s.hosts, m)
	case "set":
		s.hosts[i].set(args[0], args[1:])
	case "silent", "answer":
		s.hosts[i].Answered = step == "answer"
	case "delete":
		s.hosts = slices.Delete(s.hosts, i, i+1)
	default:
		s.t.Fatalf("%q is no step", step)
	}
}

func (m *host) set(name string, words []string) {
	m.interfaces = slices.DeleteFunc(m.interfaces, func(i subnet.Interface) bool { return i.Name == name })
	i := subnet.Interface{Name: name}
	for _, word := range words {
		route, isRoute := strings.CutPrefix(word, "route:")
		address, deprecated := strings.CutPrefix(word, "deprecated:")
		switch {
		case word == "virtual":
			i.Virtual = true
		case isRoute:
			i.OnLink = append(i.OnLink, netip.MustParsePrefix(route))
		default:
			i.Addresses = append(i.Addresses, subnet.Address{Prefix: netip.MustParsePrefix(address), Deprecated: deprecated})
		}
	}
	m.interfaces = append(m.interfaces, i)
}

func (s *site) survey() subnet.Survey {
	survey := subnet.Survey{Complete: !s.starting}
	for _, m := range s.hosts {
		n := m.Node
		for _, i := range m.interfaces {
			if n.Answered {
				n.Subnets = append(n.Subnets, i.Subnets()...)
			}
		}
		survey.Nodes = append(survey.Nodes, n)
	}
	return survey
}

func (s *site) edit(file string) string {
	document := []byte("apiVersion: " + config.APIVersion + "\nkind: " + config.Kind + "\npools:\n" + s.files[file])
	c, err := config.Load(document)
	if err != nil {
		s.t.Fatal(err)
	}
	next, err := s.active.Edit(c, document, s.survey())
	if err != nil {
		return "refused: " + err.Error() + "\n"
	}
	s.active = next
	return ""
}

// follow repeats the survey until the state is stable. It fails the test after three rounds,
// because each change costs an API write.
func (s *site) follow() {
	for range 3 {
		before := s.active.Stored()
		s.active = s.active.Follow(s.survey())
		if s.active.Stored() == before {
			return
		}
	}
	s.t.Fatalf("the state keeps changing: %s", s.active.Stored())
}

func (s *site) changes() string {
	var out strings.Builder
	for _, state := range s.active.States {
		pools := s.active.Config.Pools
		pool := pools[slices.IndexFunc(pools, func(p config.Pool) bool { return p.Name == state.Pool })]
		var ranges []string
		for _, r := range pool.Ranges {
			if config.FamilyOf(r.From()) == state.Family {
				ranges = append(ranges, r.String())
			}
		}
		key := state.Pool + " " + string(state.Family)
		line := strings.TrimSpace(fmt.Sprintf("%s %v %s %s", key, ranges, state.Verdict, state.Message))
		if s.shown[key] != line {
			s.shown[key] = line
			fmt.Fprintln(&out, line)
		}
	}
	return out.String()
}
