package lab

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab/netns"
)

// checkNamespaces returns an error if one of the lab's network namespaces already exists, because
// the lab would modify and later delete it.
func (l *Lab) checkNamespaces() error {
	for _, ns := range l.namespaces() {
		if _, err := os.Lstat(filepath.Join(netns.Dir, ns)); err == nil {
			return fmt.Errorf("there is a network namespace %s already, and it is of no lab: choose another name, or remove it by `ip netns delete %s`", ns, ns)
		}
	}
	return nil
}

// buildNetwork makes the switch and plugs every host into it.
func (l *Lab) buildNetwork(ctx context.Context) error {
	var namespaces []string
	for _, ns := range l.namespaces() {
		namespaces = append(namespaces, "netns add "+ns)
	}
	if err := ip(ctx, "", namespaces); err != nil {
		return err
	}
	if err := ip(ctx, l.switchNamespace(), l.switchCommands()); err != nil {
		return err
	}
	if err := nft(ctx, l.switchNamespace(), l.switchFirewall()); err != nil {
		return err
	}
	for _, h := range l.hosts {
		if err := l.configure(ctx, h); err != nil {
			return fmt.Errorf("configure %s: %w", h.Name, err)
		}
	}
	return nil
}

func (l *Lab) switchCommands() []string {
	var commands []string
	for _, k := range l.links(l.router()) {
		commands = append(commands, "link add "+k.lan()+" up type bridge", "link add "+k.island()+" up type bridge")
	}
	for _, h := range l.hosts {
		commands = append(commands, l.cableCommands(h)...)
	}
	return commands
}

// cableCommands make the links of a host, and plug them into the switch.
func (l *Lab) cableCommands(h Host) []string {
	var commands []string
	for _, k := range l.links(h) {
		commands = append(commands,
			fmt.Sprintf("link add %s type veth peer name %s address %s netns %s", k.port, k.device, k.MAC, h.Namespace),
			plugIn(k))
	}
	return commands
}

// renewNetwork replaces a host's network namespace with a freshly configured one. Nothing may be
// running on the host.
func (l *Lab) renewNetwork(ctx context.Context, h Host) error {
	// The kernel removes the links of a namespace only some time after the namespace.
	if err := l.onSwitch(ctx, []string{h.Name}, func(k Link) string { return "link delete " + k.port }); err != nil {
		return err
	}
	if err := ip(ctx, "", []string{"netns delete " + h.Namespace, "netns add " + h.Namespace}); err != nil {
		return err
	}
	if err := ip(ctx, l.switchNamespace(), l.cableCommands(h)); err != nil {
		return err
	}
	return l.configure(ctx, h)
}

// configure sets a host's sysctls, addresses, routes and firewall.
func (l *Lab) configure(ctx context.Context, h Host) error {
	if err := netns.Do(h.Namespace, func() error { return setSysctls(l.links(h)) }); err != nil {
		return err
	}
	if err := ip(ctx, h.Namespace, l.hostCommands(h)); err != nil {
		return err
	}
	return l.nft(ctx, h.Name, emptyFirewall)
}

func setSysctls(links []Link) error {
	settings := map[string]string{
		"ipv4/ip_forward":              "1",
		"ipv6/conf/all/forwarding":     "1",
		"ipv6/conf/default/accept_dad": "0", // addresses are usable at once

		// A namespace inherits these from the host, where systemd has turned the filter on.
		"ipv4/conf/all/rp_filter":     "0",
		"ipv4/conf/default/rp_filter": "0",
	}
	for _, k := range links {
		settings["ipv6/conf/"+k.device+"/accept_dad"] = "0"
		settings["ipv4/conf/"+k.device+"/rp_filter"] = "0"
	}
	for key, value := range settings {
		path := filepath.Join("/proc/sys/net", key)
		if err := os.WriteFile(path, []byte(value), 0); err != nil {
			return fmt.Errorf("set %s to %s: %w", path, value, err)
		}
	}
	return nil
}

func (l *Lab) hostCommands(h Host) []string {
	commands := []string{"link set lo up"}
	for _, k := range l.links(h) {
		commands = append(commands,
			fmt.Sprintf("link set %s up", k.device),
			fmt.Sprintf("address add %s/%d dev %s", k.IPv4, LANv4.Bits(), k.device),
			fmt.Sprintf("address add %s/%d dev %s nodad", k.IPv6, LANv6.Bits(), k.device))
	}
	return append(commands, l.routeCommands(h)...)
}

func (l *Lab) routeCommands(h Host) (commands []string) {
	for _, r := range l.StaticRoutes(h) {
		commands = append(commands, fmt.Sprintf("route replace %s via %s", r.Destination, r.Gateway))
	}
	return commands
}

// A Route is a static route through a host's first link.
type Route struct {
	Destination netip.Prefix
	Gateway     netip.Addr
}

// StaticRoutes returns a host's default routes, and its routes to the pods of other nodes.
func (l *Lab) StaticRoutes(h Host) []Route {
	if h.Name == Router {
		return nil
	}
	routes := []Route{
		{netip.MustParsePrefix("0.0.0.0/0"), l.router().IPv4},
		{netip.MustParsePrefix("::/0"), l.router().IPv6},
	}
	if !h.IsNode() && h.Name != ControlPlane { // the API server needs routes to pods
		return routes
	}
	if l.hasRealCNI() { // its agents connect the pods
		return routes
	}
	if l.isPodNetworkDelayed(h.Name) {
		return routes
	}
	for _, peer := range l.Nodes() {
		if peer.Name != h.Name {
			routes = append(routes, Route{peer.PodsV4, peer.IPv4}, Route{peer.PodsV6, peer.IPv6})
		}
	}
	return routes
}

// removeNetwork removes the namespaces, and with them all that is in them.
func (l *Lab) removeNetwork() error {
	var errs []error
	for _, ns := range l.namespaces() {
		if _, err := os.Lstat(filepath.Join(netns.Dir, ns)); errors.Is(err, os.ErrNotExist) {
			continue
		}
		errs = append(errs, ip(context.Background(), "", []string{"netns delete " + ns}))
	}
	return errors.Join(errs...)
}

func (l *Lab) switchNamespace() string { return l.namespace("sw") }

func (l *Lab) namespaces() []string {
	all := []string{l.switchNamespace()}
	for _, h := range l.hosts {
		all = append(all, h.Namespace)
	}
	return all
}

// ip runs a batch of iproute2 commands, inside namespace unless it is empty. It stops at the first
// error.
func ip(ctx context.Context, namespace string, commands []string) error {
	args := []string{"-batch", "-"}
	if namespace != "" {
		args = append([]string{"-n", namespace}, args...)
	}
	cmd := exec.CommandContext(ctx, "ip", args...)
	cmd.Stdin = strings.NewReader(strings.Join(commands, "\n") + "\n")
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("ip %s: %w: %s", strings.Join(args, " "), err, bytes.TrimSpace(out))
	}
	return nil
}
