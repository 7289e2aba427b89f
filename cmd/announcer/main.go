// Command announcer runs on every node, and attracts the traffic for the IPs of LoadBalancer
// Services. Either one node responds to ARP or NDP for each IP, or all eligible nodes advertise it
// by BGP.
//
// This package is only the command line. Read command.go first: it turns flags into the options of
// package daemon, which wires the program, and adds the commands of package query. controlplane.go
// contains the control-plane command.
//
// With --observe-only the announcer does a dry run with the real code. Package dryrun blocks writes
// in the API transport, and the speakers open no sockets. A dry-run announcer does not touch the
// node's state file, and gossips only with other dry-run announcers, under a separate label. It
// treats the pool addresses in a Service's status as adopted. (A dry-run controller takes no
// Lease.)
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/ccm-baremetal/ccm-baremetal/internal/input"
	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal exits immediately
	if err := run(ctx, os.Args[1:], os.Stdout, os.Stderr); err != nil {
		fmt.Fprintln(sanitize.NewWriter(os.Stderr), "announcer:", err)
		os.Exit(1)
	}
}

// surviveClosedLog keeps a daemon running when nothing reads its output any more. In a reboot,
// containerd's shim exits together with the container, and the next log line would kill the daemon
// before it has handed its IPs over. Commands that only print must not call it, because SIGPIPE ends
// them quietly in a pipeline.
func surviveClosedLog() { signal.Ignore(syscall.SIGPIPE) }

// run executes the command given by args until it finishes or ctx is cancelled.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	cmd := newCommand()
	cmd.SetArgs(args)
	cmd.SetIn(input.Until(ctx, os.Stdin))
	cmd.SetOut(sanitize.NewWriter(stdout))
	cmd.SetErr(stderr)
	return cmd.ExecuteContext(ctx)
}
