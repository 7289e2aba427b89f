package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
)

// inLab returns a cobra RunE function that attaches to the lab and calls do.
func (c *command) inLab(do func(ctx context.Context, l *lab.Lab, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		l, err := lab.Attach(c.name)
		if err != nil {
			return err
		}
		return do(cmd.Context(), l, args)
	}
}

func (c *command) cut() *cobra.Command {
	var link string
	cmd := &cobra.Command{
		Use: "cut HOST...", Short: "Pull hosts' plugs out of the switch", Args: cobra.MinimumNArgs(1),
		Long:    "Cut takes hosts off the LAN; they see that their link has no carrier.",
		Example: "  lab cut n1 n2\n  # after lab up --second-link\n  lab cut n1 --link eth0",
		RunE: c.inLab(func(ctx context.Context, l *lab.Lab, hosts []string) error {
			if link != "" {
				return l.CutLink(ctx, link, hosts...)
			}
			return l.Cut(ctx, hosts...)
		}),
	}
	cmd.Flags().StringVar(&link, "link", "", "only this link: eth0, which Kubernetes uses, or eth1 (default all)")
	return cmd
}

func (c *command) heal() *cobra.Command {
	return &cobra.Command{
		Use: "heal HOST...", Short: "Undo every cut of hosts", Args: cobra.MinimumNArgs(1),
		RunE: c.inLab(func(ctx context.Context, l *lab.Lab, hosts []string) error { return l.Heal(ctx, hosts...) }),
	}
}

func (c *command) reboot() *cobra.Command {
	var powerFor, offFor time.Duration
	cmd := &cobra.Command{
		Use: "reboot NODE", Short: "Reboot a node as systemd does", Args: cobra.ExactArgs(1),
		Long: `Reboot ends the kubelet and containerd, and sends SIGTERM to all containers. The
kernel goes on answering until the power goes. The node then starts as by "lab power-on".`,
		Example: "  lab reboot n1\n  # a slow server\n  lab reboot n1 --shutdown 1m --off 3m",
		RunE: c.inLab(func(ctx context.Context, l *lab.Lab, args []string) error {
			return l.RebootNode(ctx, args[0], powerFor, offFor)
		}),
	}
	cmd.Flags().DurationVar(&powerFor, "shutdown", lab.ShutdownTime, "the time from SIGTERM until the power goes")
	cmd.Flags().DurationVar(&offFor, "off", 10*time.Second, "how long the node stays off")
	return cmd
}

func (c *command) powerOff() *cobra.Command {
	return &cobra.Command{
		Use: "power-off NODE", Short: "Cut the power of a node, without a shutdown", Args: cobra.ExactArgs(1),
		RunE: c.inLab(func(ctx context.Context, l *lab.Lab, args []string) error { return l.KillNode(ctx, args[0]) }),
	}
}

func (c *command) powerOn() *cobra.Command {
	return &cobra.Command{
		Use: "power-on NODE", Short: "Start a node that is off", Args: cobra.ExactArgs(1),
		Long: `Power-on starts a node with the disk that it had. The links, routes, rules and tracked
connections that were added before are gone. It does not wait for the kubelet.`,
		RunE: c.inLab(func(ctx context.Context, l *lab.Lab, args []string) error { return l.ReviveNode(ctx, args[0]) }),
	}
}

func (c *command) switchOff() *cobra.Command {
	return &cobra.Command{
		Use: "switch-off", Short: "Turn the switch off: every link loses its carrier", Args: cobra.NoArgs,
		RunE: c.inLab(func(ctx context.Context, l *lab.Lab, _ []string) error { return l.SwitchOff(ctx) }),
	}
}

func (c *command) switchOn() *cobra.Command {
	var apart time.Duration
	cmd := &cobra.Command{
		Use: "switch-on", Short: "Turn the switch on again", Args: cobra.NoArgs,
		Example: "  lab switch-off; sleep 5; lab switch-on --apart 4s",
		RunE:    c.inLab(func(ctx context.Context, l *lab.Lab, _ []string) error { return l.SwitchOn(ctx, apart) }),
	}
	cmd.Flags().DurationVar(&apart, "apart", 0, "bring the nodes' ports back one by one, with this time between them (default together)")
	return cmd
}
