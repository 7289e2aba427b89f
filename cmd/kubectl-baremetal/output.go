package main

import (
	"context"
	"fmt"
	"io"
	"reflect"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/ask"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/printable"
)

// watchEvery is how often --watch looks.
const watchEvery = 2 * time.Second

// withOutput adds the flag --output.
func withOutput(cmd *cobra.Command, output *string) *cobra.Command {
	cmd.Flags().StringVarP(output, "output", "o", "text", ask.FormatUsage)
	return cmd
}

// show prints a value as the flag --output says, in colour on a terminal.
func show(cmd *cobra.Command, output string, value ask.Printer) error {
	raw := printable.Raw(cmd.OutOrStdout())
	judged, ok := value.(interface{ verdicts() verdicts })
	if !ok || !ask.IsText(output) || !wantsColour(raw) {
		return ask.Write(cmd.OutOrStdout(), output, value)
	}
	var safe strings.Builder // so the only escape sequences are ours
	if err := ask.Write(printable.NewWriter(&safe), output, value); err != nil {
		return err
	}
	_, err := io.WriteString(raw, judged.verdicts().paint(safe.String()))
	return err
}

// watchable makes a command print what read returns, with --output and --watch.
func (c *cluster) watchable(cmd *cobra.Command, read func(context.Context, gatherer) (ask.Printer, error)) *cobra.Command {
	var output string
	watch := cmd.Flags().BoolP("watch", "w", false, "print again after each change, until Ctrl-C")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		client, err := c.Client()
		if err != nil {
			return err
		}
		next := func() (ask.Printer, error) { return read(cmd.Context(), gatherer{client, c.installed}) }
		first, err := next()
		if err != nil {
			return err
		}
		if err := show(cmd, output, first); err != nil || !*watch {
			return err
		}
		return watchChanges(cmd, output, first, next)
	}
	return withOutput(cmd, &output)
}

// watchChanges prints each value that differs from the last until the command is
// interrupted. It reports an outage once, and goes on.
func watchChanges(cmd *cobra.Command, output string, last ask.Printer, next func() (ask.Printer, error)) error {
	separator := map[string]string{"text": "\n", "wide": "\n", "yaml": "---\n"}[output]
	for {
		select {
		case <-cmd.Context().Done():
			return nil
		case <-time.After(watchEvery):
		}
		switch value, err := next(); {
		case cmd.Context().Err() != nil:
		case err != nil && last != nil:
			cmd.PrintErrf("%s: %v; trying again\n", program, err)
			last = nil
		case err == nil && !reflect.DeepEqual(value, last):
			last = value
			fmt.Fprint(cmd.OutOrStdout(), separator)
			if err := show(cmd, output, value); err != nil {
				return err
			}
		}
	}
}

// age says how long ago something was, as kubectl does; "-" for the zero time.
func age(then, now time.Time) string {
	if then.IsZero() {
		return "-"
	}
	return duration.HumanDuration(max(0, now.Sub(then)))
}
