package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// systemdRoot is where scripts/need unpacks Debian's systemd.
const systemdRoot = "/opt/systemd"

// networkdBus is a D-Bus for networkd alone. Abstract names belong to the network namespace.
const networkdBus = "unix:abstract=networkd"

const networkdBusConfig = `<busconfig><listen>` + networkdBus + `</listen><auth>EXTERNAL</auth><policy context="default">
<allow user="*"/><allow own="*"/><allow send_destination="*"/><allow receive_sender="*"/></policy></busconfig>`

// confineNetworkd runs a program in a mount namespace of its own, where it sees neither the
// sockets nor the configuration of this machine's systemd. $1 has its files. With a read-only
// /sys, networkd does not wait for udev.
const confineNetworkd = `
mount -t tmpfs none /run
for directory in /etc/systemd /lib/systemd/network /usr/local/lib/systemd; do
	[ ! -d $directory ] || mount -t tmpfs none $directory
done
mount -o remount,bind,ro /sys
mount --bind "$1/passwd" /etc/passwd
install -D -m 644 -t /run/systemd/network "$1"/*.network
shift
exec "$@"`

// A Networkd is the real systemd-networkd on one host. Unlike the lab's own configuration, it
// removes a link's addresses and routes while the link has no carrier.
type Networkd struct {
	lab       *Lab
	host      Host
	dir       string     // its configuration
	processes []*Process // D-Bus and networkd, if they were started
}

// StartNetworkd lets systemd-networkd manage a host's links, with the addresses and routes that
// they already have. settings are additional lines for each [Network] section. It runs until Stop
// is called or the lab goes down.
func (l *Lab) StartNetworkd(ctx context.Context, host Host, settings ...string) (*Networkd, error) {
	if _, err := os.Stat(systemdRoot + "/bin/networkctl"); err != nil {
		return nil, fmt.Errorf("%w; scripts/need unpacks systemd there", err)
	}
	n := &Networkd{lab: l, host: host, dir: filepath.Join(l.dir, "networkd", host.Name)}
	if err := n.writeFiles(settings); err != nil {
		return nil, err
	}
	if err := n.start(ctx); err != nil {
		return nil, errors.Join(err, n.Stop())
	}
	return n, nil
}

func (n *Networkd) writeFiles(settings []string) error {
	files := map[string]string{
		"bus.conf": networkdBusConfig,
		"passwd":   "root:x:0:0::/:/bin/sh\nsystemd-network:x:998:998::/:/bin/false\n",
	}
	for _, k := range n.lab.links(n.host) {
		files[k.device+".network"] = n.networkFile(k, settings)
	}
	if err := os.MkdirAll(n.dir, 0o755); err != nil {
		return err
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(n.dir, name), []byte(text), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// networkFile returns the systemd.network file of one link.
func (n *Networkd) networkFile(k Link, settings []string) string {
	var file strings.Builder
	fmt.Fprintf(&file, "[Match]\nName=%s\n", k.device)
	fmt.Fprintf(&file, "[Network]\nIPv6AcceptRA=no\n%s\n", strings.Join(settings, "\n"))

	// The lab's addresses have no broadcast address. systemd 252 would try to add one forever.
	fmt.Fprintf(&file, "[Address]\nAddress=%s/%d\nBroadcast=no\n", k.IPv4, LANv4.Bits())
	fmt.Fprintf(&file, "[Address]\nAddress=%s/%d\nDuplicateAddressDetection=none\n", k.IPv6, LANv6.Bits())
	if k.device == FirstLink {
		for _, r := range n.lab.StaticRoutes(n.host) {
			fmt.Fprintf(&file, "[Route]\nDestination=%s\nGateway=%s\n", r.Destination, r.Gateway)
		}
	}
	return file.String()
}

// start starts D-Bus and networkd, and waits until networkd manages all links. networkd gets
// a high priority, because a busy machine would otherwise prolong the time without addresses.
func (n *Networkd) start(ctx context.Context) error {
	bus, err := n.spawn("dbus", "dbus-daemon", "--nofork", "--print-address", "--config-file", filepath.Join(n.dir, "bus.conf"))
	if err != nil {
		return err
	}
	if err := bus.WaitLog(ctx, networkdBus); err != nil {
		return err
	}
	networkd, err := n.spawn("networkd", "SYSTEMD_LOG_TARGET=console", "nice", "-n", "-20", systemdRoot+"/lib/systemd/systemd-networkd")
	if err != nil {
		return err
	}
	for _, k := range n.lab.links(n.host) {
		if err := networkd.WaitLog(ctx, k.device+": Configuring with"); err != nil {
			return err
		}
	}
	return nil
}

func (n *Networkd) spawn(name string, argv ...string) (*Process, error) {
	p, err := n.lab.Start(n.host.Name, name, n.confined(argv...), nil)
	if err != nil {
		return nil, err
	}
	n.processes = append(n.processes, p)
	return p, nil
}

// confined returns a command that runs argv by confineNetworkd, with systemd's libraries and bus.
func (n *Networkd) confined(argv ...string) []string {
	libraries, _ := filepath.Glob(systemdRoot + "/usr/lib/*/systemd") // only a malformed pattern fails
	return append([]string{
		"unshare", "--mount", "--uts", "--propagation", "private", "sh", "-ec", confineNetworkd, "sh", n.dir,
		"env", "DBUS_SYSTEM_BUS_ADDRESS=" + networkdBus, "LD_LIBRARY_PATH=" + strings.Join(libraries, ":"),
	}, argv...)
}

// Reconfigure applies the unchanged configuration to a link again, as `netplan apply` does.
func (n *Networkd) Reconfigure(ctx context.Context, link string) error {
	const networkctl = systemdRoot + "/bin/networkctl"
	if _, err := n.lab.Run(ctx, n.host.Name, n.confined(networkctl, "reload")...); err != nil {
		return err
	}
	_, err := n.lab.Run(ctx, n.host.Name, n.confined(networkctl, "reconfigure", link)...)
	return err
}

// Stop kills networkd and its bus, and leaves the links as they are.
func (n *Networkd) Stop() error {
	var errs []error
	for _, p := range slices.Backward(n.processes) {
		errs = append(errs, p.Kill())
	}
	return errors.Join(errs...)
}
