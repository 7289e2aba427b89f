package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
)

// A debugPage contains the fields of an announcer's /debug/plan page that the tests use.
type debugPage struct {
	Error, Document string
	ObserveOnly     bool
	Answering, BGP  []json.RawMessage
	World           struct {
		Isolated bool
		Services []struct{ Namespace, Name string }
		Members  []debugMember
		Nodes    []struct {
			Name         string
			Drain, Ready bool
		}
	}
}

// A debugMember is an announcer's view of a member, which may be the announcer itself.
type debugMember struct {
	Name, Config, Unfit                       string
	Passive, Draining, Settling, Stale, NoAPI bool
	Away, NoEcho                              bool
	Links                                     []struct{ Up bool }
}

// debug reads the debug page of a node's announcer.
func debug(ctx context.Context, node string) (debugPage, error) {
	var p debugPage
	text, err := installed.Debug(ctx, node, "/debug/plan")
	if err != nil {
		return p, err
	}
	if err := json.Unmarshal([]byte(text), &p); err != nil {
		return p, fmt.Errorf("the debug page of %s: %w", node, err)
	}
	return p, nil
}

// sees returns an error unless the announcer's members are exactly want, ignoring passive members
// and stopped announcers.
func (p debugPage) sees(want ...string) error {
	var all []string
	for _, m := range p.World.Members {
		if !m.Passive && !m.Away {
			all = append(all, m.Name)
		}
	}
	if !sameNames(all, want) {
		return fmt.Errorf("it sees %v", all)
	}
	return nil
}

// linkDown reports whether any of the member's interfaces counts as down. A reconnected interface
// counts as up after five seconds.
func (m debugMember) linkDown() bool {
	return slices.ContainsFunc(m.Links, func(l struct{ Up bool }) bool { return !l.Up })
}

// idle returns an error if the page differs from the expected idle state. It also adds each member
// to configs, under the configuration that the member uses.
func (p debugPage) idle(configs map[string][]string) error {
	w := p.World
	switch {
	case p.Error != "" || p.ObserveOnly || w.Isolated:
		return fmt.Errorf("error %q, only observes: %v, isolated: %v", p.Error, p.ObserveOnly, w.Isolated)
	case p.Document != document:
		return fmt.Errorf("it acts on\n%s", p.Document)
	case len(w.Services)+len(p.Answering)+len(p.BGP) > 0:
		return fmt.Errorf("it knows the Services %v, answers for %s, and has the sessions %s", w.Services, p.Answering, p.BGP)
	}
	for _, m := range w.Members {
		if m.Passive || m.NoEcho || m.Draining || m.Settling || m.Stale || m.NoAPI || m.Unfit != "" || m.linkDown() {
			return fmt.Errorf("it sees %+v", m)
		}
		if !slices.Contains(configs[m.Config], m.Name) {
			configs[m.Config] = append(configs[m.Config], m.Name)
		}
	}
	var known []string
	for _, n := range w.Nodes {
		known = append(known, n.Name)
		if n.Drain || !n.Ready {
			return fmt.Errorf("it knows of the node %+v", n)
		}
	}
	if !sameNames(known, names()) {
		return fmt.Errorf("it knows the nodes %v", known)
	}
	return p.sees(names()...)
}
