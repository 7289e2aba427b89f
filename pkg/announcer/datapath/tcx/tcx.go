// Package tcx runs an eBPF program ahead of Cilium's, so that the nftables rules work with Cilium. It
// does the same for Calico in eBPF mode, to which "Cilium" in this package also refers.
//
// Cilium takes a Service's packets at the tcx ingress hook, before netfilter. Our program is first
// at that hook, and punts a few packets: it sends them up the stack, where the rules refuse or relay them.
// It drops no packet, and changes no byte of one. A punted packet finds no service proxy, so the program
// must punt only what the rules will handle. program.go has its steps, and maps.go its data.
//
// The process never modifies a map that a program uses. For each change, Set builds the maps that
// differ, loads a new program, and replaces the old program atomically. Nothing is pinned, so the
// kernel removes everything when the process exits.
package tcx

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/link"
	"golang.org/x/sys/unix"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/datapath/decide"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// ErrUnavailable means that this process cannot run the program at all, so a retry is useless.
var ErrUnavailable = errors.New("the program needs Linux 6.6, the capability BPF, and a seccomp profile and an SELinux policy that allow bpf()")

// RelayedTTL is the highest TTL of a packet that another node has relayed.
const RelayedTTL = 24

// RelayTag is the priority that the program gives to a packet that it punts to be relayed. The rules
// cannot tell such a packet by conntrack, which lacks Cilium's connections.
const RelayTag = 0x7956_0003

// Config determines where the program runs, and which packets it punts. It must not be modified
// after Set.
type Config struct {
	Interfaces map[int]Interface // by index
	Own        []netip.Addr      // this node's IPs, at which node ports count

	// These are as in decide.Table. Filters must contain only what the nftables rules enforce.
	Filters  map[config.Family]*decide.Filter
	Cluster  []netip.Addr
	NodeMACs [][6]byte

	// Noted lists the Service IPs whose TCP connections are noted. If the value is true, the packets of
	// all other connections are punted, so the nftables rules must relay them.
	Noted map[netip.Addr]bool

	// NeedsNotes is true while any decide.Entry needs its notes. When it turns false, the notes are dropped.
	NeedsNotes bool
}

// Interface describes an interface to which the program is attached.
type Interface struct {
	Ethernet bool // other interfaces have no link-layer header
	Relays   bool // the nftables rules relay the packets that arrive there

	// Bridged is true beneath a bridge, which also switches other nodes' connections. Only the frames
	// to MAC are noted or relayed there. A bond in balance-alb mode also receives at its ports' MACs.
	Bridged bool
	MAC     [6]byte
}

// Program is the eBPF program with its maps and attachments. The zero value is not loaded. Its methods
// act on the calling thread's network namespace, and must not be called concurrently.
type Program struct {
	config  Config // from which maps were built
	maps    map[mapName]*ebpf.Map
	program *ebpf.Program
	links   map[int]link.Link // by interface index
}

// Set makes the program run with c on each of c.Interfaces, ahead of all other programs. If it cannot
// be attached to an interface, it still runs on the others. After any other error it runs nowhere,
// because the old program could punt packets that the nftables rules no longer handle.
func (p *Program) Set(c Config) error {
	if p.links == nil {
		p.links = map[int]link.Link{}
		p.maps = map[mapName]*ebpf.Map{}
	}
	maps.DeleteFunc(p.links, func(index int, l link.Link) bool {
		_, stays := c.Interfaces[index]
		if !stays {
			_ = l.Close() // closing a descriptor does not fail
		}
		return !stays
	})
	if err := p.load(c); err != nil {
		p.Close()
		return explain(err)
	}
	err := p.attach()
	if errors.Is(err, ebpf.ErrNotSupported) {
		p.Close()
		return explain(err)
	}
	return err
}

// load builds the maps that differ for c. If there are any, it replaces the program.
func (p *Program) load(c Config) error {
	changed := false
	for _, m := range mapsOf(c, p.config) {
		if m.unchanged && p.maps[m.name] != nil {
			continue
		}
		built, err := m.build(m.name)
		if err != nil {
			return fmt.Errorf("create the map %s: %w", m.name, err)
		}
		_ = p.maps[m.name].Close() // the old program keeps its own reference
		p.maps[m.name] = built
		changed = true
	}
	p.config = c
	if !changed {
		return nil
	}
	program, err := ebpf.NewProgram(&ebpf.ProgramSpec{Name: "ccm_baremetal", Type: ebpf.SchedCLS, License: "Apache-2.0", Instructions: assemble(p.maps)})
	if err != nil {
		return err
	}
	_ = p.program.Close() // the links keep their own references
	p.program = program
	for index, l := range p.links {
		err := l.Update(program)
		switch {
		case errors.Is(err, unix.ENOLINK): // the interface is gone, and its index may have been reused
			_ = l.Close()
			delete(p.links, index)
		case err != nil:
			return fmt.Errorf("replace the program on interface %d: %w", index, err)
		}
	}
	return nil
}

// attach attaches the program to the interfaces that lack it, and continues after errors.
func (p *Program) attach() error {
	var errs []error
	for _, index := range slices.Sorted(maps.Keys(p.config.Interfaces)) {
		if p.links[index] != nil {
			continue
		}
		l, err := link.AttachTCX(link.TCXOptions{Interface: index, Program: p.program, Attach: ebpf.AttachTCXIngress, Anchor: link.Head()})
		switch {
		case errors.Is(err, ebpf.ErrNotSupported):
			return err
		case errors.Is(err, unix.ENODEV): // the interface has just been deleted
		case err != nil:
			errs = append(errs, fmt.Errorf("interface %d: %w", index, err))
		default:
			p.links[index] = l
		}
	}
	return errors.Join(errs...)
}

// Close detaches and unloads the program. Set may be called again.
func (p *Program) Close() {
	for _, l := range p.links {
		_ = l.Close() // closing a descriptor does not fail
	}
	for _, m := range p.maps {
		_ = m.Close()
	}
	_ = p.program.Close()
	*p = Program{}
}

// explain turns the errors that will recur into ErrUnavailable.
func explain(err error) error {
	switch {
	case errors.Is(err, unix.EPERM): // the library's text blames RLIMIT_MEMLOCK, which Linux 6.6 ignores
		return fmt.Errorf("%w: %w", ErrUnavailable, unix.EPERM)
	case errors.Is(err, ebpf.ErrNotSupported), errors.Is(err, unix.EINVAL), errors.Is(err, unix.ENOSYS), errors.Is(err, unix.EACCES):
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return err
}
