package simulator

import (
	"context"
	"errors"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/nodereport"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
)

// These scenarios test when a node counts as dead. Announcers report a dead node, and controllers
// mark its pods not ready.

// describePods adds the label, ports and pod references that Kubernetes sets in the EndpointSlice
// of a Service with a selector.
func (c *cluster) describePods(o *discoveryv1.EndpointSlice, s *service) {
	o.Labels[discoveryv1.LabelManagedBy] = "endpointslice-controller.k8s.io"
	o.Ports = []discoveryv1.EndpointPort{{Port: new(int32(podPort)), Protocol: new(corev1.ProtocolTCP)}}
	if c.onlyUDP || s.udp {
		o.Ports[0].Protocol = new(corev1.ProtocolUDP)
	}
	for i := range o.Endpoints {
		o.Endpoints[i].TargetRef = &corev1.ObjectReference{Kind: "Pod", Namespace: o.Namespace, Name: s.name + "-" + *o.Endpoints[i].NodeName}
	}
}

// hasPods reports whether the machine's pods are running, assuming that its kernel is.
func (m *machine) hasPods() bool { return !m.gutted && !m.stopped }

// knockAtPod connects to a pod. Its address ends with the number of its machine.
func (p *process) knockAtPod(ctx context.Context, pod netip.Addr) (net.Conn, error) {
	text := pod.String()
	number, err := strconv.Atoi(text[strings.LastIndexAny(text, ".:")+1:])
	if err != nil {
		return nil, err
	}
	p.lock()
	to := p.net.machines[number-1]
	reached := !p.dead && p.net.connects(p.machine, to, other)
	open := reached && to.hasPods()
	p.net.mu.Unlock()
	return answerKnock(ctx, open, reached)
}

// report fetches the dead nodes from n's announcer, as a controller on that node would.
func (s *scene) report(t *testing.T, n *node) map[string]nodereport.Finding {
	t.Helper()
	s.mu.Lock()
	transport := &http.Transport{DialContext: n.process.DialContext, DisableKeepAlives: true}
	s.mu.Unlock()
	client := nodereport.Client{Transport: transport, Keys: func() [][]byte { return [][]byte{[]byte("simulated")} }}
	report, err := client.Next(t.Context(), netip.AddrPortFrom(n.address, 7957), nodereport.Report{})
	if err != nil {
		t.Fatalf("ask %s: %v", n, err)
	}
	return report.Dead
}

// reportsNobody checks that n reports no node as dead, for the duration long.
func (s *scene) reportsNobody(t *testing.T, n *node, long time.Duration) {
	t.Helper()
	for began := time.Now(); time.Since(began) < long; time.Sleep(250 * ms) {
		if gone := s.report(t, n); len(gone) > 0 {
			t.Fatalf("after %s, %s reports %v", time.Since(began), n, gone)
		}
	}
}

func restartKubelet(n *node) { n.noKubelet = true }

func (c *cluster) closePort(n *node, port protocol) {
	drops := filter(func(_, to *machine, p protocol) bool { return to == n.machine && p == port })
	c.filters[&drops] = true
}

func TestNodeIsGoneWhenNothingOfKubernetesAnswers(t *testing.T) {
	afterGoodBye := func(s *scene, n *node) {
		s.change(drain(s.cluster, n, nil).begin)
		time.Sleep(5 * time.Second)
		s.change(restart(s.cluster, n, nil).begin)
		time.Sleep(90 * time.Second)
	}
	drained := func(s *scene, n *node) {
		s.change(cordon(s.cluster, n, nil).begin)
		s.change(drain(s.cluster, n, nil).begin)
		time.Sleep(5 * time.Second)
	}
	for _, test := range []struct {
		name   string
		layout layout
		before func(*scene, *node)
		fault  nodeFault
		within time.Duration
		alone  bool
	}{
		{name: "it shuts down", layout: layout{workers: 3}, fault: shutdown, within: 1500 * ms},
		{name: "it is drained and shuts down", layout: layout{workers: 3}, before: drained, fault: shutdown, within: 1500 * ms},
		{name: "it shuts down long after a good-bye", layout: layout{workers: 3}, before: afterGoodBye, fault: shutdown, within: 1500 * ms},
		{name: "it has only UDP pods, and shuts down", layout: layout{workers: 3, onlyUDP: true}, before: drained, fault: shutdown, within: 1500 * ms},
		{name: "a script kills Kubernetes", layout: layout{workers: 3}, fault: killKubernetes, within: 1500 * ms},
		{name: "its management link dies", layout: layout{workers: 3, secondLink: true}, fault: managementLinkDown, within: 4 * time.Second},
		{name: "one of two shuts down", layout: layout{workers: 2}, fault: shutdown, within: 1500 * ms},
		{name: "one of two loses power", layout: layout{workers: 2}, fault: powerOff, within: 3 * time.Second, alone: true},
	} {
		atRest(t, test.name, test.layout, func(t *testing.T, s *scene) {
			n, watcher := s.nodes[0], s.nodes[1]
			if test.before != nil {
				test.before(s, n)
			}
			s.reportsNobody(t, watcher, time.Second)
			f := test.fault(s.cluster, n, nil)
			s.change(f.begin)
			took := until(t, func() bool { time.Sleep(50 * ms); return len(s.report(t, watcher)) > 0 })
			if t.Logf("reported after %s", took.Round(10*ms)); took > test.within {
				t.Errorf("want at most %s", test.within)
			}
			s.recovers(t, maxOutage-took)
			s.movesOnlyFrom(t, n)
			gone := s.report(t, watcher)
			if !slices.Equal(slices.Collect(maps.Keys(gone)), []string{n.name}) || gone[n.name].Alone != test.alone {
				t.Errorf("the report is %+v, want only %s, and Alone %t", gone, n, test.alone)
			}
			s.change(f.end)
			time.Sleep(3 * time.Second)
			s.reportsNobody(t, watcher, time.Second)
		})
	}
}

