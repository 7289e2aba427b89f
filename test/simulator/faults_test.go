package simulator

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/simulator/checker"
)

// A fault is a temporary failure to inject into a cluster. begin and end run inside change.
type fault struct {
	name       string
	kind       checker.Kind
	hits       []*node
	begin, end func()

	joinsLast bool // it forms one event with the previous fault of the episode
}

func toggle(flag *bool, then func()) (begin, end func()) {
	return func() { *flag = true; then() }, func() { *flag = false; then() }
}

func (n *node) fault(what string, kind checker.Kind, begin, end func()) fault {
	return fault{name: n.name + " " + what, kind: kind, hits: []*node{n}, begin: begin, end: end}
}

func powerOff(c *cluster, n *node, _ *rand.Rand) fault {
	return n.fault("loses power", checker.PowerOff, func() { n.off = true; c.kill(n) }, func() { c.boot(n) })
}

// reinstall powers a machine off, and brings it back with an empty disk, as a new Node.
func reinstall(c *cluster, n *node, _ *rand.Rand) fault {
	return n.fault("is reinstalled", checker.PowerOff, powerOff(c, n, nil).begin, func() { n.record = nil; c.boot(n) })
}

// boot powers a machine on. Its kubelet reports the new boot ID before it starts any pod.
func (c *cluster) boot(n *node) {
	n.off = false
	n.boots++
	n.podNetworkAt = time.Now().Add(c.podNetworkDelay)
	c.putNode(n)
}

// pause stops the whole machine, as a hypervisor does.
func pause(c *cluster, n *node, _ *rand.Rand) fault {
	process := stall(c, n, nil)
	return n.fault("is paused", checker.Pause, func() { n.paused = true; process.begin() }, func() { n.paused = false; process.end() })
}

func unplug(_ *cluster, n *node, _ *rand.Rand) fault {
	return n.fault("is unplugged", checker.Unplug, n.unplug, n.plug)
}

// The next three need a layout with a separate link.

func serviceLinkDown(_ *cluster, n *node, _ *rand.Rand) fault {
	return n.fault("loses the carrier of its link to the clients", checker.ServiceLinkDown, n.service.cut, n.service.repair)
}

func serviceLinkDeaf(_ *cluster, n *node, _ *rand.Rand) fault {
	begin, end := toggle(&n.deaf, func() {})
	return n.fault("loses the clients' VLAN", checker.ServiceLinkDeaf, begin, end)
}

func managementLinkDown(_ *cluster, n *node, _ *rand.Rand) fault {
	return n.fault("loses the carrier of its management link", checker.ManagementLinkDown, n.management.cut, n.management.repair)
}

// down returns a fault during which the kubelet starts no announcer.
func (c *cluster) down(n *node, what string, kind checker.Kind, stop func()) fault {
	return n.fault(what, kind, func() { n.wanted = false; stop() }, func() { n.wanted = true; c.start(n) })
}

func crash(c *cluster, n *node, _ *rand.Rand) fault {
	return c.down(n, "has its announcer killed", checker.Crash, func() { c.kill(n) })
}

func restart(c *cluster, n *node, _ *rand.Rand) fault {
	return c.down(n, "has its announcer stopped", checker.Restart, func() {
		if a := n.announcer; a != nil {
			a.terminating = true
			a.terminate()
		}
	})
}

// killKubernetes ends all processes and removes kube-proxy's rules, as k3s-killall.sh does.
func killKubernetes(c *cluster, n *node, _ *rand.Rand) fault {
	f := crash(c, n, nil)
	return n.fault("has Kubernetes killed", checker.KubernetesDies, func() { n.gutted = true; f.begin() }, func() { n.gutted = false; f.end() })
}

// shutdown ends the kubelet and the pods as systemd does. The announcer gets SIGTERM.
func shutdown(c *cluster, n *node, _ *rand.Rand) fault {
	f := restart(c, n, nil)
	return n.fault("shuts down", checker.Shutdown, func() { n.stopped = true; f.begin() }, func() { n.stopped = false; f.end() })
}

func stall(_ *cluster, n *node, _ *rand.Rand) fault {
	set := func(stalled bool) func() {
		return func() {
			if n.announcer != nil {
				n.announcer.stalled = stalled
			}
		}
	}
	return n.fault("has its announcer stalled", checker.Stall, set(true), set(false))
}

// firewall returns a fault that drops packets.
func (c *cluster) firewall(n *node, what string, kind checker.Kind, drops filter) fault {
	return n.fault(what, kind, func() { c.filters[&drops] = true }, func() { delete(c.filters, &drops) })
}

func blockGossip(c *cluster, n *node, _ *rand.Rand) fault {
	return c.firewall(n, "has its gossip port blocked", checker.BlockGossip, func(from, to *machine, p protocol) bool {
		return p == gossipPackets && (from == n.machine || to == n.machine)
	})
}

func blockEcho(c *cluster, n *node, _ *rand.Rand) fault {
	return c.firewall(n, "answers no echo request", checker.BlockEcho, func(from, _ *machine, p protocol) bool {
		return p == icmp && from == n.machine
	})
}

