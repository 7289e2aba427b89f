package main

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ccm-baremetal/ccm-baremetal/internal/version"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/daemon"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/query"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/usage"
)

// options contains the command-line flags. Renaming a flag is an API change.
type options struct {
	daemon.Options
	kubeconfig   string
	bindAddress  string
	metricsPort  uint16
	debugAddress string
	logLevel     slog.Level
	logFormat    string
}

func (o *options) add(fs *pflag.FlagSet) {
	fs.SortFlags = false
	fs.StringVar(&o.Node, "node-name", os.Getenv("NODE_NAME"), "name of the Node that this announcer runs on; default: the environment variable NODE_NAME")
	fs.StringVar(&o.kubeconfig, "kubeconfig", "", "path of a kubeconfig file; default: the in-cluster configuration")
	fs.StringVar(&o.ConfigFile, "cloud-config", "", "read the configuration from this `file`, and reload it when it changes; default: from the ConfigMap ccm-baremetal-accepted")
	fs.StringVar(&o.Namespace, "namespace", "kube-system", "namespace of that ConfigMap and of the Secret ccm-baremetal-gossip")
	fs.StringVar(&o.FRRK8sNamespace, "frr-k8s-namespace", "frr-k8s-system", "namespace of frr-k8s, for the configuration's bgp.backend: frr-k8s")
	fs.BoolVar(&o.InsecureMembership, "insecure-membership", false, "gossip in clear text; anyone who reaches the gossip port can then take addresses away")
	fs.StringVar(&o.StateFile, "record", "", "`file` on the host that records this node's starts, stops and failures, so that a flapping node does not take addresses back each time; FILE.journal beside it keeps the history; default: none")
	fs.BoolVar(&o.ObserveOnly, "observe-only", false, "dry run: announce and write nothing; elect owners among the dry-run announcers, and show the result in the log, on /debug/plan and in explain")
	fs.BoolVar(&o.Datapath, "datapath", false, "maintain nftables rules for connection draining, ping, gateways, egress and source ranges; without them, node ports are open to all clients; needs the capability NET_ADMIN")
	fs.StringVar(&o.FRRDir, "frr-dir", "/run/ccm-baremetal/frr", "`directory` shared with FRR; only for bgp.backend: frr")
	fs.StringVar(&o.bindAddress, "bind-address", "", "`address` for health and metrics; /healthz is also served on 127.0.0.1, for the liveness probe; default: all")
	fs.Uint16Var(&o.metricsPort, "metrics-port", 7957, "port for /healthz, /readyz and /metrics")
	fs.StringVar(&o.debugAddress, "debug-address", "127.0.0.1:7958", "`address` and port for /debug/plan and /debug/pprof, which reveal details of the cluster")
	fs.TextVar(&o.logLevel, "log-level", slog.LevelInfo, "debug, info, warn or error")
	fs.StringVar(&o.logFormat, "log-format", "text", "text or json")
}

// check validates the flags, and returns all problems as one joined error.
func (o *options) check() error {
	var errs []error
	if o.Node == "" {
		errs = append(errs, errors.New("the node name is missing: set NODE_NAME from spec.nodeName, or --node-name"))
	}
	if _, _, err := net.SplitHostPort(o.debugAddress); err != nil {
		errs = append(errs, fmt.Errorf("--debug-address: %w", err))
	}
	if o.logFormat != "text" && o.logFormat != "json" {
		errs = append(errs, fmt.Errorf("--log-format must be text or json, not %q", o.logFormat))
	}
	return errors.Join(errs...)
}

func (o *options) endpoints() daemon.Endpoints {
	return daemon.Endpoints{
		Kubeconfig: o.kubeconfig, Public: net.JoinHostPort(o.bindAddress, strconv.Itoa(int(o.metricsPort))), Debug: o.debugAddress,
	}
}

func (o *options) logger(w io.Writer) *slog.Logger {
	handle := &slog.HandlerOptions{Level: o.logLevel}
	if o.logFormat == "json" {
		return slog.New(slog.NewJSONHandler(w, handle))
	}
	return slog.New(slog.NewTextHandler(w, handle))
}

// newCommand returns the root command with all its subcommands.
func newCommand() *cobra.Command {
	o := &options{}
	cmd := &cobra.Command{
		Use:           "announcer",
		Short:         "Announce the addresses of Services from this node",
		Long:          help,
		Example:       examples,
		Version:       version.String(),
		Args:          cobra.NoArgs,
		SilenceUsage:  true, // the usage text would bury the error
		SilenceErrors: true, // main prints the error
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := o.check(); err != nil {
				return err
			}
			surviveClosedLog()
			o.Log = o.logger(cmd.ErrOrStderr())
			return daemon.Serve(cmd.Context(), o.Options, o.endpoints())
		},
	}
	o.add(cmd.Flags())
	cmd.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		return fmt.Errorf("%w; see %s --help", err, c.CommandPath())
	})
	cmd.CompletionOptions.DisableDefaultCmd = true
	cmd.AddCommand(newControlPlaneCommand())
	cmd.AddCommand(query.Commands(query.Options{
		Program: "announcer",
		Source:  "the announcer on this node, or the one at --server, or a saved page (--file)",
		Pages:   func() query.Pages { return &query.Server{} },
	})...)
	usage.ShowOnWrongArguments(cmd.Commands()...)
	cmd.AddCommand(usage.NewVersionCommand("announcer"))
	return cmd
}
