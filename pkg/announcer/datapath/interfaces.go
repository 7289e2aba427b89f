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
)

// ciliumInterface exists on every node that runs Cilium, whether or not Cilium replaces kube-proxy.
const ciliumInterface = "cilium_host"

// hostInterfaces lists all interfaces and IPs of a node that runs Cilium. A snapshot has only those
// that can carry announcements.
type hostInterfaces struct {
	links []netlink.Link // nil without Cilium
	own   []netip.Addr

	uplinkPorts map[int]netlink.Link // see links.UplinkPorts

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
	_, err := netlink.LinkByName(ciliumInterface)
	if _, missing := errors.AsType[netlink.LinkNotFoundError](err); missing {
		h.links, h.own = nil, nil
		return nil
	}
	if err != nil {
		return err
	}
	all, err := netlink.LinkList()
	if err != nil {
		return err
	}
	addresses, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil {
		return err
	}
	h.links, h.own, h.uplinkPorts = all, nil, links.UplinkPorts(all)
	for _, a := range addresses {
		ip, _ := netip.AddrFromSlice(a.IP)
		h.own = append(h.own, ip.Unmap())
	}
	return nil
}

// filtered returns the interfaces on which addFindList checks packets: the named links, and the tunnels.
// It omits Cilium's own tunnels. Only nodes send on them, and they carry no MAC that would exempt a pod.
//
// It adds the uplink ports beneath the named links, where Cilium and br_netfilter can take a packet before
// it reaches the link.
func (h *hostInterfaces) filtered(names []string) map[int]tcx.Interface {
	out := map[int]tcx.Interface{}
	for _, l := range h.links {
		a := l.Attrs()
		ethernet := a.EncapType == "ether"
		isTunnel := (!ethernet || l.Type() == "tuntap") && !strings.HasPrefix(a.Name, "cilium_")
		isLink := slices.Contains(names, a.Name)
		switch top := h.uplinkPorts[a.Index]; {
		case top != nil && slices.Contains(names, top.Attrs().Name):
			port := tcx.Interface{Ethernet: ethernet, Relays: true, Port: true}
			copy(port.MAC[:], top.Attrs().HardwareAddr)
			out[a.Index] = port
		case a.EncapType != "loopback" && (isTunnel || isLink):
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
