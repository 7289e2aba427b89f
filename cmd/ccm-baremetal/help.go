package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const intro = `ccm-baremetal makes bare metal behave like a cloud provider. It gives every
Service of type LoadBalancer an address from a pool and writes it into the
Service's status. The condition ccm-baremetal.io/Allocated explains the result.
The announcer, a DaemonSet, then answers for the addresses.

Nodes whose kubelet runs with --cloud-provider=external get their providerID,
addresses and labels; the others are left alone. For load balancers only:
--controllers=configuration-controller,gossip-key-controller,service-lb-controller
and for Nodes only: --controllers=*,-service-lb-controller,-gossip-key-controller

The configuration is the key config.yaml of the ConfigMap ccm-baremetal in
--namespace, or --cloud-config FILE. It is read again when it changes, and refused if it
is invalid, or would remove, change or stop announcing more than 20 %%, and more than
5, of the addresses in use. An event on the ConfigMap says why, and the last good
configuration stays active. The smallest useful one:

%s
One replica leads; the Lease ccm-baremetal says which. Health, metrics and
profiles are served by HTTPS on port 10258 (--secure-port; 7959 in the
manifests). All but health need authorization. /healthz fails while the leader
has no configuration. That suits a readiness probe. A liveness probe should use
/healthz?exclude=configuration-controller, and a startup probe the command probe.

Examples:
  # in a cluster, configured by the ConfigMap
  ccm-baremetal

  # outside of a cluster, configured by a file
  ccm-baremetal --kubeconfig admin.conf --cloud-config config.yaml

  # what is wrong with a configuration, without a cluster
  ccm-baremetal check-config config.yaml
`

// setHelp makes --help show our introduction, subcommands and own flags before the framework's long
// list of flags.
func setHelp(cmd *cobra.Command, own *pflag.FlagSet) {
	cmd.Use = "ccm-baremetal"
	cmd.Short = "Cloud controller manager for bare metal"
	cmd.SilenceUsage = true // two hundred lines of usage would hide the error
	cmd.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		return fmt.Errorf("%w; see %s --help", err, c.CommandPath())
	})
	plain := (&cobra.Command{}).HelpFunc()
	plainUsage := (&cobra.Command{}).UsageFunc()
	for _, sub := range cmd.Commands() {
		sub.SetHelpFunc(plain)
		sub.SetUsageFunc(plainUsage)
	}
	var text strings.Builder
	fmt.Fprintf(&text, intro, indent(config.Smallest))
	text.WriteString("\nCommands:\n")
	for _, sub := range cmd.Commands() {
		fmt.Fprintf(&text, "  %-14s %s\n", sub.Name(), sub.Short)
	}
	fmt.Fprintf(&text, "  %-14s %s\n", "help COMMAND", "Help about a command")
	fmt.Fprintf(&text, "\nBaremetal flags:\n\n%s\nAll other flags, at the end, are those of every cloud controller manager.", own.FlagUsagesWrapped(100))
	cmd.Long = text.String()
}

func indent(text string) string {
	return "  " + strings.ReplaceAll(strings.TrimSpace(text), "\n", "\n  ") + "\n"
}
