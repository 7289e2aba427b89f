package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

const loopbackWarning = "cannot serve /healthz on loopback"

// A network manager may remove the Node's IP while its interface has no carrier. The kubelet must
// not kill the announcer then, so the liveness probe goes to 127.0.0.1.
func TestLivenessIsServedOnLoopbackWithAnyBindAddress(t *testing.T) {
	for _, c := range []struct {
		bindAddress string
		public      string // an address that has all pages
		metrics     int    // the status of /metrics on 127.0.0.1
	}{
		{"", "192.0.2.1", http.StatusOK},
		{"0.0.0.0", "192.0.2.1", http.StatusOK},
		{"::", "2001:db8::1", http.StatusOK},
		{"127.0.0.1", "127.0.0.1", http.StatusOK},
		{"::ffff:127.0.0.1", "127.0.0.1", http.StatusOK},
		{"127.0.0.2", "127.0.0.2", http.StatusNotFound},
		{"::1", "::1", http.StatusNotFound},
		{"192.0.2.1", "192.0.2.1", http.StatusNotFound},
		{"2001:db8::1", "2001:db8::1", http.StatusNotFound},
	} {
		t.Run("bind-address="+c.bindAddress, func(t *testing.T) {
			h := newNodeHost(t)
			r := startOn(t, h, "--bind-address", c.bindAddress, "--metrics-port", "8957")
			withoutToken := http.StatusForbidden
			if net.ParseIP(c.public).IsLoopback() {
				withoutToken = http.StatusOK
			}
			waitForStatus(t, h, "http://"+net.JoinHostPort(c.public, "8957")+"/metrics", withoutToken)

			removeNodeIPs(h)
			waitForStatus(t, h, "http://127.0.0.1:8957/healthz", http.StatusOK)
			waitForStatus(t, h, "http://127.0.0.1:8957/metrics", c.metrics)

			r.signal(t, syscall.SIGTERM)
			if err := r.waitForExit(t); err != nil {
				t.Errorf("exited with %v", err)
			}
			if strings.Contains(r.log.String(), loopbackWarning) {
				t.Error("warned although the port was free")
			}
		})
	}
}

// Announcers that share a network namespace and a port differ only in --bind-address.
func TestPortInUseOnLoopbackIsOnlyAWarning(t *testing.T) {
	h := newNodeHost(t)
	startOn(t, h, "--bind-address", "2001:db8::1", "--metrics-port", "7957")
	waitForStatus(t, h, "http://127.0.0.1:7957/healthz", http.StatusOK)

	second := startOn(t, h, "--bind-address", "192.0.2.1", "--metrics-port", "7957")
	waitForStatus(t, h, "http://192.0.2.1:7957/healthz", http.StatusOK)
	second.waitForLog(t, loopbackWarning)
}

var nodeIPs = []string{"192.0.2.1/32", "2001:db8::1/128"}

// newNodeHost returns a host that has nodeIPs. Its IPv6 sockets accept no IPv4 by default.
func newNodeHost(t *testing.T) *wire.Host {
	h := wire.NewHost(t, "n1")
	h.Sysctl("net/ipv6/bindv6only", "1")
	for _, ip := range nodeIPs {
		h.Address("lo", ip)
	}
	return h
}

func removeNodeIPs(h *wire.Host) {
	for _, ip := range nodeIPs {
		address, err := netlink.ParseAddr(ip)
		h.Must(err)
		h.Must(h.Net.AddrDel(h.Link("lo"), address))
	}
}

// startOn runs an announcer on h, where it cannot reach an API server.
func startOn(t *testing.T, h *wire.Host, args ...string) *running {
	var r *running
	h.Do(func() { r = start(t, "http://127.0.0.1:"+port(t), args...) })
	return r
}

// waitForStatus polls url from h until the response has the status want.
func waitForStatus(t *testing.T, h *wire.Host, url string, want int) {
	t.Helper()
	dial := func(_ context.Context, network, address string) (net.Conn, error) { return h.Dial(network, address) }
	client := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	wire.Eventually(t, time.Minute, 20*time.Millisecond, func() error {
		response, err := client.Get(url)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if response.StatusCode != want {
			return fmt.Errorf("%s returns %s, want %d", url, response.Status, want)
		}
		return nil
	})
}
