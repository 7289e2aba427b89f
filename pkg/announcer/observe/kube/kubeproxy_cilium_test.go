package kube

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

func withNodePort(protocol uint8, number uint16) plan.Service {
	return plan.Service{ClusterIP: netip.MustParseAddr("10.96.0.2"), Exposure: &plan.Exposure{NodePorts: []plan.Port{{Protocol: protocol, Number: number}}}}
}

func TestCiliumIsRecognizedByARefusedBind(t *testing.T) {
	const served = 30000
	web, udp, admitted := withNodePort(plan.TCP, served), withNodePort(plan.UDP, served), withNodePort(plan.TCP, served+1)
	gateway, ipv6 := admitted, admitted
	gateway.Labels = map[string]string{"io.cilium.gateway/owning-gateway": "shop"}
	ipv6.ClusterIP = netip.MustParseAddr("fd00:96::2")
	behindMany := func(svc plan.Service) []plan.Service { return append(slices.Repeat([]plan.Service{svc}, 100), web) }
	for name, c := range map[string]struct {
		services []plan.Service
		refusal  error
		want     bool
	}{
		"Cilium serves the port":           {[]plan.Service{web}, syscall.EADDRINUSE, true},
		"only a UDP port":                  {[]plan.Service{udp}, syscall.EADDRINUSE, true},
		"it admits the first port":         {[]plan.Service{admitted, web}, syscall.EADDRINUSE, true},
		"many Gateways":                    {behindMany(gateway), syscall.EADDRINUSE, true},
		"many Services without IPv4":       {behindMany(ipv6), syscall.EADDRINUSE, true},
		"many Services without node ports": {behindMany(plan.Service{ClusterIP: web.ClusterIP}), syscall.EADDRINUSE, true},
		"beside kube-proxy":                {behindMany(web), nil, false},
		"a security policy denies binds":   {[]plan.Service{web}, syscall.EACCES, false},
	} {
		binds := 0
		got := ciliumRefusesBind(c.services, func(ip [4]byte, port plan.Port) error {
			binds++
			if ip[0] == 127 && port.Number == served {
				return c.refusal
			}
			return nil
		})
		if got != c.want || binds > maxNodePortBinds {
			t.Errorf("%s: got %t after %d binds, want %t", name, got, binds, c.want)
		}
	}
}

func TestListenerIsNotMistakenForCilium(t *testing.T) {
	for _, address := range []string{"127.0.0.1:0", "0.0.0.0:0"} {
		for _, version := range []string{"", "4"} { // without a version, a socket on all addresses is an IPv6 socket
			tcp, err := net.Listen("tcp"+version, address)
			if err != nil {
				t.Fatal(err)
			}
			udp, err := net.ListenPacket("udp"+version, address)
			if err != nil {
				t.Fatal(err)
			}
			port := func(a net.Addr) uint16 { return netip.MustParseAddrPort(a.String()).Port() }
			services := []plan.Service{withNodePort(plan.TCP, port(tcp.Addr())), withNodePort(plan.UDP, port(udp.LocalAddr()))}
			if ciliumRefusesBind(services, tryBind) {
				t.Errorf("a listener on %s or %s counts as Cilium", tcp.Addr(), udp.LocalAddr())
			}
			if err := errors.Join(tcp.Close(), udp.Close()); err != nil {
				t.Error(err)
			}
		}
	}
}

func TestBindsOfTheCiliumCheckSucceedOnAPlainHost(t *testing.T) {
	for _, ip := range [][4]byte{unusualLoopback, broadcast} {
		for _, protocol := range []uint8{plan.TCP, plan.UDP} {
			if err := tryBind(ip, plan.Port{Protocol: protocol}); err != nil {
				t.Errorf("protocol %d at %v: %v", protocol, ip, err)
			}
		}
	}
}
