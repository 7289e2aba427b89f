package inspect

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"net/url"
	"strconv"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/kubeclient"
)

// lookupTimeout limits the DNS lookup of the API server's name.
const lookupTimeout = time.Second

// ServerOf returns the API server URL that client uses.
func ServerOf(client kubeclient.Client) *url.URL { return client.CoreV1().RESTClient().Get().URL() }

// ServerAddresses resolves an API server's URL to IPs and a port. It returns nil if the name does
// not resolve.
func ServerAddresses(ctx context.Context, server *url.URL) (out []netip.AddrPort) {
	port, err := strconv.ParseUint(cmp.Or(server.Port(), "443"), 10, 16)
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	addresses, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", server.Hostname()) // perhaps only a proxy can resolve the name
	for _, a := range addresses {
		out = append(out, netip.AddrPortFrom(a.Unmap(), uint16(port)))
	}
	return out
}
