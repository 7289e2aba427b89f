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
The announcer, a DaemonSet, then announces the addresses by ARP, NDP or BGP.

Nodes whose kubelet runs with --cloud-provider=external get their providerID,
addresses and labels; other Nodes are left alone. To manage only load balancers:
--controllers=configuration-controller,gossip-key-controller,service-lb-controller
To manage only Nodes: --controllers=*,-service-lb-controller,-gossip-key-controller

The configuration comes from config.yaml in the ConfigMap ccm-baremetal in
--namespace, or from --cloud-config FILE, and is reloaded when it changes. It is refused
if it is invalid, would remove, change or stop announcing more than 5 addresses and
more than 20 %% of those in use, or would send an address that is in no pool to a
new BGP router. An event on the ConfigMap then gives the reason, and the last good
configuration stays active. A minimal configuration:

%s
The replicas elect a leader with the Lease ccm-baremetal. Health checks, metrics and
profiles are served over HTTPS on port 10258 (--secure-port; 7959 in the manifests).
Metrics and profiles need authorization. Use /healthz as the readiness probe: it fails
while the leader has no configuration. Use /healthz?exclude=configuration-controller
as the liveness probe, and the "probe" command as the startup probe.

Examples:
  # in a cluster, configured by the ConfigMap
  ccm-baremetal

  # outside of a cluster, configured by a file
  ccm-baremetal --kubeconfig admin.conf --cloud-config config.yaml

  # validate a configuration, without a cluster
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
	fmt.Fprintf(&text, "\nBaremetal flags:\n\n%s\nThe remaining flags, listed below, are common to all cloud controller managers.", own.FlagUsagesWrapped(100))
	cmd.Long = text.String()
}

func indent(text string) string {
	return "  " + strings.ReplaceAll(strings.TrimSpace(text), "\n", "\n  ") + "\n"
}
