package kube

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"syscall"
	"testing"
)

func TestKubeProxyIsProbedOnTheIPv6Loopback(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"nodeEligible": true}`) }))
	defer server.Close()
	for name, c := range map[string]struct {
		internal   []string
		onLoopback error // of a connection to ::1
		want       probeResult
	}{
		"it listens only there": {[]string{"2001:db8::11", "192.0.2.11"}, nil, probeHealthy},
		"IPv6 comes second":     {[]string{"192.0.2.11", "2001:db8::11"}, nil, probeHealthy},
		"it has exited":         {[]string{"2001:db8::11"}, syscall.ECONNREFUSED, probeRefused},
		"a host without IPv6":   {[]string{"192.0.2.11"}, syscall.EADDRNOTAVAIL, probeRefused},
	} {
		t.Run(name, func(t *testing.T) {
			api := populated(t)
			api.Put(newNode("n1", c.internal...))
			r := run(t, api, func(o *Options) {
				o.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
					switch {
					case address != "[::1]:10256":
						return nil, syscall.ECONNREFUSED
					case c.onLoopback != nil:
						return nil, c.onLoopback
					}
					return (&net.Dialer{}).DialContext(ctx, network, server.Listener.Addr().String())
				}
			}).known(t)
			if got := r.probeProxy(t.Context()); got != c.want {
				t.Errorf("got %d, want %d", got, c.want)
			}
		})
	}
}
