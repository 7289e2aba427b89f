// Package usage contains the command-line parts that all three programs share: the error messages
// for wrong arguments, and the version command.
package usage

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ccm-baremetal/ccm-baremetal/internal/version"
)

// ShowOnWrongArguments makes the commands report missing or extra arguments with their usage line,
// instead of cobra's "accepts 1 arg(s)". Their Args functions must check only the number of
// arguments.
func ShowOnWrongArguments(commands ...*cobra.Command) {
	for _, cmd := range commands {
		if cmd.HasSubCommands() {
			ShowOnWrongArguments(cmd.Commands()...)
		} else if cmd.Args != nil {
			cmd.Args = withUsage(cmd.Args)
		}
	}
}

func withUsage(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if check(cmd, args) == nil {
			return nil
		}
		line := strings.TrimSuffix(cmd.UseLine(), " [flags]")
		for accepted := len(args) - 1; accepted >= 0; accepted-- {
			if check(cmd, args[:accepted]) == nil {
				return fmt.Errorf("unexpected argument %q; usage: %s", args[accepted], line)
			}
		}
		return fmt.Errorf("missing argument; usage: %s", line)
	}
}

// NewVersionCommand returns the version command. program is the name to print, such as "kubectl
// baremetal".
func NewVersionCommand(program string) *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version of this program",
		Long: `Print the release and the commit of this program, as --version does. It does not
contact a cluster. kubectl baremetal doctor shows the versions that run there.`,
		Example: "  " + program + " version",
		Args:    withUsage(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := fmt.Fprintln(cmd.OutOrStdout(), program, "version", version.String())
			return err
		},
	}
}
