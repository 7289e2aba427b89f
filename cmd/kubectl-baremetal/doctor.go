package main

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/printable"
)

func newDoctorCommand(c *cluster) *cobra.Command {
	var output string
	return withOutput(&cobra.Command{
		Use:     "doctor",
		Short:   "Check for problems that keep addresses from being announced",
		Long:    doctorHelp,
		Example: doctorExamples,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			d, err := examine(cmd.Context(), c, func(pageResult) {})
			if err != nil {
				return err
			}
			if err := show(cmd, output, d); err != nil {
				return err
			}
			if d.Verdict == diagnose.Fail {
				return errors.New("a check failed")
			}
			return nil
		},
	}, &output)
}

// Print shows each check with what to do about it.
func (d diagnosis) Print(w io.Writer) error {
	var b strings.Builder
	for _, c := range d.Checks {
		fmt.Fprintf(&b, "%-7s  %-18s  %s\n", c.Verdict, c.Name, seenLines(c.Seen, 29))
		if c.Do != "" && c.Verdict != diagnose.OK {
			fmt.Fprintf(&b, "%29s-> %s\n", "", printable.Line(c.Do))
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// seenLines shows what was seen beside the name of a check: the faults of a
// document are a line each.
func seenLines(seen string, indent int) string {
	lines := strings.Split(seen, "\n")
	for i := range lines {
		lines[i] = printable.Line(lines[i])
	}
	return strings.Join(lines, "\n"+strings.Repeat(" ", indent))
}
