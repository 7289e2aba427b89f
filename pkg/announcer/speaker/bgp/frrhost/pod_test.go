package frrhost_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/frrhost"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// serviceIP is the IP that a pod advertises, and serviceRoute is its host route.
const (
	serviceIP    = "203.0.113.1"
	serviceRoute = serviceIP + "/32"
)

// routerWith returns the configuration of an FRR router with the given lines.
func routerWith(lines ...string) string {
	return "router bgp 64501\n bgp router-id 10.0.0.1\n no bgp ebgp-requires-policy\n " + strings.Join(lines, "\n ") + "\n"
}

// acceptsNode is the line with which a router accepts the node.
const acceptsNode = "neighbor 192.0.2.11 remote-as 64500"

// nodeAndRouter returns a node with the FRR in library, and a router whose FRR has not started yet.
// The node is 192.0.2.11, and the router is 192.0.2.1.
func nodeAndRouter(t *testing.T, library string) (node, router *host) {
	t.Helper()
	node, router = newHost(t, "n"), newHost(t, "r")
	node.library = library
	cable(node, router, "eth0", "192.0.2.", "2001:db8::")
	return node, router
}

// sh runs a script in the host's namespace, and returns its output.
func (h *host) sh(script string) string {
	h.t.Helper()
	return h.inside("sh", "-ec", script)
}

// loadPeerings returns the peerings for the entries of bgp.peers, with the defaults of the frr
// backend. Each advertises serviceRoute.
func loadPeerings(t *testing.T, peers ...string) []plan.Peering {
	t.Helper()
	return loadPeeringsFor(t, config.FRR, peers...)
}

// loadPeeringsFor is like loadPeerings, with the defaults of the given backend.
func loadPeeringsFor(t *testing.T, backend config.Backend, peers ...string) []plan.Peering {
	t.Helper()
	loaded, err := config.Load(fmt.Appendf(nil, `apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
pools: [{addresses: [203.0.113.0/24]}]
advertisements: [{bgp: {}}]
bgp:
  backend: %s
  localASN: 64500
  bfdProfiles: [{name: fast}, {name: slow, receiveInterval: 2s, transmitInterval: 2s}]
  peers: [{%s}]
`, backend, strings.Join(peers, "}, {")))
	if err != nil {
		t.Fatal(err)
	}
	var out []plan.Peering
	for _, p := range loaded.BGP.Peers {
		peering := plan.Peering{Backend: backend, ASN: 64500, Peer: p, Pause: loaded.BGP.LeavePause}
		if p.Families[0] == config.IPv4 {
			peering.Routes = routes(serviceRoute)
		}
		out = append(out, peering)
	}
	return out
}

// pod is an announcer's Speaker with its FRR sidecar.
type pod struct {
	*frrhost.Speaker
	node    *host
	sidecar *exec.Cmd
}

// startPod starts a pod with empty volumes. script is the sidecar's reload.py, and lookUp returns
// the passwords.
func (h *host) startPod(script string, lookUp func(context.Context, string) (string, error)) *pod {
	h.t.Helper()
	wire.Need(h.t, "setpriv", "ss")
	h.pods++
	dirs := h.volumes(fmt.Sprint("run", h.pods), fmt.Sprint("share", h.pods))
	p := &pod{node: h, sidecar: h.sidecarOf(script, dirs...)}
	p.Speaker = frrhost.New(frrhost.Options{Node: "n1", Dir: dirs[1], LinkAddresses: h.linkAddresses, Password: lookUp, Log: slog.New(slog.DiscardHandler)})
	h.t.Cleanup(p.Close)
	return p
}

// configure sets the entries of bgp.peers.
func (p *pod) configure(peers ...string) {
	p.node.t.Helper()
	p.Set(loadPeerings(p.node.t, peers...))
}

// delete stops the announcer and then the sidecar, as the kubelet does.
func (p *pod) delete() {
	p.node.t.Helper()
	p.Leave(p.node.t.Context())
	p.node.eventually(func() error {
		if syscall.Kill(p.sidecar.Process.Pid, syscall.SIGTERM) == nil {
			return errors.New("the sidecar is still running")
		}
		return nil
	})
	syscall.Kill(-p.sidecar.Process.Pid, syscall.SIGKILL) // the end of the container
}

// waitStatus waits until the session with peer is established or not, and its status contains text.
func (p *pod) waitStatus(peer string, established bool, text string) {
	p.node.t.Helper()
	p.node.eventually(func() error {
		if x := session(p, peer); (x.State == bgp.Established) != established || !strings.Contains(x.Why, text) {
			return fmt.Errorf("%s: %s %q, want %q", peer, x.State, x.Why, text)
		}
		return nil
	})
}

// waitRoute waits until the host's kernel has a route to serviceIP, or has none.
func (h *host) waitRoute(want bool) {
	h.t.Helper()
	h.eventually(func() error {
		if got := h.reaches(serviceRoute); got != want {
			return fmt.Errorf("the router has the route: %t, want %t", got, want)
		}
		return nil
	})
}
