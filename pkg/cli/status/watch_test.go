package status

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/spf13/cobra"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/inspect"
)

func TestWatchPrintsChangesAndOutlastsAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		var out bytes.Buffer
		cmd := &cobra.Command{}
		cmd.SetContext(ctx)
		cmd.SetOut(&out)
		cmd.SetErr(&out)
		pool := func(name string) PoolList { return PoolList{Pools: []inspect.Pool{{Name: name}}} }
		states := []string{"a", "b", "b", "down", "down", "b"}
		err := watchChanges(cmd, "name", pool("a"), func() (output.Printer, error) {
			if len(states) == 0 {
				interrupt()
				return nil, ctx.Err()
			}
			state := states[0]
			states = states[1:]
			if state == "down" {
				return nil, errors.New(state)
			}
			return pool(state), nil
		})
		if want := "b\nkubectl baremetal: down; trying again\nb\n"; err != nil || out.String() != want {
			t.Errorf("%v\n%s", err, &out)
		}
	})
}
