package bgp_test

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
)

// leafRouter is the configuration of a router that advertises default routes to the nodes. The
// placeholder is for its neighbours.
const leafRouter = `
router bgp 64501
 bgp router-id 10.0.0.1
 no bgp ebgp-requires-policy
 bgp bestpath as-path multipath-relax
 neighbor nodes peer-group
 neighbor nodes remote-as external
 %s
 address-family ipv4 unicast
  neighbor nodes default-originate
 address-family ipv6 unicast
  neighbor nodes activate
  neighbor nodes default-originate
`

func TestRecipeFRROrBIRDOnTheNode(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		file, neighbours string
		start            func(node *host, recipe string)
	}{
		{"frr.conf", "neighbor n1 interface peer-group nodes\n neighbor n2 interface peer-group nodes", startFRRWith},
		{"bird.conf", "bgp listen range 192.0.0.0/16 peer-group nodes\n bgp listen range 2001:db8::/32 peer-group nodes", func(h *host, recipe string) { runBIRD(h, recipe) }},
	} {
		t.Run(tt.file, func(t *testing.T) {
			t.Parallel()
			leaf := newHost(t, "leaf")
			leaf.Sysctl("net/ipv4/ip_forward", "1")
			leaf.Sysctl("net/ipv6/conf/all/forwarding", "1")
			client := newHostBehind(leaf, "client", "203.0.113.", "2001:db8:c::")
			client.run("ip", "route", "add", "default", "via", "203.0.113.1")
			client.run("ip", "route", "add", "default", "via", "2001:db8:c::1")
			n1 := newHostBehind(leaf, "n1", "192.0.2.", "2001:db8::")
			n2 := newHostBehind(leaf, "n2", "192.0.3.", "2001:db8:2::")
			n2.Address("lo", "10.0.0.12/32") // common in a fabric, and then used as the next hop
			n2.Address("lo", "2001:db8:ff::12/128")
			newFRR(leaf, fmt.Sprintf(leafRouter, tt.neighbours))

			text, err := os.ReadFile("../../../../manifests/example/node-daemon/" + tt.file)
			leaf.Must(err)
			recipe := string(text)
			tt.start(n1, recipe)
			tt.start(n2, strings.NewReplacer("65011", "65012", "10.0.0.11", "10.0.0.12", "192.0.2.", "192.0.3.", "2001:db8::", "2001:db8:2::").Replace(recipe))
			announce := func(node *host) *bgp.Speaker {
				serveName(node)
				return followRecipe(t, "FRR or BIRD on the node", node, nil)
			}

			second := announce(n2)
			waitAnswers(client, "n2", recipeAddresses...)
			for _, address := range recipeAddresses {
				waitNextHops(n1, address, 1) // the leaf's route, which the announcer's must beat
				waitNoRoute(n2, address)
			}
			first := announce(n1)
			for _, address := range recipeAddresses {
				waitNextHops(leaf, address, 2)
			}
			second.Set(nil)
			waitAnswers(client, "n1", recipeAddresses...)

			second.Leave(t.Context()) // waits until n2 has withdrawn its routes
			leaf.keepsRoutes(func() { // a rollout
				first.Leave(t.Context())
				time.Sleep(promises.KilledAnnouncer.Figure) // longer than the short restart time
				waitAllEstablished(t, followRecipe(t, "FRR or BIRD on the node", n1, nil))
			})
			waitAnswers(client, "n1", recipeAddresses...)
		})
	}
}

func waitAllEstablished(t *testing.T, s *bgp.Speaker) {
	t.Helper()
	eventually(t, func() error {
		for _, session := range s.Sessions() {
			if session.State != bgp.Established {
				return fmt.Errorf("the session is %+v", session)
			}
		}
		return nil
	})
}

// newHostBehind connects a new host to a router, which gets the address 1 in both subnets.
func newHostBehind(router *host, name, subnet4, subnet6 string) *host {
	h := newHost(router.T, name)
	router.Must(router.Net.LinkAdd(&netlink.Veth{
		LinkAttrs: netlink.LinkAttrs{Name: "eth0", Namespace: netlink.NsFd(h.Space)},
		PeerName:  name, PeerNamespace: netlink.NsFd(router.Space),
	}))
	router.Up(name)
	router.Address(name, subnet4+"1/24")
	router.Address(name, subnet6+"1/64")
	h.Up("eth0")
	h.Address("eth0", subnet4+"11/24")
	h.Address("eth0", subnet6+"11/64")
	return h
}

// startFRRWith gives FRR one file for all its daemons, as its service does.
func startFRRWith(h *host, configuration string) {
	daemons := []string{"staticd"}
	if h.hasMgmtd() {
		daemons = []string{"mgmtd", "staticd"}
	}
	f := newFRR(h, "", daemons...)
	file := filepath.Join(f.dir, "frr.conf")
	h.Must(os.WriteFile(file, []byte(configuration), 0o644))
	h.run(h.frrProgram("vtysh"), "--vty_socket", f.dir, "-f", file)
}

// serveName simulates kube-proxy and a pod: the node replies to each connection to the Service with
// its name. The Service IPs are not assigned to any interface.
func serveName(node *host) {
	for _, address := range recipeAddresses {
		node.run("ip", "route", "add", "local", address, "dev", "lo")
	}
	var listener net.Listener
	var err error
	node.Do(func() { listener, err = net.Listen("tcp", ":80") })
	node.Must(err)
	node.T.Cleanup(func() { listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			io.WriteString(conn, node.Name)
			conn.Close()
		}
	}()
}

// waitAnswers waits until one node answers twenty requests in a row, at each address.
func waitAnswers(client *host, node string, addresses ...string) {
	client.T.Helper()
	request := func(address string) error {
		conn, err := client.Dial("tcp", net.JoinHostPort(address, "80"))
		if err != nil {
			return err
		}
		defer conn.Close()
		conn.SetDeadline(time.Now().Add(5 * time.Second))
		if got, err := io.ReadAll(conn); err != nil || string(got) != node {
			return fmt.Errorf("%s answers %q, %v", address, got, err)
		}
		return nil
	}
	eventually(client.T, func() error {
		for range 20 {
			for _, address := range addresses {
				if err := request(address); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// waitNoRoute waits until the main table has no route to an address. A route to a placeholder would
// keep the node's own programs from connecting to the Service.
func waitNoRoute(node *host, address string) {
	node.T.Helper()
	family := "-4"
	if strings.Contains(address, ":") {
		family = "-6"
	}
	eventually(node.T, func() error {
		if out := node.run("ip", family, "route", "show", address); out != "" {
			return fmt.Errorf("%s has the route %s", node.Name, out)
		}
		return nil
	})
}
