package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/ask"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cleanup"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/inspect"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/version"
)

const program = "kubectl baremetal"

// newCommand returns the whole command line.
func newCommand() *cobra.Command {
	c := newCluster()
	cmd := &cobra.Command{
		Use:           "kubectl-baremetal",
		Short:         "See what ccm-baremetal does, and take nodes out of service",
		Long:          help,
		Example:       examples,
		Version:       version.String(),
		Annotations:   map[string]string{cobra.CommandDisplayNameAnnotation: program},
		SilenceUsage:  true, // it would hide the error
		SilenceErrors: true, // main prints it
	}
	cmd.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		return fmt.Errorf("%w; see %s --help", err, c.CommandPath())
	})
	cmd.CompletionOptions.DisableDefaultCmd = true
	c.addFlags(cmd.PersistentFlags())
	look := inspect.Options{Program: program, Cluster: func() inspect.Cluster { return c }}
	cmd.AddCommand(newStatusCommand(c), newPoolsCommand(c), newServicesCommand(c))
	questions := ask.Commands(ask.Options{
		Program:   program,
		Asked:     "the announcer on --node, or the first that answers, or a saved page (--file)",
		Pages:     func() ask.Pages { return &pages{cluster: c} },
		Names:     c.names,
		Announced: c.announced,
		Marked:    c.markedPods,
		History:   c.recent,
	})
	for _, question := range questions {
		if question.Name() == "explain" {
			c.extendExplain(question)
		}
	}
	cmd.AddCommand(questions...)
	cmd.AddCommand(newCheckCommand(c), newHistoryCommand(c))
	cmd.AddCommand(newDrainCommand(c), newUndrainCommand(c), newRebalanceCommand(c), newDoctorCommand(c), newDumpCommand(c), newUICommand(c))
	cmd.AddCommand(inspect.NewCheckConfigCommand(look), inspect.NewImportCommand(look), cleanup.NewCommand(look))
	c.completeFlags(cmd)
	return cmd
}
