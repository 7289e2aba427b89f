package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"
)

// catchSignals returns a context that SIGINT or SIGTERM cancels. A second signal kills the process
// immediately, as does any signal after stop. stop returns the signal that was caught, or nil.
func catchSignals() (ctx context.Context, stop func() os.Signal) {
	ctx, cancel := context.WithCancel(context.Background())
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	var received os.Signal
	go func() {
		received = <-signals
		signal.Stop(signals)
		if received != nil {
			// Ctrl-C also kills a program that reads the output, such as tee. The next message must not
			// kill this process, because a shell continues after SIGPIPE.
			signal.Ignore(syscall.SIGPIPE)
		}
		cancel()
	}()
	return ctx, func() os.Signal {
		signal.Stop(signals) // waits for a signal that is being delivered
		close(signals)
		<-ctx.Done()
		return received
	}
}

// runsUntilInterrupted reports whether Ctrl-C is the normal way to stop cmd.
func runsUntilInterrupted(cmd *cobra.Command) bool {
	isSet := func(flag string) bool {
		value, err := cmd.Flags().GetBool(flag)
		return err == nil && value
	}
	return isSet("watch") || cmd.Name() == "ui" && !isSet("once")
}

// exitByInterrupt kills the process with SIGINT. Only then does a shell abandon the remaining
// commands: after any exit code, even 130, "drain || true" would continue with the reboot.
func exitByInterrupt() {
	self, err := os.FindProcess(os.Getpid())
	if err == nil && self.Signal(os.Interrupt) == nil {
		time.Sleep(time.Second) // another thread may receive the signal
	}
	// A process that was started with SIGINT ignored survives it.
	os.Exit(128 + int(syscall.SIGINT))
}
