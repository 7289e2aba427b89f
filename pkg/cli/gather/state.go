package gather

import (
	"context"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/inspect"
)

// State is what the API server and the announcers say of Services and nodes. All commands
// that judge a Service begin with it, so they agree.
type State struct {
	cluster.Sight
	Fleet diagnose.Known[diagnose.Fleet]

	Allocations inspect.Allocations
	NoPools     error // why the Allocations are not known

	Services []Service
	Others   []Other
}

// State reads the Services of a namespace, or of all. If they cannot be listed, it returns
// the rest with the error.
func (g Gatherer) State(ctx context.Context, namespace string) (s State, err error) {
	cluster.Together(
		func() {
			s.Sight = g.cluster.Look(ctx)
			s.Fleet = g.Fleet(ctx, s.Sight)
		},
		func() {
			s.Allocations, s.NoPools = g.Allocations(ctx)
			s.Services, s.Others, err = g.services(ctx, namespace, s.Allocations)
		},
	)
	g.Examine(ctx, s.Services, s.Sight, s.Fleet.Value)
	return s, err
}
