package links

import (
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// routeHeaders returns headers of unicast routes in the main table, for every routing protocol.
func routeHeaders() []unix.RtMsg {
	var headers []unix.RtMsg
	for protocol := range 256 {
		for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
			for _, scope := range []uint8{unix.RT_SCOPE_UNIVERSE, unix.RT_SCOPE_LINK, unix.RT_SCOPE_HOST} {
				for _, length := range []uint8{0, 24} {
					headers = append(headers, unix.RtMsg{
						Family: family, Dst_len: length, Protocol: uint8(protocol), Scope: scope,
						Table: unix.RT_TABLE_MAIN, Type: unix.RTN_UNICAST,
					})
				}
			}
		}
	}
	return headers
}

func TestFilterAgreesWithIsRelevant(t *testing.T) {
	vm, err := bpf.NewVM(notificationFilter())
	if err != nil {
		t.Fatal(err)
	}
	for _, kind := range []int{unix.RTM_NEWROUTE, unix.RTM_DELROUTE, unix.RTM_NEWLINK, unix.RTM_DELLINK, unix.RTM_NEWADDR, unix.RTM_DELADDR} {
		for _, header := range routeHeaders() {
			message := nl.NewNetlinkRequest(kind, 0)
			message.AddData(&nl.RtMsg{RtMsg: header})
			message.AddData(nl.NewRtAttr(unix.RTA_GATEWAY, []byte{192, 0, 2, 1}))
			raw := message.Serialize()
			parsed, err := syscall.ParseNetlinkMessage(raw)
			if err != nil {
				t.Fatal(err)
			}
			kept, err := vm.Run(raw)
			if want := isRelevant(parsed[0]); err != nil || (kept >= len(raw)) != want {
				t.Fatalf("type %d, %+v: the filter keeps %d bytes (%v), but isRelevant is %v", kind, header, kept, err, want)
			}
		}
	}
}

func TestCarrierLossIsReceivedAfterABurstOfRoutes(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	k := watchNamespace(t)
	k.veth("eth0", "far0")
	k.address("eth0", "192.0.2.11/24")
	k.shows("eth0", "up 192.0.2.0/24")
	index := k.link("eth0").Attrs().Index
	socket, err := subscribeLinks()
	k.must(err)
	defer time.AfterFunc(time.Minute, socket.Close).Stop()

	// Nothing reads the socket meanwhile, as if the announcer got no CPU time.
	for i := range 10000 {
		network := &net.IPNet{IP: net.IPv4(10, byte(i>>8), byte(i), 0), Mask: net.CIDRMask(24, 32)}
		k.must(netlink.RouteAdd(&netlink.Route{Dst: network, Gw: net.IPv4(192, 0, 2, 1), Protocol: unix.RTPROT_BGP}))
	}
	k.must(netlink.LinkSetDown(k.link("far0")))

	var downs linkDowns
	for !downs.take()[index] {
		messages, _, err := socket.Receive()
		k.must(err)
		downs.note(messages)
	}
}
