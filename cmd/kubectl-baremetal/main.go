// Command kubectl-baremetal is a kubectl plugin. It shows the state of ccm-baremetal and its
// announcers, and takes nodes out of service. It runs with the user's permissions, and reads the
// announcers' debug pages through port-forwarding.
//
// The code is in pkg/cli. Most commands work in four steps:
//
//  1. Package gather reads from the API server and the announcers, through package cluster.
//  2. Package model stores the results.
//  3. Package diagnose turns the model into findings.
//  4. The command's own package prints the findings with package output.
//
// command.go lists all commands. A new command gets its own package, unless another program offers
// it too: then it goes into package inspect (ccm-baremetal) or query (announcer).
package main

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/ccm-baremetal/ccm-baremetal/internal/input"
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/exit"
)

func main() {
	ctx, stop := catchSignals()
	cmd, err := execute(ctx, cluster.Arguments(os.Args), os.Stdout, os.Stderr)
	received := stop()
	if err != nil {
		fmt.Fprintln(sanitize.NewWriter(os.Stderr), "kubectl baremetal:", err)
	}
	stoppedNormally := err == nil && runsUntilInterrupted(cmd)
	if received == os.Interrupt && !stoppedNormally {
		exitByInterrupt()
	}
	os.Exit(exit.Code(err))
}

// execute runs the command in args, and returns that command when it finishes or ctx is cancelled.
func execute(ctx context.Context, args []string, stdout, stderr io.Writer) (*cobra.Command, error) {
	cmd := newCommand(sanitize.NewWriter(stderr))
	cmd.SetArgs(args)
	cmd.SetIn(input.Until(ctx, os.Stdin))
	cmd.SetOut(sanitize.NewWriter(stdout))
	if wantsColour(stdout) {
		cmd.SetOut(output.ColourWriter{Writer: sanitize.NewWriter(stdout)})
	}
	return cmd.ExecuteContextC(ctx)
}

// wantsColour reports whether w is a terminal, and the environment does not turn colour off.
func wantsColour(w io.Writer) bool {
	file, ok := w.(*os.File)
	return ok && term.IsTerminal(int(file.Fd())) && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
}
