package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/netns"
)

// Cut unplugs the hosts from the switch, all at once. Their interfaces lose their carrier.
func (l *Lab) Cut(ctx context.Context, hosts ...string) error {
	return l.onSwitch(ctx, hosts, unplug)
}

// CutLink is Cut for one link of the hosts, FirstLink or SecondLink.
func (l *Lab) CutLink(ctx context.Context, link string, hosts ...string) error {
	return l.onLinks(ctx, hosts, []string{link}, unplug)
}

// SwitchOff simulates a power failure of the switch: the given links of every host lose their
// carrier. Without links, all do.
func (l *Lab) SwitchOff(ctx context.Context, links ...string) error {
	var all []string
	for _, h := range l.hosts {
		all = append(all, h.Name)
	}
	return l.onLinks(ctx, all, links, unplug)
}

// SwitchOn brings back the switch ports of the given links, or of all links, and returns after the
// last. The first node comes back with the router, the control plane and the client. Each further
// node follows the one before it after apart.
func (l *Lab) SwitchOn(ctx context.Context, apart time.Duration, links ...string) error {
	due := []string{Router, ControlPlane, Client}
	for i, h := range l.Nodes() {
		if i > 0 && apart > 0 {
			if err := l.onLinks(ctx, due, links, plugIn); err != nil {
				return err
			}
			if err := sleep(ctx, apart); err != nil {
				return err
			}
			due = nil
		}
		due = append(due, h.Name)
	}
	return l.onLinks(ctx, due, links, plugIn)
}

// onLinks is like onSwitch, but only for the given links of each host. If links is empty, it covers
// all links.
func (l *Lab) onLinks(ctx context.Context, hosts, links []string, command func(Link) string) error {
	for _, link := range links {
		if !slices.ContainsFunc(l.links(l.router()), func(k Link) bool { return k.device == link }) {
			return fmt.Errorf("the hosts of lab %s have no link %q: they have %s, and %s in a lab with a second link", l.state.Name, link, FirstLink, SecondLink)
		}
	}
	return l.onSwitch(ctx, hosts, func(k Link) string {
		if len(links) > 0 && !slices.Contains(links, k.device) {
			return ""
		}
		return command(k)
	})
}

func unplug(k Link) string { return "link set " + k.port + " down" }
func plugIn(k Link) string { return "link set " + k.port + " master " + k.lan() + " up" }

// CutSilently disconnects the hosts while their interfaces keep their carrier, as when an
// intermediate switch loses its uplink.
func (l *Lab) CutSilently(ctx context.Context, hosts ...string) error {
	return l.onSwitch(ctx, hosts, func(k Link) string { return "link set " + k.port + " nomaster" })
}

// Split moves the hosts to a second, isolated switch. Traffic flows within each side, but not
// between them.
func (l *Lab) Split(ctx context.Context, hosts ...string) error {
	return l.onSwitch(ctx, hosts, func(k Link) string { return "link set " + k.port + " master " + k.island() })
}

// Heal undoes every cut of hosts, whichever function made it.
func (l *Lab) Heal(ctx context.Context, hosts ...string) error {
	if err := l.onSwitch(ctx, hosts, plugIn); err != nil {
		return err
	}
	if err := l.onPorts(ctx, hosts, "flush chain bridge ccm_lab %[1]s"); err != nil {
		return err
	}
	for _, host := range hosts {
		if err := l.nft(ctx, host, openFirewall); err != nil {
			return fmt.Errorf("heal %s: %w", host, err)
		}
	}
	return nil
}

// onSwitch runs an `ip` command in the switch for each link of each host.
func (l *Lab) onSwitch(ctx context.Context, hosts []string, command func(Link) string) error {
	var commands []string
	for _, name := range hosts {
		h, err := l.Host(name)
		if err != nil {
			return err
		}
		for _, k := range l.links(h) {
			commands = append(commands, command(k))
		}
	}
	return ip(ctx, l.switchNamespace(), commands)
}