// In a shutdown, the pods stop at once, but the announcer runs until it has handed over its IPs and
// withdrawn its routes. Controllers must not wait for that. They need a report that stays unchanged,
// and reject it while the node's status port accepts connections.
func TestPodsCanBeMarkedWhileTheAnnouncerIsStillLeaving(t *testing.T) {
	for name, l := range map[string]layout{
		"layer 2":               {workers: 3},
		"BGP":                   {workers: 3, protocols: onlyBGP},
		"layer 2 and BGP":       {workers: 3, protocols: layer2AndBGP},
		"BGP without stand-ins": {workers: 3, protocols: onlyBGP, noStandIns: true},
	} {
		atRest(t, name, l, func(t *testing.T, s *scene) {
			n, watcher := s.nodes[0], s.nodes[1]
			s.change(shutdown(s.cluster, n, nil).begin)
			time.Sleep(750 * ms)
			first, reported := s.report(t, watcher)[n.name]
			if !reported {
				t.Fatalf("%s does not report %s", watcher, n)
			}

			var leaver, prober *process
			s.change(func() { leaver, prober = n.process, watcher.process })
			if leaver == nil {
				t.Fatalf("the announcer of %s has already exited", n)
			}
			_, err := prober.DialContext(t.Context(), "tcp", netip.AddrPortFrom(n.address, 7957).String())
			if !errors.Is(err, syscall.ECONNREFUSED) {
				t.Errorf("a connection to the status port of %s gives %v", n, err)
			}

			for range 20 {
				time.Sleep(250 * ms)
				// A report contains an age, so its time varies with the network's latency.
				if later := s.report(t, watcher)[n.name]; later.Since.Sub(first.Since).Abs() > 10*ms {
					t.Fatalf("the report was %+v, and is %+v", first, later)
				}
			}
		})
	}
}

// In each scenario, part of the evidence wrongly suggests that w1 is dead.
func TestNodeIsNotGoneWhileSomethingOfKubernetesAnswers(t *testing.T) {
	type plot func(c *cluster, n *node)
	var (
		crashes       plot = func(c *cluster, n *node) { crash(c, n, nil).begin() }
		stops         plot = func(c *cluster, n *node) { restart(c, n, nil).begin() }
		kubeletStops  plot = func(_ *cluster, n *node) { restartKubelet(n) }
		closesKubelet plot = func(c *cluster, n *node) { c.closePort(n, kubelet) }
		closesGossip  plot = func(c *cluster, n *node) { blockGossip(c, n, nil).begin() }
		deniesPods    plot = func(c *cluster, _ *node) { // a policy selects a workload's pods on all nodes
			for _, n := range c.nodes {
				c.closePort(n, other)
			}
		}
	)
	for _, test := range []struct {
		name         string
		before, then []plot // 13 s apart
	}{
		{"the kubelet restarts", nil, []plot{kubeletStops}},
		{"the kubelet and the announcer restart", nil, []plot{kubeletStops, stops}},
		{"the kubelet restarts beside a broken announcer", []plot{crashes}, []plot{kubeletStops}},
		{"a firewall closes 10250", nil, []plot{closesKubelet}},
		{"a firewall closes 7956", nil, []plot{closesGossip}},
		{"a firewall closes both", nil, []plot{closesKubelet, closesGossip}},
		{"the announcer restarts behind a closed 10250", []plot{closesKubelet}, []plot{stops}},
		{"the announcer restarts after a NetworkPolicy", []plot{deniesPods}, []plot{stops}},
	} {
		atRest(t, test.name, layout{workers: 3}, func(t *testing.T, s *scene) {
			for _, plots := range [][]plot{test.before, test.then} {
				for _, p := range plots {
					s.change(func() { p(s.cluster, s.nodes[0]) })
				}
				s.reportsNobody(t, s.nodes[1], 13*time.Second)
			}
			s.movesOnlyFrom(t)
		})
	}
}

