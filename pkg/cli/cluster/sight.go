package cluster

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/debugpage"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/ask"
)

// confirmWithin is how long a node may be silent when it is asked to confirm what another
// says of it. Most such nodes are dead, so this is short.
const confirmWithin = 1500 * time.Millisecond

// Sight is the cluster as one announcer sees it, or why none could be asked.
type Sight struct {
	Plan  debugpage.Plan
	Words ask.Words // of that announcer, and of the others that were asked
	Err   error
}

// Look asks the best announcer, and has the others confirm what it says of them.
func (c *Cluster) Look(ctx context.Context) Sight {
	a, err := c.Announcers(ctx)
	if err != nil {
		return Sight{Err: err}
	}
	p, err := a.Plan(ctx, "")
	if err != nil {
		return Sight{Err: err}
	}
	return c.Confirm(ctx, p)
}

// Confirm asks the announcers that a plan misses. If one of them runs and is not heard,
// no plan is a fact, and it asks all the others too.
func (c *Cluster) Confirm(ctx context.Context, p debugpage.Plan) Sight {
	s := Sight{Plan: p, Words: ask.Words{p.World.Node: ask.WordOf(p)}}
	suspects := ask.Suspects(p)
	if len(suspects) == 0 {
		return s
	}
	c.Hear(ctx, s.Words, func(node string) bool { return slices.Contains(suspects, node) })
	if len(s.Words.Apart(p)) > 0 {
		c.Hear(ctx, s.Words, func(node string) bool { return !slices.Contains(suspects, node) })
	}
	return s
}

// Hear adds the words of the wanted nodes that it does not have yet, as far as they answer.
func (c *Cluster) Hear(ctx context.Context, words ask.Words, wanted func(node string) bool) {
	a, err := c.Announcers(ctx)
	if err != nil {
		return
	}
	a.patience = c.Patience(confirmWithin)
	a.Targets = slices.DeleteFunc(a.Targets, func(t Target) bool {
		_, known := words[t.Node]
		return known || t.Node == "" || !wanted(t.Node)
	})
	a.All(ctx, func(h PageResult) { addWord(words, h) })
}

func addWord(words ask.Words, h PageResult) {
	if notSynced, is := errors.AsType[ask.NotSynced](h.Err); is {
		words[h.Node] = ask.Word{Waiting: notSynced.Why}
	} else if h.Err == nil {
		words[h.Plan.World.Node] = ask.WordOf(h.Plan)
	}
}

// Consider takes an announcer's word, and its plan if that is the better one.
func (s *Sight) Consider(h PageResult) {
	if s.Words == nil {
		s.Words = ask.Words{}
	}
	addWord(s.Words, h)
	switch {
	case h.Err != nil && s.Plan.World.Node == "":
		s.Err = h.Err
	case h.Err == nil && (s.Plan.World.Node == "" || !s.Plan.Sure()):
		s.Plan, s.Err = h.Plan, nil
	}
}

// Troubles returns what is wrong with nodes, nothing if that is not known.
func (s Sight) Troubles() []ask.Trouble { return s.Words.Troubles(s.Plan, time.Now()) }

// Silent tells whether announcers were asked and none has answered.
func (s Sight) Silent() bool { return errors.As(s.Err, new(silence)) }
