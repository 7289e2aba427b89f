package e2e

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/ecmp"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
)

const bgpPassword = "not-a-secret"

// frrDocument accepts a session from every host of the LAN.
const frrDocument = `
router bgp 64501
 bgp router-id 198.51.100.1
 bgp log-neighbor-changes
 no bgp ebgp-requires-policy
 neighbor nodes peer-group
 neighbor nodes remote-as 64500
 neighbor nodes password ` + bgpPassword + `
 neighbor nodes graceful-restart-helper
 bgp listen range 198.51.100.0/24 peer-group nodes
 address-family ipv4 unicast
  neighbor nodes activate
  maximum-paths 8
 exit-address-family
 address-family ipv6 unicast
  neighbor nodes activate
  maximum-paths 8
 exit-address-family
`

// frr is FRR on the lab's router. Tests verify the announcers' routes in its tables and in the
// router's kernel.
type frr struct {
	*ecmp.Router
	t *testing.T
}

// newFRR runs zebra and bgpd until the test ends.
func newFRR(t *testing.T) *frr {
	t.Helper()
	f := &frr{ecmp.Start(t, cluster, frrDocument), t}
	eventually(t, "bgpd to answer", func(ctx context.Context) error {
		_, err := f.show(ctx, "show bgp summary")
		return err
	})
	return f
}

