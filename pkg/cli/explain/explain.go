// Package explain gives the commands of package ask to the plugin: explain, members, bgp
// and simulate. It adds what only the API server knows.
package explain

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/debugpage"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/ask"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/gather"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/history"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/printable"
)

// Commands returns the commands that ask an announcer.
func Commands(c *cluster.Cluster) []*cobra.Command {
	commands := ask.Commands(ask.Options{
		Program:   cluster.Program,
		Asked:     "the announcer on --node, or the first that answers, or a saved page (--file)",
		Pages:     func() ask.Pages { return cluster.NewPages(c) },
		Names:     c.Names,
		Announced: func(ctx context.Context, key string) string { return announced(ctx, c, key) },
		Marked:    func(ctx context.Context, key string) []string { return gather.MarkedPods(ctx, c, key) },
		History:   func(ctx context.Context, p debugpage.Plan) []debugpage.Entry { return history.Recent(ctx, c, p) },
	})
	for _, cmd := range commands {
		if cmd.Name() == "explain" {
			extendExplain(c, cmd)
		}
	}
	return commands
}

// extendExplain lets explain take Services as kubectl does, and say why one is
// pending. That needs no announcer.
func extendExplain(c *cluster.Cluster, cmd *cobra.Command) {
	explain := cmd.RunE
	cmd.Use = "explain ADDRESS|SERVICE|service/SERVICE|NAMESPACE/SERVICE"
	cmd.ValidArgsFunction = cluster.OnlyFirst(c.Complete(c.ServiceNames))
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		err := explain(cmd, args)
		if err == nil || cmd.Flags().Changed("file") || errors.Is(err, context.DeadlineExceeded) || c.ApiIsSilent(err) {
			return err // the API server would be as silent again
		}
		for _, name := range c.Names(args[0]) {
			switch s := gather.LookUp(cmd.Context(), c, name); {
			case len(s.Addresses) > 0:
			case s.Allocated.Status != "":
				return fmt.Errorf("the Service %s holds no address: %s: %s", name, s.Allocated.Reason, printable.Line(s.Allocated.Message))
			case s.Service != "" && errors.Is(err, ask.ErrNoAddress):
				return fmt.Errorf("the Service %s holds no address: %s", name, s.Why())
			}
		}
		return err
	}
}

// announced returns the message of a Service's condition Announced, empty if it is
// not known.
func announced(ctx context.Context, c *cluster.Cluster, key string) string {
	return gather.LookUp(ctx, c, key).Announced.Message
}