func blockIP(c *cluster, n *node, _ *rand.Rand) fault {
	return c.firewall(n, "exchanges only ARP with other nodes", checker.BlockIP, func(from, to *machine, _ protocol) bool {
		return from == n.machine || to == n.machine
	})
}

func cutOneWay(c *cluster, n *node, r *rand.Rand) fault {
	switch other, kind := c.nodes[r.IntN(c.workers)], r.IntN(3); {
	case kind == 0:
		return c.receivesNoIP(n)
	case kind == 1, other == n:
		return c.sendsNoIP(n)
	default:
		return c.cutTowards(n, other)
	}
}

func (c *cluster) sendsNoIP(n *node) fault {
	return c.firewall(n, "sends no IP to other nodes", checker.BlockIP, func(from, _ *machine, _ protocol) bool { return from == n.machine })
}

func (c *cluster) receivesNoIP(n *node) fault {
	return c.firewall(n, "receives no IP from other nodes", checker.BlockIP, func(_, to *machine, _ protocol) bool { return to == n.machine })
}

func (c *cluster) cutTowards(n, other *node) fault {
	f := c.firewall(n, "sends no IP to "+other.name, checker.BlockIP, func(from, to *machine, _ protocol) bool {
		return from == n.machine && to == other.machine
	})
	f.hits = append(f.hits, other)
	return f
}

func cutAPI(c *cluster, n *node, _ *rand.Rand) fault {
	return n.fault("is cut from the API server", checker.CutAPI, func() { c.api.cut[n.machine] = true }, func() { delete(c.api.cut, n.machine) })
}

// mark returns a fault that sets a flag of the Node object.
func (c *cluster) mark(n *node, what string, kind checker.Kind, flag *bool) fault {
	begin, end := toggle(flag, func() { c.putNode(n) })
	return n.fault(what, kind, begin, end)
}

func drain(c *cluster, n *node, _ *rand.Rand) fault {
	return c.mark(n, "has the drain annotation", checker.Drain, &n.drained)
}

func cordon(c *cluster, n *node, _ *rand.Rand) fault {
	if c.drainOnCordon {
		return c.mark(n, "is drained by a cordon", checker.Drain, &n.cordoned)
	}
	return c.mark(n, "is cordoned", checker.Cordon, &n.cordoned)
}

func taint(c *cluster, n *node, _ *rand.Rand) fault {
	return c.mark(n, "has the autoscaler's taint", checker.Taint, &n.tainted)
}

func noNetwork(c *cluster, n *node, _ *rand.Rand) fault {
	return c.mark(n, "has NetworkUnavailable", checker.NoNetwork, &n.noNetwork)
}

func proxyUnhealthy(_ *cluster, n *node, _ *rand.Rand) fault {
	begin, end := toggle(&n.unhealthy, func() {})
	return n.fault("has an unhealthy kube-proxy", checker.ProxyUnhealthy, begin, end)
}

// switchOff takes the carrier from all links of all machines.
func switchOff(c *cluster, _ *rand.Rand) fault {
	each := func(do func(*machine)) func() {
		return func() {
			for _, m := range c.machines {
				do(m)
			}
		}
	}
	return fault{name: "the switch is off", kind: checker.SwitchOff, hits: c.nodes, begin: each((*machine).unplug), end: each((*machine).plug)}
}

// partition cuts up to half of the announcers off, together with the second client.
func partition(c *cluster, r *rand.Rand) fault {
	all := c.workers + c.controlPlanes
	var far []*node
	for _, i := range r.Perm(all)[:all/2-r.IntN(max(all/2, 1))*r.IntN(2)] {
		far = append(far, c.nodes[i])
	}
	return c.partition(far, r.IntN(3) == 0)
}

func (c *cluster) partition(far []*node, loseAPI bool) fault {
	set := func(side int) func() {
		return func() {
			c.clients[1].side, c.api.oneSided = side, loseAPI
			for _, n := range far {
				n.side = side
			}
		}
	}
	f := fault{name: fmt.Sprint("partition cuts off ", far), kind: checker.Partition, hits: far, begin: set(1), end: set(0)}
	if loseAPI {
		f.name += ", from the API server too"
	}
	return f
}

func apiOutage(c *cluster, _ *rand.Rand) fault {
	begin, end := toggle(&c.api.down, func() {})
	return fault{name: "the API server is down", kind: checker.APIOutage, begin: begin, end: end}
}

// moveEndpoints gives the Service with the policy Local other endpoints, or none.
func moveEndpoints(c *cluster, r *rand.Rand) fault {
	i := r.IntN(c.workers)
	return c.endpointsOn(c.nodes[i : i+r.IntN(2)])
}

// endpointsOn returns a fault that moves the endpoints of the Service with policy Local to the
// given nodes.
func (c *cluster) endpointsOn(during []*node) fault {
	s := c.services[len(c.services)-1]
	set := func(nodes []*node) func() { return func() { s.endpoints = nodes; c.putEndpoints(s) } }
	return fault{
		name: fmt.Sprint(s.name, " has its endpoints on ", during), kind: checker.MoveEndpoints, hits: slices.Concat(s.endpoints, during),
		begin: set(during), end: set(s.endpoints),
	}
}
