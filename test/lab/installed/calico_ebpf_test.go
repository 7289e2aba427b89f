package installed

import (
	"net/netip"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/netns"
)

func TestCalicoInEBPFMode(t *testing.T) {
	sysctls := machineSysctls(t)
	c := newCalicoCluster(t, lab.CalicoEBPF, lab.IPTables)
	c.install(t, calicoConfiguration)
	t.Run("Confinement", func(t *testing.T) { c.confinement(t, sysctls) })
	t.Run("HealthyServices", c.healthyServices)
	t.Run("ProgramRuns", func(t *testing.T) { c.waitProgram(t, true) })
	t.Run("NodePorts", c.nodePorts)
	for _, policy := range bothPolicies {
		t.Run("Drain"+string(policy), func(t *testing.T) { c.drainWithConnections(t, policy, "Calico", nil) })
	}

	step(t, "MoveToFilteringBridges", c.moveToFilteringBridges)
	for _, policy := range bothPolicies {
		t.Run("NewConnectionsOnABridge"+string(policy), func(t *testing.T) { c.newConnectionsAfterADrain(t, policy) })
	}

	step(t, "LeaveEBPFMode", func(t *testing.T) {
		expect.Must(t, c.SetCalicoBPF(expect.Bounded(t), false))
		expect.Must(t, c.StartKubeProxies(expect.Bounded(t)))
	})
	for _, policy := range bothPolicies {
		t.Run("DrainWithKubeProxy"+string(policy), func(t *testing.T) { c.drainWithConnections(t, policy, "", nil) })
	}
}

// confinement checks that felix has left the machine alone. Its socket programs make a pod the peer of
// a connection to a cluster IP. For other processes, its tc programs translate the packets instead.
func (c calicoCluster) confinement(t *testing.T, sysctls map[string]string) {
	wantMachineUnchanged(t, sysctls)
	s, _ := c.serve(t, "confined")
	clusterIP := netip.AddrPortFrom(netip.MustParseAddr(s.Spec.ClusterIP), lab.PodTCPPort)
	for _, n := range c.Nodes() {
		c.waitServedOnNode(t, n.Name, socket{"tcp", clusterIP})
		conn, err := netns.Dialer(n.Namespace)(expect.Bounded(t), "tcp", clusterIP.String())
		expect.Must(t, err)
		if peer := conn.RemoteAddr().String(); peer != clusterIP.String() {
			t.Errorf("the socket programs apply to a process outside %s: its peer is %s", n.Name, peer)
		}
		expect.Must(t, conn.Close())
	}
}

// moveToFilteringBridges makes felix attach its programs to a bridge instead of its port, so that
// br_netfilter runs the nftables rules before them. Leaving eBPF mode removes them from the port.
func (c calicoCluster) moveToFilteringBridges(t *testing.T) {
	expect.Must(t, c.SetCalicoBPF(expect.Bounded(t), false))
	c.moveOntoBridges(t)
	c.filterBridges(t, true)
	c.configureFelix(t, "bpfDataIfacePattern", "^"+nodeBridge+"$")
	expect.Must(t, c.SetCalicoBPF(expect.Bounded(t), true))
	for _, n := range c.Nodes() {
		c.waitPrinted(t, nodeBridge, "-n", "kube-system", "exec", c.agent(t, n.Name), "--", "ls", "/sys/fs/bpf/tcx")
	}
	c.waitReady(t)
	c.waitPodsAdmitNodes(t, true)
}

// On such a bridge, a drain may break the open connections. But the new owner must keep its own.
func (c calicoCluster) newConnectionsAfterADrain(t *testing.T, policy corev1.ServiceExternalTrafficPolicy) {
	const owner = "n2"
	ips := c.serveOn(t, owner, policy)
	c.drainOwner(t, owner, "(?s)drained.*br_netfilter filters the bridge "+nodeBridge)
	c.wantOwnerOtherThan(t, owner, ips)
	for _, ip := range ips { // otherwise, a download would wait for its first byte forever
		_, err := c.Get(t.Context(), lab.Client, urlOf(ip))
		expect.Must(t, err)
	}
	endRequests := c.requesting(t, ips...)
	all := c.connectMany(t, ips)
	time.Sleep(keepAliveTime)
	endAll(t, all)
	endRequests()
}