// w3 has no pods that could respond, but it forwards to the pods of other nodes.
func TestRestartOfK3sOnANodeWithoutPodsMovesNothing(t *testing.T) {
	atRest(t, "", layout{workers: 3}, func(t *testing.T, s *scene) {
		n := s.nodes[2]
		if !slices.Contains(slices.Collect(maps.Values(s.served())), n.machine) {
			t.Fatalf("%s has no address", n)
		}
		s.change(func() { restartKubelet(n); restart(s.cluster, n, nil).begin() })
		time.Sleep(20 * time.Second)
		s.movesOnlyFrom(t)
	})
}

func TestRolloutOfAnnouncersReportsNobody(t *testing.T) {
	atRest(t, "", layout{workers: 3}, func(t *testing.T, s *scene) {
		for i, n := range s.nodes {
			f, watcher := restart(s.cluster, n, nil), s.nodes[(i+1)%len(s.nodes)]
			s.change(f.begin)
			s.reportsNobody(t, watcher, 5*time.Second)
			s.change(f.end)
			s.reportsNobody(t, watcher, 5*time.Second)
		}
		s.movesOnlyFrom(t)
	})
}

// A controller on a node that has the API server would mark the pods of all others.
func TestNodeWithoutCarrierReportsNobody(t *testing.T) {
	atRest(t, "", layout{workers: 3}, func(t *testing.T, s *scene) {
		s.change(switchOff(s.cluster, nil).begin)
		s.reportsNobody(t, s.nodes[0], 20*time.Second)
	})
}

// Such a report does not cancel a stand-in, and a controller waits for the Leases.
func TestNodeWithoutManagementLinkReportsWithoutPeers(t *testing.T) {
	atRest(t, "", layout{workers: 3, secondLink: true}, func(t *testing.T, s *scene) {
		s.change(managementLinkDown(s.cluster, s.nodes[0], nil).begin)
		time.Sleep(10 * time.Second)
		if gone := s.report(t, s.nodes[0]); len(gone) != 2 || !gone["w2"].Alone || !gone["w3"].Alone {
			t.Errorf("the report is %+v, want w2 and w3, both Alone", gone)
		}
		s.movesOnlyFrom(t, s.nodes[0])
	})
}

// No watcher has reached the kubelet, so w1 cannot count as gone, and no SYN can test its Services.
func TestHoldEndsWithoutAnySignIfTheKubeletWasNeverReached(t *testing.T) {
	atRest(t, "", layout{workers: 3, onlyUDP: true}, func(t *testing.T, s *scene) {
		s.change(func() { s.closePort(s.nodes[0], kubelet) })
		time.Sleep(time.Minute)
		s.change(killKubernetes(s.cluster, s.nodes[0], nil).begin)
		s.recovers(t, maxOutage)
		s.reportsNobody(t, s.nodes[1], time.Second)
	})
}

// The kubelet and the pods run on, but kube-proxy's rules are lost.
func TestHoldEndsWhenOnlyForwardingStops(t *testing.T) {
	atRest(t, "", layout{workers: 3}, func(t *testing.T, s *scene) {
		n, before := s.nodes[0], s.served()
		address := s.addresses[slices.IndexFunc(s.addresses, func(a netip.Addr) bool { return before[a] == n.machine })]
		s.change(func() {
			s.wiring.forwards = func(m *machine, a netip.Addr) bool { return m != n.machine && s.forwards(m, a) }
			crash(s.cluster, n, nil).begin()
		})
		if took := until(t, func() bool { m := s.served()[address]; return m != nil && m != n.machine }); took > maxOutage {
			t.Errorf("unreachable for %s, want at most %s", took, maxOutage)
		}
		s.reportsNobody(t, s.nodes[1], time.Second)
	})
}

// If a node whose announcer is down loses power, pings detect that sooner than any other check.
func TestHeldMachineLosesPower(t *testing.T) {
	atRest(t, "", layout{workers: 3}, func(t *testing.T, s *scene) {
		n := s.nodes[0]
		s.change(crash(s.cluster, n, nil).begin)
		time.Sleep(10 * time.Second)
		s.change(powerOff(s.cluster, n, nil).begin)
		if took := until(t, func() bool { return !slices.Contains(slices.Collect(maps.Values(s.served())), n.machine) }); took > promises.SlowestFailover.Figure {
			t.Errorf("clients are sent to %s for %s, want at most %s", n, took, promises.SlowestFailover.Figure)
		}
		s.recovers(t, 10*ms)
	})
}
