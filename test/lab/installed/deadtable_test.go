package installed

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

const dualStackConfiguration = `apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
membership: {settle: 0s}
pools:
- addresses: [198.51.100.100-198.51.100.159, "2001:db8:51::1000/120"]
`

// The node that owns an address loses power, and takes the only API server along. So nobody
// marks its pod, and only the nftables table can help.
func TestTableAvoidsADeadNode(t *testing.T) {
	for name, c := range map[string]struct {
		options lab.Options
		promise promises.Promise[int]
		slow    bool
	}{
		"OneOfThree": {lab.Options{Nodes: 3}, promises.DeadNodeWithTable, false},
		"OneOfTwo":   {lab.Options{Nodes: 2}, promises.DeadNodeOfTwoWithTable, true},
		"IPTables":   {lab.Options{Nodes: 3, ProxyMode: lab.IPTables}, promises.DeadNodeWithTable, true},
	} {
		if c.slow && !suite.All() {
			continue
		}
		t.Run(name, func(t *testing.T) {
			cluster := &tableCluster{cluster: newCluster(t, c.options)}
			cluster.deploy(t, product.Options{Config: dualStackConfiguration})
			cluster.runApplication(t)
			cluster.waitReady(t)
			cluster.loseNodeAndAPI(t, c.promise)
		})
	}
}

// With two Nodes, marking pods has to wait for the Leases. Meanwhile the plugin reports that the
// nftables rules skip the pods.
func TestOneOfTwoNodesIsAvoidedAndMarked(t *testing.T) {
	suite.Slow(t, "needs a cluster of its own")
	c := newCluster(t, lab.Options{Nodes: 2, DefaultTimers: true})
	c.deploy(t, product.Options{Config: configuration})
	term := c.newTerminal(t)
	expect.Must(t, c.RunDaemonSet(expect.Bounded(t), "shop", "web"))
	c.waitReady(t)
	c.expose(t, "web").waitServed(t)
	c.waitSpread(t)
	said, _ := term.Run(t.Context(), lab.ControlPlane, term.Plugin, "doctor") // it may warn of the lab
	wantInOrder(t, said, `dead-node-cost +the nftables table keeps new connections away`, "only two Nodes")

	fault := time.Now()
	expect.Must(t, c.KillNode(expect.Bounded(t), "n1"))
	time.Sleep(2 * time.Second)
	if err := term.answers(t, "status", `(?s).*the nftables table keeps them away from n1`); err != nil {
		t.Error(err)
	}
	expect.Must(t, promises.MarksOfTwo.Check(c.waitMarked(t, "n1", fault)))
}

func (c *tableCluster) loseNodeAndAPI(t *testing.T, promise promises.Promise[int]) {
	const watchFor = 20 * time.Second
	const detectedAfter = 3 * time.Second // also with two nodes
	moving := c.exposeBoth(t, "moving", "web", corev1.ServiceExternalTrafficPolicyCluster, nil)
	for _, address := range moving {
		expect.Must(t, c.WaitSteady(expect.Bounded(t), urlOf(address)))
	}
	victim := c.owner(t, moving[0])
	checkConnections := c.awaitResponses(t, c.exposeElsewhere(t, victim))

	var clients []*observe.Series
	for _, address := range moving {
		clients = append(clients, c.PatientVisitors(urlOf(address)))
		defer clients[len(clients)-1].Stop()
	}
	expect.Must(t, c.StopAPI())
	fault := time.Now()
	expect.Must(t, c.KillNode(expect.Bounded(t), victim))
	time.Sleep(time.Until(fault.Add(detectedAfter)))
	duringDetection := c.retransmittedSYNs(t)
	time.Sleep(time.Until(fault.Add(watchFor)))
	observe.StopAll(clients...)
	retransmitted := c.retransmittedSYNs(t) - duringDetection
	for i, client := range clients {
		outage := client.Stop().Outage(fault)
		t.Logf("%s: %s; %d had no answer within a second", moving[i], outage, outage.Slow)
		if err := promise.Check(outage.Failed); err != nil {
			t.Errorf("%s: %v", moving[i], err)
		}
	}
	// Unlike the duration of a request, a retransmission does not depend on the machine's load.
	t.Logf("later than %s after the fault, %d clients have retransmitted %d SYNs", detectedAfter, len(clients), retransmitted)
	if err := promises.DeadPodDelays.Check(retransmitted / len(clients)); err != nil {
		t.Error(err)
	}
	checkConnections(fault)
}

// retransmittedSYNs returns the kernel's count for all connections of the client.
func (c *tableCluster) retransmittedSYNs(t *testing.T) int {
	t.Helper()
	lines := strings.Split(c.run(t, lab.Client, "grep ^TcpExt: /proc/net/netstat"), "\n")
	names, values := strings.Fields(lines[0]), strings.Fields(lines[1])
	count, err := strconv.Atoi(values[slices.Index(names, "TCPSynRetrans")])
	expect.Must(t, err)
	return count
}

// exposeElsewhere returns a served address that the node does not own. A new address goes to the
// node that has the fewest, so a node that was drained gets all of them until it has caught up.
func (c *tableCluster) exposeElsewhere(t *testing.T, node string) netip.Addr {
	const services = 8 // together they have more addresses than any node of these tests
	for i := range services {
		for _, address := range c.exposeBoth(t, fmt.Sprint("staying-", i), "web", corev1.ServiceExternalTrafficPolicyCluster, nil) {
			expect.Must(t, c.WaitSteady(expect.Bounded(t), urlOf(address)))
			if c.owner(t, address) != node {
				return address
			}
		}
	}
	t.Fatalf("%s got the addresses of %d new Services", node, services)
	return netip.Addr{}
}

// awaitResponses opens connections that only wait for data. The returned function checks that
// connections to the dead pod were reset, but no sooner than 10 s after the fault, and that the
// others still work.
func (c *tableCluster) awaitResponses(t *testing.T, address netip.Addr) func(fault time.Time) {
	const connections = 40 // one in ten million runs gives the dead pod none
	resets, others := make(chan time.Time, connections), make(chan error, connections)
	var interrupts []func(time.Time) error
	for range connections {
		conn := c.dialEcho(t, address)
		expect.Must(t, conn.SetDeadline(time.Time{}))
		interrupts = append(interrupts, conn.SetReadDeadline)
		go func() {
			switch _, err := conn.Read(make([]byte, 1)); {
			case errors.Is(err, syscall.ECONNRESET):
				resets <- time.Now()
			case errors.Is(err, os.ErrDeadlineExceeded):
				others <- echo(conn)
			default:
				others <- errors.Join(errors.New("it has ended without a reset"), err)
			}
		}()
	}
	return func(fault time.Time) {
		for _, interrupt := range interrupts {
			expect.Must(t, interrupt(fault.Add(promises.DeadNodeReset.Bound())))
		}
		var after []time.Duration
		for range connections {
			select {
			case at := <-resets:
				after = append(after, at.Sub(fault))
			case err := <-others:
				if err != nil {
					t.Errorf("a connection that was not reset in time: %v", err)
				}
			}
		}
		if len(after) == 0 || len(after) == connections {
			t.Fatalf("%d of %d connections were reset, want those of one pod", len(after), connections)
		}
		t.Logf("%d of %d connections were reset after %.1f to %.1f s", len(after), connections, slices.Min(after).Seconds(), slices.Max(after).Seconds())
		if slices.Min(after) < 10*time.Second {
			t.Error("a pause of less than 10 s would have cost connections")
		}
		if err := promises.DeadNodeReset.Check(slices.Max(after)); err != nil {
			t.Error(err)
		}
	}
}