// show sends a command to bgpd's vty socket, and returns the response. vtysh uses too much CPU for
// polling. A command ends with a NUL, and a response with three NULs and a status.
func (f *frr) show(ctx context.Context, command string) (string, error) {
	conn, err := net.Dial("unix", filepath.Join(f.Dir, "bgpd.vty"))
	if err != nil {
		return "", err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if _, err := io.WriteString(conn, command+"\x00"); err != nil {
		return "", err
	}
	answer := bufio.NewReader(conn)
	text, err := answer.ReadString(0)
	if err != nil {
		return "", err
	}
	text = strings.TrimSuffix(text, "\x00")
	var end [3]byte
	if _, err = io.ReadFull(answer, end[:]); err == nil && end[2] != 0 {
		err = fmt.Errorf("%s: status %d: %s", command, end[2], text)
	}
	return text, err
}

// neighbour is FRR's view of a session. FRR forgets closed sessions, so only the node's port
// distinguishes one connection from the next.
type neighbour struct {
	State        string `json:"bgpState"`
	Port         int    `json:"portForeign"`
	MessageStats struct{ UpdatesRecv int }
}

// neighbours returns the established sessions by the name of the node.
func (f *frr) neighbours(ctx context.Context) (map[string]neighbour, error) {
	out, err := f.show(ctx, "show bgp neighbors json")
	if err != nil {
		return nil, err
	}
	var all map[string]json.RawMessage // there is more in it than neighbours
	if err := json.Unmarshal([]byte(out), &all); err != nil {
		return nil, fmt.Errorf("%w in %s", err, out)
	}
	found := map[string]neighbour{}
	for _, host := range cluster.Nodes() {
		raw, known := all[host.IPv4.String()]
		if !known {
			continue
		}
		var n neighbour
		if err := json.Unmarshal(raw, &n); err != nil {
			return nil, fmt.Errorf("%w in %s", err, raw)
		}
		if n.State == "Established" {
			found[host.Name] = n
		}
	}
	return found, nil
}

// waitNeighbours waits until exactly the nodes in want have an established session, and returns the
// sessions.
func (f *frr) waitNeighbours(want ...string) map[string]neighbour {
	f.t.Helper()
	var found map[string]neighbour
	eventually(f.t, fmt.Sprintf("sessions with %v", want), func(ctx context.Context) (err error) {
		if found, err = f.neighbours(ctx); err != nil {
			return err
		}
		var got []string
		for name := range found {
			got = append(got, name)
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			said, _ := installed.Query(ctx, "n1", "bgp")
			return fmt.Errorf("there are %v; n1 says:\n%s", got, said)
		}
		return nil
	})
	return found
}

// updates waits until the router has had no UPDATE for a second, and returns how
// many it has had from each node.
func (f *frr) updates() map[string]int {
	f.t.Helper()
	var last map[string]int
	since := time.Now()
	eventually(f.t, "a second without an UPDATE", func(ctx context.Context) error {
		all, err := f.neighbours(ctx)
		if err != nil {
			return err
		}
		now := map[string]int{}
		for name, n := range all {
			now[name] = n.MessageStats.UpdatesRecv
		}
		if fmt.Sprint(now) != fmt.Sprint(last) {
			last, since = now, time.Now()
		}
		if time.Since(since) < time.Second {
			return fmt.Errorf("there are %v", now)
		}
		return nil
	})
	return last
}

// paths returns the nodes from which the router has a path to a. The value is true if the path is
// stale.
func (f *frr) paths(ctx context.Context, a netip.Addr) (map[string]bool, error) {
	out, err := f.show(ctx, "show bgp ipv4 unicast json")
	if err != nil {
		return nil, err
	}
	var all struct {
		Routes map[string][]struct {
			Stale    bool
			Nexthops []struct{ IP netip.Addr }
		}
	}
	if err := json.Unmarshal([]byte(out), &all); err != nil {
		return nil, fmt.Errorf("%w in %s", err, out)
	}
	found := map[string]bool{}
	for _, p := range all.Routes[a.String()+"/32"] {
		for _, hop := range p.Nexthops {
			found[nodeAt(hop.IP)] = p.Stale
		}
	}
	return found, nil
}

// forwards returns the nodes that the kernel of the router sends packets for an
// address to, sorted.
func (f *frr) forwards(ctx context.Context, a netip.Addr) ([]string, error) {
	hops, err := f.NextHops(ctx, a)
	var nodes []string
	for _, hop := range hops {
		nodes = append(nodes, nodeAt(hop))
	}
	return nodes, err
}

// waitForwards waits until the next hops for a in the router's kernel are exactly the nodes in
// want.
func (f *frr) waitForwards(a netip.Addr, want ...string) {
	f.t.Helper()
	eventually(f.t, fmt.Sprintf("the router to send packets for %s to %v", a, want), func(ctx context.Context) error {
		got, err := f.forwards(ctx, a)
		if err == nil && !slices.Equal(got, want) {
			err = fmt.Errorf("it sends them to %v", got)
		}
		return err
	})
}

// nodeAt returns the name of the node with an address.
func nodeAt(a netip.Addr) string {
	for _, n := range cluster.Nodes() {
		if n.IPv4 == a {
			return n.Name
		}
	}
	return a.String()
}

// flows send 1,000 datagrams a second from the client to a Service's echo port, from enough source
// ports to use every next hop.
type flows []*observe.Echo

func newFlows(t *testing.T, a netip.Addr) flows {
	t.Helper()
	const ports = 10
	var out flows
	for range ports {
		e, err := cluster.Echo(t.Context(), lab.Client, netip.AddrPortFrom(a, lab.PodUDPPort), 1000/ports)
		must(t, err)
		out = append(out, e)
	}
	return out
}

// lostNothing stops the flows, and fails the test if any datagram got no reply.
func (f flows) lostNothing(t *testing.T) {
	t.Helper()
	losses, sent := make([]observe.Loss, len(f)), 0
	var stopping sync.WaitGroup
	for i, e := range f {
		stopping.Go(func() { losses[i] = e.Stop(3 * time.Second) })
	}
	stopping.Wait()
	for i, loss := range losses {
		sent += loss.Sent
		if len(loss.Lost) > 0 {
			t.Errorf("flow %d: %s, the first at %s", i, loss, loss.Lost[0].Format(time.StampMilli))
		}
	}
	t.Logf("%d datagrams", sent)
}
