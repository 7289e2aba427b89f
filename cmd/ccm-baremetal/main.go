// Command ccm-baremetal is a cloud controller manager for bare-metal clusters. It allocates IPs
// from pools to Services of type LoadBalancer.
//
// This package parses the flags and the environment, and sets up the k8s.io/cloud-provider
// framework. Package cloudprovider builds the controllers. Read command.go first.
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"k8s.io/component-base/cli"
	_ "k8s.io/component-base/logs/json/register"          // --logging-format=json
	_ "k8s.io/component-base/metrics/prometheus/clientgo" // metrics of the API client
	_ "k8s.io/component-base/metrics/prometheus/version"  // metric of the build

	"github.com/ccm-baremetal/ccm-baremetal/internal/input"
	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/exit"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal kills at once
	err := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	if err != nil {
		fmt.Fprintln(sanitize.NewWriter(os.Stderr), "ccm-baremetal:", err)
	}
	os.Exit(exit.Code(err))
}

// run executes the command given by args until it finishes or ctx is cancelled.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	cmd, err := newCommand(ctx)
	if err != nil {
		return err
	}
	cmd.SetContext(ctx)
	cmd.SetArgs(args)
	cmd.SetIn(input.Until(ctx, os.Stdin))
	cmd.SetOut(sanitize.NewWriter(stdout))
	cmd.SetErr(sanitize.NewWriter(stderr))
	return cli.RunNoErrOutput(cmd)
}