// CutAPI drops every packet between the hosts and the control plane, so that
// neither an answer nor a refusal arrives. The rest of the LAN is untouched.
func (l *Lab) CutAPI(ctx context.Context, hosts ...string) error {
	for _, host := range hosts {
		if err := l.block(ctx, host, l.controlPlane()); err != nil {
			return err
		}
	}
	return nil
}

// CutPeers drops all IP packets, including pod traffic, between the given nodes and every other
// node. ARP, the API server, the client and the router are unaffected.
func (l *Lab) CutPeers(ctx context.Context, nodes ...string) error {
	for _, node := range nodes {
		others := slices.DeleteFunc(l.Nodes(), func(h Host) bool { return h.Name == node })
		if err := l.block(ctx, node, others...); err != nil {
			return err
		}
	}
	return nil
}

// Partition drops every IP packet between the nodes named and the remaining
// ones. Within each of the two groups nothing changes.
func (l *Lab) Partition(ctx context.Context, nodes ...string) error {
	others := slices.DeleteFunc(l.Nodes(), func(h Host) bool { return slices.Contains(nodes, h.Name) })
	for _, node := range nodes {
		if err := l.block(ctx, node, others...); err != nil {
			return err
		}
	}
	return nil
}

// CutPort atomically starts dropping the hosts' TCP and UDP packets to or from port. The switch
// drops them, so senders get no error.
func (l *Lab) CutPort(ctx context.Context, port uint16, hosts ...string) error {
	rule := fmt.Sprintf(`add rule bridge ccm_lab %%[1]s meta l4proto { tcp, udp } th sport %[1]d drop
add rule bridge ccm_lab %%[1]s meta l4proto { tcp, udp } th dport %[1]d drop`, port)
	return l.onPorts(ctx, hosts, rule)
}

// Drop makes the switch drop the hosts' incoming and outgoing packets that match an nftables
// expression.
func (l *Lab) Drop(ctx context.Context, match string, hosts ...string) error {
	return l.onPorts(ctx, hosts, "add rule bridge ccm_lab %[1]s "+match+" drop")
}

// onPorts applies an nft script for the chain of each host to the switch, all of
// them as one transaction.
func (l *Lab) onPorts(ctx context.Context, hosts []string, script string) error {
	var all []string
	for _, name := range hosts {
		h, err := l.Host(name)
		if err != nil {
			return err
		}
		all = append(all, fmt.Sprintf(script, h.Name))
	}
	return nft(ctx, l.switchNamespace(), strings.Join(all, "\n"))
}

// switchFirewall returns the switch's initial nftables rules: an empty chain per host, which sees
// all traffic to and from the host's ports.
func (l *Lab) switchFirewall() string {
	chains, jumps := "", ""
	for _, h := range l.hosts {
		chains += fmt.Sprintf("chain %s { }\n", h.Name)
		for _, k := range l.links(h) {
			jumps += fmt.Sprintf("iifname %[1]q jump %[2]s\noifname %[1]q jump %[2]s\n", k.port, h.Name)
		}
	}
	return "table bridge ccm_lab {\n" + chains + "chain forward { type filter hook forward priority filter;\n" + jumps + "}\n}"
}

func (l *Lab) block(ctx context.Context, host string, peers ...Host) error {
	if len(peers) == 0 {
		return nil
	}
	var v4, v6 []string
	for _, p := range peers {
		for _, k := range l.links(p) {
			v4, v6 = append(v4, k.IPv4.String()), append(v6, k.IPv6.String())
		}
		if p.IsNode() {
			v4, v6 = append(v4, p.PodsV4.String()), append(v6, p.PodsV6.String())
		}
	}
	return l.nft(ctx, host, fmt.Sprintf("add element inet ccm_lab blocked4 { %s }\nadd element inet ccm_lab blocked6 { %s }",
		strings.Join(v4, ", "), strings.Join(v6, ", ")))
}

