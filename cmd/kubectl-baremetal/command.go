package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/ccm-baremetal/ccm-baremetal/internal/version"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/check"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cleanup"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/doctor"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/drain"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/dump"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/explain"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/history"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/inspect"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/status"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/ui"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/usage"
)

// newCommand returns the root command with all its subcommands.
func newCommand(stderr io.Writer) *cobra.Command {
	c := cluster.New(stderr)
	cmd := &cobra.Command{
		Use:           "kubectl-baremetal",
		Short:         "See what ccm-baremetal does, and take nodes out of service",
		Long:          help,
		Example:       examples,
		Version:       version.String(),
		Annotations:   map[string]string{cobra.CommandDisplayNameAnnotation: cluster.Program},
		SilenceUsage:  true, // the usage text would bury the error
		SilenceErrors: true, // main prints the error
	}
	cmd.SetErr(stderr)
	cmd.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		return fmt.Errorf("%w; see %s --help", err, c.CommandPath())
	})
	cmd.CompletionOptions.DisableDefaultCmd = true
	c.AddGlobalFlags(cmd.PersistentFlags())
	look := inspect.Options{Program: cluster.Program, Cluster: func() inspect.Cluster { return c }}
	cmd.AddCommand(status.NewCommand(c), status.NewPoolsCommand(c), status.NewServicesCommand(c))
	cmd.AddCommand(explain.Commands(c)...)
	cmd.AddCommand(check.NewCommand(c), history.NewCommand(c))
	cmd.AddCommand(drain.NewCommand(c), drain.NewUndrainCommand(c), drain.NewRebalanceCommand(c), doctor.NewCommand(c), dump.NewCommand(c), ui.NewCommand(c))
	usage.ShowOnWrongArguments(cmd.Commands()...) // the commands added below report wrong arguments themselves
	cmd.AddCommand(inspect.NewCheckConfigCommand(look), inspect.NewImportCommand(look), cleanup.NewCommand(look), usage.NewVersionCommand(cluster.Program))
	c.CompleteFlags(cmd)
	return cmd
}
