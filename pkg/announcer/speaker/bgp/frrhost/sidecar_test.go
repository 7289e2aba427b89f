package frrhost_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	"sigs.k8s.io/yaml"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// capabilities returns the capabilities of the FRR container in manifests/bgp-frr, in setpriv's
// syntax.
func capabilities(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile("../../../../../manifests/bgp-frr/frr.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var set appsv1.DaemonSet
	if err := yaml.Unmarshal(text, &set); err != nil {
		t.Fatal(err)
	}
	out := "-all"
	for _, c := range set.Spec.Template.Spec.InitContainers[0].SecurityContext.Capabilities.Add {
		out += ",+" + strings.ToLower(string(c))
	}
	return out
}

// sidecar runs FRR and reload.py as the container in manifests/bgp-frr does: as root, with only
// that container's capabilities and no way to gain others.
func (h *host) sidecar(dirs ...string) *exec.Cmd { return h.sidecarOf(reloadScript, dirs...) }

// sidecarOf is like sidecar, with the given reload.py.
func (h *host) sidecarOf(script string, dirs ...string) *exec.Cmd {
	h.t.Helper()
	return h.start([]string{"FRR_RUN=/run/frr"}, append(seeing(dirs[0]), "setpriv", "--bounding-set="+capabilities(h.t), "--inh-caps=-all", "--no-new-privs",
		"python3", script, "--daemons", dirs[1])...)
}

// volumes creates directories with the permissions of emptyDir volumes, and returns their paths.
func (h *host) volumes(names ...string) (out []string) {
	h.t.Helper()
	h.must("chmod", "755", h.dir)
	for _, n := range names {
		dir := filepath.Join(h.dir, n)
		h.must("mkdir", "-m", "777", dir)
		out = append(out, dir)
	}
	return out
}

// The sidecar's capabilities are enough for a session with a password and BFD. When the pod is
// replaced, a router that has agreed to graceful restart keeps the routes throughout.
func TestTheSidecarOfTheOverlayIsReplacedWithoutALostRoute(t *testing.T) {
	withEachFRR(t, replaceSidecar)
}

func replaceSidecar(t *testing.T, library string) {
	node, tor := newHost(t, "s"), newHost(t, "r")
	node.library = library
	wire.Need(t, "setpriv")
	cable(node, tor, "eth0", "192.0.2.", "2001:db8::")
	tor.frr(torConfiguration)
	dirs := node.volumes("run", "share")
	first := node.sidecar(dirs...)
	s, log := node.speakerIn(dirs[1])
	external, _ := peers()
	some := routes("203.0.113.1/32")
	s.Set([]plan.Peering{{Peer: external, Routes: some, Pause: time.Second}})
	node.waitPeer(s, "tor", 1)
	node.waitBFD(s, "tor", "up")

	tor.vtysh("configure", "router bgp 64501", "no neighbor 192.0.2.11 bfd") // FRR 10 would wait for it
	external.BFD, external.GracefulRestart = nil, 60*time.Second
	s.Set([]plan.Peering{{Peer: external, Routes: some, Pause: time.Second}})
	node.eventually(func() error {
		if x := session(s, "tor"); x.State != bgp.Established || !x.Restarting {
			return fmt.Errorf("%s %q, agreed on graceful restart: %v", x.State, x.Why, x.Restarting)
		}
		return nil
	})
	node.waitPeer(s, "tor", 1)
	if tor.side("192.0.2.11").Restart.KeepsTheDead {
		t.Error("the router would keep the routes of a dead node after the hold time")
	}
	up := session(s, "tor").TimesEstablished
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	s.Leave(ctx)
	lost := tor.watch("203.0.113.1/32")
	syscall.Kill(-first.Process.Pid, syscall.SIGTERM)
	tor.eventually(func() error {
		if got := tor.vtysh("show bgp ipv4 unicast 203.0.113.1/32"); !strings.Contains(got, "stale") {
			return fmt.Errorf("the router has %s", got)
		}
		return nil
	})
	node.sidecar(dirs...)
	s, _ = node.speakerIn(dirs[1])
	s.Set([]plan.Peering{{Peer: external, Routes: some, Pause: time.Second}})
	node.waitPeer(s, "tor", 1)
	tor.eventually(func() error {
		if got := tor.vtysh("show bgp ipv4 unicast 203.0.113.1/32"); strings.Contains(got, "stale") || !strings.Contains(got, "203.0.113.1") {
			return fmt.Errorf("the router has %s", got)
		}
		return nil
	})
	if n := lost(); n != 0 {
		t.Errorf("the router was without the route %d times; %d sessions before; log:\n%s", n, up, log.String())
	}
}

// waitPeer waits until the session with peer is up, has advertised the given number of prefixes,
// and reports no problem.
func (h *host) waitPeer(s sessions, peer string, advertised int) {
	h.t.Helper()
	h.eventually(func() error {
		if x := session(s, peer); x.State != bgp.Established || len(x.Advertised) != advertised || x.Why != "" {
			return fmt.Errorf("%s: %s %q, told %d of %d", peer, x.State, x.Why, len(x.Advertised), x.Wanted)
		}
		return nil
	})
}

// waitBFD waits until the BFD session with peer has the given state.
func (h *host) waitBFD(s sessions, peer, state string) {
	h.t.Helper()
	h.eventually(func() error {
		if got := session(s, peer).BFD; got != state {
			return fmt.Errorf("%s: BFD is %q, want %q", peer, got, state)
		}
		return nil
	})
}

// watch polls the router for prefix in the background. The returned function stops the polling, and
// returns how often the prefix was missing.
func (h *host) watch(prefix string) func() int {
	ctx, cancel := context.WithCancel(context.Background())
	missing, done := 0, make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			out, err := h.command("vtysh", "--vty_socket", h.dir, "-c", "show bgp ipv4 unicast "+prefix).Output()
			if err == nil && !strings.Contains(string(out), "BGP routing table entry for "+prefix) {
				missing++
			}
			time.Sleep(50 * time.Millisecond)
		}
	}()
	end := func() int { cancel(); <-done; return missing }
	h.t.Cleanup(func() { end() })
	return end
}