// FlushRuleset deletes the nftables rules of a host, as a reload of its firewall does. It restores
// the lab's own table, which later faults and Heal need.
func (l *Lab) FlushRuleset(ctx context.Context, host string) error {
	return l.nft(ctx, host, "flush ruleset"+emptyFirewall)
}

// emptyFirewall is installed on every host, beside kube-proxy's tables. Its sets list the blocked
// addresses, so the lab needs no other record of them. Its chains see packets after kube-proxy's
// DNAT.
const emptyFirewall = `
table inet ccm_lab {
	set blocked4 { type ipv4_addr; flags interval; auto-merge; }
	set blocked6 { type ipv6_addr; flags interval; auto-merge; }
	chain blocked {
		ip saddr @blocked4 drop
		ip daddr @blocked4 drop
		ip6 saddr @blocked6 drop
		ip6 daddr @blocked6 drop
	}
	chain input { type filter hook input priority filter; jump blocked; }
	chain forward { type filter hook forward priority filter; jump blocked; }
	chain output { type filter hook output priority filter; jump blocked; }
}`

const openFirewall = `
flush set inet ccm_lab blocked4
flush set inet ccm_lab blocked6`

// nft applies a script inside a host, as one transaction.
func (l *Lab) nft(ctx context.Context, host, script string) error {
	return nft(ctx, l.namespace(host), script)
}

// nft applies a script inside a namespace, as one transaction.
func nft(ctx context.Context, namespace, script string) error {
	cmd := inNamespace(ctx, namespace, []string{"nft", "-f", "-"})
	cmd.Stdin = strings.NewReader(script)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("nft in %s: %w: %s", namespace, err, strings.TrimSpace(string(out)))
	}
	return nil
}

// KillProgram sends SIGKILL to the process of that name in the network of a node,
// such as a container of a pod with the host's network.
func (l *Lab) KillProgram(node, name string) error {
	p, err := l.program(node, name)
	if err != nil {
		return err
	}
	return p.signal(syscall.SIGKILL)
}

// ProgramPID returns the PID of the process that KillProgram would kill.
func (l *Lab) ProgramPID(node, name string) (int, error) {
	p, err := l.program(node, name)
	return p.PID, err
}

func (l *Lab) program(node, name string) (processID, error) {
	inside, err := processesIn(l.namespace(node))
	if err != nil {
		return processID{}, err
	}
	for _, p := range inside {
		if p.isNamed(name) {
			return p, nil
		}
	}
	return processID{}, fmt.Errorf("no %s runs on %s", name, node)
}

// killAll kills every process in a network namespace. It repeats until none is left, because a
// process may fork during the scan.
func (l *Lab) killAll(namespace string) error {
	ctx, cancel := context.WithTimeout(context.Background(), expect.Scaled(killTimeout))
	defer cancel()
	return poll(ctx, "the end of all processes in "+namespace, func() (bool, error) {
		inside, err := processesIn(namespace)
		if err != nil {
			return false, err
		}
		return len(inside) == 0, signalAll(inside, syscall.SIGKILL)
	})
}

// signalAll sends sig to the processes, ignoring any that have exited.
func signalAll(processes []processID, sig syscall.Signal) error {
	var errs []error
	for _, p := range processes {
		if err := p.signal(sig); !errors.Is(err, os.ErrProcessDone) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// processesIn lists the live processes in a network namespace, or none if it does not exist. It
// excludes the caller, which may have a thread in the namespace.
func processesIn(namespace string) ([]processID, error) {
	want, err := netns.Of(namespace)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return processesThat(func(pid int) bool {
		in, err := netns.OfProcess(pid)
		return err == nil && in == want // it may have ended meanwhile
	})
}

// processesThat lists the living processes that match, without the caller.
func processesThat(match func(pid int) bool) ([]processID, error) {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil, err
	}
	var found []processID
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil || pid == os.Getpid() || !match(pid) {
			continue
		}
		if id, err := identify(pid); err == nil && id.alive() {
			found = append(found, id)
		}
	}
	return found, nil
}
