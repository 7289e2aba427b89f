// Command demo shows ccm-baremetal at work as its users have it: nodes with kubelets,
// the product's images in pods, an ordinary Service, a dead machine, a planned move.
// It ends non-zero when any step failed, and leaves nothing behind.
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

// run makes the cluster, tells the opening and an ending, and takes the cluster down.
func run(ctx context.Context, config string, ending func(*scenario) []step) (err error) {
	begin := time.Now()
	fmt.Printf("starting a cluster of three nodes while ccm-baremetal compiles\n")
	d, err := product.Up(ctx, lab.Options{Name: "demo", Nodes: 3, DefaultTimers: true}, product.Options{Manifests: "datapath", Config: config, Out: os.Stdout})
	if err != nil {
		return err
	}
	defer func() {
		fmt.Println("\n==> cleaning up: machines, namespaces, files")
		err = errors.Join(err, d.Lab.Down())
		if err == nil {
			fmt.Printf("==> done, everything worked (%.0f s, builds included)\n", time.Since(begin).Seconds())
		}
	}()
	s := &scenario{lab: d.Lab, product: d, config: config}
	if err := runSteps(ctx, append(s.opening(), ending(s)...)); err != nil {
		last, cancel := context.WithTimeout(context.WithoutCancel(ctx), 20*time.Second)
		defer cancel()
		fmt.Printf("\n--- what the pods have said last:\n%s", d.LastWords(last))
		return err
	}
	return nil
}
