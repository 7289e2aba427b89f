package main

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ccm-baremetal/ccm-baremetal/internal/version"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/daemon"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/manifest"
)

const controlPlaneHelp = `Gives the API servers one shared IP, which works before the cluster exists.

Choose a free address in the nodes' subnet. Put the static pod on every
control-plane node before kubeadm init or kubeadm join. One node whose API
server passes /readyz announces the address and configures it on lo, behind its
own firewall. If that node or its API server fails, or the Node is cordoned,
another node takes over.

It needs Linux 5.13, the capabilities NET_ADMIN and NET_RAW, and TCP and UDP port
7960 between the nodes. It reads Nodes and writes nothing. Each node shows
the owner and its own problems at http://127.0.0.1:7961/status.

Keep the address out of your pools, or list it in nodes.excludeAddresses.`

const controlPlaneExamples = `  # on every control-plane node
  announcer control-plane manifest --address 192.0.2.10 | tee /etc/kubernetes/manifests/control-plane-address.yaml

  # then on the first one
  kubeadm init --control-plane-endpoint 192.0.2.10:6443 --upload-certs

  # both families, as a systemd unit
  announcer control-plane unit --address 192.0.2.10,2001:db8::10

  # by BGP
  announcer control-plane manifest --address 198.51.100.10 --bgp '{localASN: 64500, peers: [{name: tor, address: 192.0.2.1, asn: 64501}]}'`

// controlPlaneOptions contains the flags that all control-plane subcommands share. Renaming a flag
// is an API change.
type controlPlaneOptions struct {
	controlplane.Flags
	node string
	set  *pflag.FlagSet
}

func (o *controlPlaneOptions) add() {
	fs := o.set
	fs.StringSliceVar(&o.Addresses, "address", nil, "the shared `address`, or one of each family (required)")
	fs.Uint16Var(&o.Port, "port", 6443, "the `port` of the shared address")
	fs.Uint16Var(&o.ExtraPort, "extra-port", 0, "another TCP `port` to serve at the address, such as RKE2's 9345")
	fs.StringSliceVar(&o.Interfaces, "interface", nil, "`name` or glob of the interface for ARP and NDP; default: the one in the address's subnet")
	fs.StringVar(&o.BGP, "bgp", "", "`YAML` of the configuration's bgp section; turns ARP and NDP off unless --interface is set")
	fs.StringVar(&o.BGPAdvertisement, "bgp-advertisement", "", "`YAML` of an advertisement's bgp section, such as '{communities: [no-export]}'")
	fs.StringVar(&o.PasswordDir, "bgp-password-dir", "/etc/kubernetes/bgp", "`directory` with a file for each passwordSecret of --bgp")
	fs.StringVar(&o.Kubeconfig, "kubeconfig", "/etc/kubernetes/scheduler.conf", "`file` with credentials that may list and watch Nodes")
	fs.StringVar(&o.APIServer, "api-server", "", "`address:port` of this node's own API server; default: as in --kubeconfig")
	fs.StringVar(&o.KeyFile, "key-file", "/etc/kubernetes/pki/sa.key", "secret `file` that is identical on all nodes; the gossip key is derived from it")
	fs.Uint16Var(&o.GossipPort, "gossip-port", 7960, "TCP and UDP `port` between the nodes")
	fs.StringVar(&o.Detection, "detection", string(config.Fast), "`preset` for detecting a dead node: rapid, fast, vm, lan or wan, as in membership.detection")
	fs.BoolVar(&o.TakeOverSilent, "take-over-silent", false, "let a node without a majority take the address from a host that responds only to ARP or NDP, as a switch with ARP suppression does")
	fs.StringVar(&o.node, "node-name", os.Getenv("NODE_NAME"), "`name` of this host's Node; default: NODE_NAME, or the host name")
}

// args returns the arguments for "announcer control-plane run", with every flag that the user has
// set.
func (o *controlPlaneOptions) args() []string {
	args := []string{"control-plane", "run"}
	o.set.VisitAll(func(f *pflag.Flag) {
		value := f.Value.String()
		if list, ok := f.Value.(pflag.SliceValue); ok {
			value = strings.Join(list.GetSlice(), ",")
		}
		if f.Changed {
			args = append(args, "--"+f.Name+"="+value)
		}
	})
	return args
}

func newControlPlaneCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "control-plane", Short: "Give the API servers one address that survives a node failure",
		Long: controlPlaneHelp, Example: controlPlaneExamples,
		Args: cobra.NoArgs, RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	o := &controlPlaneOptions{set: cmd.PersistentFlags()}
	o.add()

	var image, program string
	pod := o.printer("manifest", "Print the static pod", func(w io.Writer, files []string) error {
		return manifest.Pod(w, image, o.args(), files)
	})
	pod.Flags().StringVar(&image, "image", "announcer:"+version.Tag(), "the announcer's `image`")
	unit := o.printer("unit", "Print a systemd unit to use instead of the static pod", func(w io.Writer, _ []string) error {
		return manifest.Unit(w, program, o.args())
	})
	unit.Flags().StringVar(&program, "program", "/usr/local/bin/announcer", "`path` of the announcer on the host")
	cmd.AddCommand(pod, unit, o.subcommand("run", "Announce the address; the static pod and the unit run this command", o.run))
	return cmd
}

func (o *controlPlaneOptions) subcommand(name, short string, run func(*cobra.Command, controlplane.Settings) error) *cobra.Command {
	return &cobra.Command{
		Use: name, Short: short, Long: short + ".\n\n" + controlPlaneHelp, Example: controlPlaneExamples, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			s, err := o.Check()
			if err != nil {
				return err
			}
			return run(cmd, s)
		},
	}
}

// printer returns a subcommand that calls write to print a static pod or systemd unit. write
// receives the files that the flags name. Their paths must be absolute, because the output runs
// later in a different directory.
func (o *controlPlaneOptions) printer(name, short string, write func(w io.Writer, files []string) error) *cobra.Command {
	return o.subcommand(name, short, func(cmd *cobra.Command, s controlplane.Settings) error {
		for _, path := range s.Files() {
			if !filepath.IsAbs(path) {
				return fmt.Errorf("%q: give an absolute path", path)
			}
		}
		return write(cmd.OutOrStdout(), s.Files())
	})
}

func (o *controlPlaneOptions) run(cmd *cobra.Command, s controlplane.Settings) error {
	if o.node == "" {
		host, err := os.Hostname()
		if err != nil {
			return fmt.Errorf("read the host name: %w; set --node-name", err)
		}
		o.node = strings.ToLower(host) // as the kubelet does
	}
	surviveClosedLog()
	log := slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil))
	daemon.BridgeKlog(log)
	log.Info("starting", "node", o.node, "addresses", o.Addresses, "version", version.String())
	return controlplane.Run(cmd.Context(), o.node, s, log)
}
