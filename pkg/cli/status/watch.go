package status

import (
	"context"
	"fmt"
	"reflect"
	"time"

	"github.com/spf13/cobra"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/gather"
)

// watchInterval is the polling interval of --watch.
const watchInterval = 2 * time.Second

// watchable sets cmd's RunE to print the result of read, adds the --output and --watch flags, and
// returns cmd.
func watchable(c *cluster.Cluster, cmd *cobra.Command, read func(context.Context, *gather.Reader) (output.Printer, error)) *cobra.Command {
	format := output.NewFlag()
	watch := cmd.Flags().BoolP("watch", "w", false, "print again after each change, until Ctrl-C")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		r, err := gather.New(c)
		if err != nil {
			return err
		}
		next := func() (output.Printer, error) { return read(cmd.Context(), r) }
		first, err := next()
		if err != nil {
			return err
		}
		if err := output.Write(cmd.OutOrStdout(), format.Format, first); err != nil || !*watch {
			return err
		}
		return watchChanges(cmd, format.Format, first, next)
	}
	cmd.Flags().VarP(format, "output", "o", format.Usage())
	return cmd
}

// watchChanges polls next until the command is interrupted, and prints each result that differs
// from the previous one. last is the result that was already printed. Of consecutive errors it
// reports only the first, and keeps polling.
func watchChanges(cmd *cobra.Command, format output.Format, last output.Printer, next func() (output.Printer, error)) error {
	separator := map[output.Format]string{output.Text: "\n", output.Wide: "\n", output.YAML: "---\n"}[format]
	for {
		select {
		case <-cmd.Context().Done():
			return nil
		case <-time.After(watchInterval):
		}
		switch value, err := next(); {
		case cmd.Context().Err() != nil:
		case err != nil && last != nil:
			cmd.PrintErrf("%s: %v; trying again\n", cluster.Program, err)
			last = nil
		case err == nil && !reflect.DeepEqual(value, last):
			last = value
			fmt.Fprint(cmd.OutOrStdout(), separator)
			if err := output.Write(cmd.OutOrStdout(), format, value); err != nil {
				return err
			}
		}
	}
}
