// Command conformance runs Kubernetes' own end-to-end tests for load balancers against the product
// in a lab. `make conformance` builds it together with the programs in the directory upstream,
// which are the only importers of Kubernetes' test framework.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

type options struct {
	lab          lab.Options
	manifests    string
	spec         string
	all          bool
	noAnnouncers bool
}

func main() {
	o := options{lab: lab.Options{DefaultTimers: true, IPv4Nodes: true, ClusterDNS: true}}
	flag.StringVar(&o.spec, "spec", "", "run only the specs that contain this `text`")
	flag.BoolVar(&o.all, "all", false, "run the long specs too, and then see one fail without announcers")
	flag.BoolVar(&o.noAnnouncers, "no-announcers", false, "remove the announcers first, so that the run fails")
	flag.StringVar(&o.manifests, "manifests", "base", "the `directory` in manifests to install")
	flag.StringVar(&o.lab.ProxyMode, "proxy-mode", lab.NFTables, "the `mode` of kube-proxy: nftables or iptables")
	flag.StringVar(&o.lab.Kubernetes, "kubernetes", "", "the `version` of the cluster, such as 1.34")
	flag.StringVar(&o.lab.Name, "name", "conformance", "the `name` of the lab")
	flag.Parse()
	if flag.NArg() > 0 {
		fmt.Fprintf(os.Stderr, "conformance: unexpected argument %q: quote a text that has blanks\n", flag.Arg(0))
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal kills at once
	if err := run(ctx, o, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "conformance:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options, out io.Writer) (err error) {
	chosen, err := choose(o.spec, o.all)
	if err != nil {
		return err
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	d, err := product.Up(ctx, o.lab, product.Options{Manifests: o.manifests, Config: configuration, Out: out})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.Lab.Down()) }()

	c := &cluster{Deployment: d, programs: filepath.Dir(self)}
	logs, err := os.MkdirTemp(c.programs, "logs-")
	if err != nil {
		return err
	}
	defer func() {
		err = errors.Join(err, c.keepLogs(logs))
		fmt.Fprintln(out, "==> the logs are in", logs)
	}()
	if err := c.prepare(ctx); err != nil {
		return err
	}
	return o.test(ctx, c, chosen, out)
}

func (o options) test(ctx context.Context, c *cluster, chosen []spec, out io.Writer) error {
	if o.noAnnouncers {
		fmt.Fprintln(out, "==> removing the announcers")
		if err := c.removeAnnouncers(ctx); err != nil {
			return err
		}
	}
	fmt.Fprintf(out, "==> %d of %d specs, on Kubernetes %s with manifests/%s\n", len(chosen), len(specs), c.Lab.Kubernetes(), o.manifests)
	if err := runSpecs(ctx, chosen, c.runSpec, out); err != nil || !o.all || o.noAnnouncers {
		return err
	}
	fmt.Fprintf(out, "==> without announcers, %q must fail\n", control.text)
	if err := c.removeAnnouncers(ctx); err != nil {
		return err
	}
	return runControl(ctx, c.runSpec, out)
}
