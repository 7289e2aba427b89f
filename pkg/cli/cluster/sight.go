package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/debugpage"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/ask"
)

// Sight is the cluster as one announcer sees it, or why none could be asked.
type Sight struct {
	Plan debugpage.Plan
	Err  error
}

// Look asks the best announcer.
func (c *Cluster) Look(ctx context.Context) (s Sight) {
	a, err := c.Announcers(ctx)
	if s.Err = err; err == nil {
		s.Plan, s.Err = a.Plan(ctx, "")
	}
	return s
}

// Consider takes another announcer's page if that is the better one.
func (s *Sight) Consider(h PageResult) {
	switch {
	case h.Err != nil && s.Plan.World.Node == "":
		s.Err = h.Err
	case h.Err == nil && (s.Plan.World.Node == "" || !s.Plan.Sure()):
		*s = Sight{Plan: h.Plan}
	}
}

// Troubles returns what is wrong with nodes, nothing if that is not known.
func (s Sight) Troubles() []ask.Trouble { return ask.Troubles(s.Plan, time.Now()) }

// Silent tells whether announcers were asked and none has answered.
func (s Sight) Silent() bool { return errors.As(s.Err, new(silence)) }
