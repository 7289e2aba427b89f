// Command demo runs ccm-baremetal as users do, in pods on nodes with real kubelets. It creates a
// Service, kills an announcer, powers a node off and drains another. It cleans up after itself, and
// exits non-zero if a step fails.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, configuration, (*scenario).disruptions); err != nil {
		fmt.Fprintln(os.Stderr, "demo:", err)
		os.Exit(1)
	}
}

// run starts the cluster, runs the opening steps and then the steps from ending, and tears the
// cluster down.
func run(ctx context.Context, config string, ending func(*scenario) []step) (err error) {
	begin := time.Now()
	fmt.Printf("starting a cluster of three nodes while ccm-baremetal compiles\n")
	d, err := product.Up(ctx, lab.Options{Name: "demo", Nodes: 3, DefaultTimers: true}, product.Options{Config: config, Out: os.Stdout})
	if err != nil {
		return err
	}
	defer func() {
		fmt.Println("\n==> removing the nodes, network namespaces and files")
		err = errors.Join(err, d.Lab.Down())
		if err == nil {
			fmt.Printf("==> done, everything worked (%.0f s, builds included)\n", time.Since(begin).Seconds())
		}
	}()
	s := &scenario{lab: d.Lab, product: d, config: config}
	if err := runSteps(ctx, append(s.opening(), ending(s)...)); err != nil {
		last, cancel := context.WithTimeout(context.WithoutCancel(ctx), 20*time.Second)
		defer cancel()
		fmt.Printf("\n--- the pods' last log lines:\n%s", d.LastWords(last))
		return err
	}
	return nil
}
