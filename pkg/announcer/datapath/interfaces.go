package datapath

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/datapath/tcx"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/observe/links"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/serviceproxy"
)

// A node with one of these interfaces needs the tcx program.
const (
	ciliumInterface = serviceproxy.CiliumInterface
	calicoInterface = "bpfin.cali" // exists only in eBPF mode
)

// hostInterfaces lists all interfaces and IPs of a node that needs the tcx program. A snapshot has only
// those that can carry announcements.
type hostInterfaces struct {
	links []netlink.Link // nil if the node does not need the program
	own   []netip.Addr
	ports map[int]links.Port

	// events receives a message when an interface or an IP changes. It is nil if the lists are outdated.
	events *nl.NetlinkSocket
}

// changed reports whether update would read the lists again.
func (h *hostInterfaces) changed() bool {
	if h.events == nil {
		return true
	}
	_, _, err := unix.Recvfrom(h.events.GetFd(), nil, unix.MSG_DONTWAIT|unix.MSG_PEEK)
	return !errors.Is(err, unix.EAGAIN)
}

// update reads the lists again if they have changed. After an error, the previous lists stay.
func (h *hostInterfaces) update() error {
	if !h.changed() {
		return nil
	}
	h.close()
	events, err := nl.Subscribe(unix.NETLINK_ROUTE, unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV6_IFADDR)
	if err != nil {
		return fmt.Errorf("watch the interfaces: %w", err)
	}
	if err := h.read(); err != nil {
		events.Close()
		return fmt.Errorf("list the interfaces and their IPs: %w", err)
	}
	h.events = events
	return nil
}

func (h *hostInterfaces) read() error {
	for _, name := range []string{ciliumInterface, calicoInterface} {
		_, err := netlink.LinkByName(name)
		if err == nil {
			return h.readAll()
		}
		if _, missing := errors.AsType[netlink.LinkNotFoundError](err); !missing {
			return err
		}
	}
	*h = hostInterfaces{}
	return nil
}

func (h *hostInterfaces) readAll() error {
	all, err := netlink.LinkList()
	if err != nil {
		return err
	}
	addresses, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil {
		return err
	}
	h.links, h.own, h.ports = all, nil, links.Ports(all)
	for _, a := range addresses {
		ip, _ := netip.AddrFromSlice(a.IP)
		h.own = append(h.own, ip.Unmap())
	}
	return nil
}

// filtered returns the interfaces on which addFindList checks packets: the named links, and the tunnels.
// It omits Cilium's and Calico's own devices. Only nodes and pods send on them, without a MAC that would
// exempt them.
//
// It adds the uplink ports beneath the named links, where Cilium and br_netfilter can take a packet before
// it reaches the link.
func (h *hostInterfaces) filtered(names []string) map[int]tcx.Interface {
	out := map[int]tcx.Interface{}
	for _, l := range h.links {
		a := l.Attrs()
		ethernet := a.EncapType == "ether"
		isTunnel := !ethernet || l.Type() == "tuntap"
		isLink := slices.Contains(names, a.Name)
		switch port, isPort := h.ports[a.Index]; {
		case a.EncapType == "loopback", strings.HasPrefix(a.Name, "cilium_"), strings.HasSuffix(a.Name, ".cali"):
		case isPort && (port.MayBeUplink || isTunnel) && slices.Contains(names, port.Top.Attrs().Name):
			i := tcx.Interface{Ethernet: ethernet, Relays: true, Bridged: port.Top.Type() == "bridge"}
			copy(i.MAC[:], port.Top.Attrs().HardwareAddr)
			out[a.Index] = i
		case isTunnel || isLink:
			out[a.Index] = tcx.Interface{Ethernet: ethernet, Relays: isLink}
		}
	}
	return out
}

func (h *hostInterfaces) close() {
	if h.events != nil {
		h.events.Close()
		h.events = nil
	}
}
