package kube

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"reflect"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/selfstate"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

const (
	twinNodes    = 6
	twinServices = 8
)

// twins gives the same changes to an announcer that lets pod changes wait, and to an announcer that runs
// only whole passes. It compares them after each change, without advancing the clock.
type twins struct {
	t              *testing.T
	chance         *rand.Rand
	waiting, whole *twin
	pods           [twinServices][]twinPod
	history        []string
}

type twinPod struct {
	node        int
	terminating bool
}

func (w *twins) each(do func(*twin)) {
	do(w.waiting)
	do(w.whole)
}

// startTwins starts both announcers in a cluster that is large enough for pod changes to wait.
func startTwins(t *testing.T, seed uint64, configuration string, services []*corev1.Service) *twins {
	w := &twins{t: t, chance: rand.New(rand.NewPCG(seed, 1))}
	var starts [2]func()
	w.waiting, starts[0] = newTwin(t, true)
	w.whole, starts[1] = newTwin(t, false)
	w.each(func(a *twin) {
		a.activeConfig.offer([]byte(configuration), nil)
		must(t, a.ConfigError())
		for i := range twinNodes {
			must(t, a.nodes.Add(twinNode(i, false)))
			a.host.members = append(a.host.members, twinMember(i))
		}
		a.host.member(self).Passive = true
		for _, s := range services {
			must(t, a.services.Add(s))
		}
		for i := range smallCluster {
			other := balancer("other", fmt.Sprint("s", i))
			other.Spec.LoadBalancerClass = new("example.org/other")
			must(t, a.services.Add(other))
		}
		a.services.synced, a.slices.synced, a.nodes.synced, a.api.synced = true, true, true, true
	})
	for _, start := range starts {
		start()
	}
	w.sleep(3 * time.Second)
	return w
}

func twinNode(i int, drained bool) *corev1.Node {
	n := newNode(nodeName(i), nodeIP(i))
	n.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
	if drained {
		n.Annotations = map[string]string{config.AnnotationDrain: "true"}
	}
	return n
}

func twinMember(i int) plan.Member {
	m := plan.Member{Name: nodeName(i), Rules: election.Rules, Links: []plan.Link{linkOf(i)}}
	m.Proxy = plan.ProxyAnswers
	return m
}

// localService returns a Service with the policy Local, whose IPs end in hosts.
func localService(i int, hosts ...int) *corev1.Service {
	var addresses []string
	for _, host := range hosts {
		addresses = append(addresses, fmt.Sprint("192.0.2.", 128+host))
	}
	s := balancer("shop", fmt.Sprint("s", i), addresses...)
	s.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal
	s.Spec.Selector = map[string]string{"app": s.Name}
	s.Spec.ClusterIP = fmt.Sprint("10.96.0.", 10+i)
	s.Spec.ClusterIPs = []string{s.Spec.ClusterIP}
	s.Spec.Ports = []corev1.ServicePort{{Port: int32(80 + i), Protocol: corev1.ProtocolTCP}}
	return s
}

// twinConfig returns a configuration with the given advertisements, in YAML's flow style.
func twinConfig(advertisements string, withBGP bool) string {
	text := configFor("192.0.2.128/25") + "  egress: true\nmembership: {settle: 0s}\ndatapath: {avoidDeadNodes: false}\n" +
		"advertisements: [" + advertisements + "]\n"
	if withBGP {
		text += "bgp: {localASN: 64500, peers: [{name: tor, address: 192.0.2.100, asn: 64501}]}\n"
	}
	return text
}

func drawConfig(chance *rand.Rand) string {
	linger := []string{"0s", "1s", "2s", "30s"}[chance.IntN(4)]
	layer2 := "{name: lan, layer2: {}, linger: " + linger + "}"
	hostRoutes := "{name: hosts, bgp: {}, linger: " + linger + "}"
	aggregates := "{name: aggregates, bgp: {aggregationLength: 30}, linger: " + linger + "}"
	advertisements := []string{layer2, hostRoutes, aggregates, layer2 + ", " + hostRoutes}[chance.IntN(4)]
	return twinConfig(advertisements, advertisements != layer2)
}

func drawServices(chance *rand.Rand) (services []*corev1.Service) {
	for i := range twinServices {
		hosts := []int{i}
		switch chance.IntN(8) {
		case 0: // shares its IP
			hosts = []int{chance.IntN(twinServices)}
		case 1: // has a second IP, which may be shared
			hosts = append(hosts, (i+1+chance.IntN(2*twinServices-1))%(2*twinServices))
		}
		s := localService(i, hosts...)
		switch chance.IntN(10) {
		case 0:
			s.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyCluster
		case 1:
			s.Annotations = map[string]string{config.AnnotationStayWithPod: "true"}
		case 2, 3:
			s.Annotations = map[string]string{config.AnnotationEgress: "true"}
		}
		services = append(services, s)
	}
	return services
}

// setPods replaces a Service's pods. A pod's IP depends only on its node, so Services also share pods.
func (w *twins) setPods(service int, pods ...twinPod) {
	w.pods[service] = pods
	name := fmt.Sprint("s", service)
	o := endpointSlice("shop", name, name)
	o.Labels[discoveryv1.LabelManagedBy] = sliceController
	for _, p := range pods {
		e := endpoint(nodeName(p.node), isReady)
		if p.terminating {
			e.Conditions = servesTerminating
		}
		e.Addresses = []string{fmt.Sprintf("10.244.%d.1", p.node)}
		e.TargetRef = &corev1.ObjectReference{Kind: "Pod", Namespace: "shop"}
		o.Endpoints = append(o.Endpoints, e)
	}
	w.each(func(a *twin) { must(w.t, a.slices.Update(o)) })
	w.compare(fmt.Sprintf("%s has the pods %v", name, pods))
}

func podsOn(nodes ...int) (pods []twinPod) {
	for _, node := range nodes {
		pods = append(pods, twinPod{node: node})
	}
	return pods
}

func (w *twins) changeHost(what string, change func(*hostState)) {
	w.each(func(a *twin) {
		a.with(func() { change(&a.host) })
		notifying(a.trigger)()
	})
	w.compare(what)
}

func (w *twins) changeMember(node int, what string, change func(*plan.Member)) {
	w.changeHost(fmt.Sprint("n", node, ": ", what), func(h *hostState) { change(h.member(node)) })
}

func (w *twins) drain(node int, drained bool) {
	w.each(func(a *twin) { must(w.t, a.nodes.Update(twinNode(node, drained))) })
	w.compare(fmt.Sprintf("n%d has the drain annotation: %t", node, drained))
	if node != self {
		w.changeMember(node, "gossips that", func(m *plan.Member) { m.Draining = drained })
	}
}

func (w *twins) sleep(d time.Duration) {
	time.Sleep(d)
	w.compare(fmt.Sprint(d, " pass"))
}

// compare waits until both announcers are idle, and ends the test if their effects differ.
func (w *twins) compare(event string) {
	w.t.Helper()
	synctest.Wait()
	w.history = append(w.history, event)
	got, want := w.waiting.effects(), w.whole.effects()
	if reflect.DeepEqual(got, want) {
		return
	}
	for _, line := range w.history[max(0, len(w.history)-15):] {
		w.t.Log(line)
	}
	everything := cmp.Exporter(func(reflect.Type) bool { return true })
	w.t.Fatalf("-whole passes +waiting:\n%s", cmp.Diff(want, got, everything, cmpopts.EquateComparable(netip.Addr{}, netip.Prefix{})))
}

func (w *twins) changePods() {
	service := w.chance.IntN(twinServices)
	before := w.pods[service]
	pods := slices.Clone(before)
	i, node := w.chance.IntN(max(len(pods), 1)), w.chance.IntN(twinNodes)
	switch kind := w.chance.IntN(8); {
	case len(pods) == 0, kind < 2 && len(pods) < 4:
		pods = append(pods, twinPod{node: node})
	case kind < 4:
		pods = slices.Delete(pods, i, i+1)
	case kind == 4:
		pods[i].terminating = !pods[i].terminating
	default:
		pods[i] = twinPod{node: node}
	}
	w.setPods(service, pods...)
	if w.chance.IntN(5) == 0 {
		w.setPods(service, before...)
	}
}

// disturb starts a fault or a drain, and returns the function that ends it.
func (w *twins) disturb() (end func()) {
	other := (self + 1 + w.chance.IntN(twinNodes-1)) % twinNodes
	recoverMember := func() {
		w.changeMember(other, "recovers", func(m *plan.Member) { *m = twinMember(other) })
	}
	switch w.chance.IntN(9) {
	case 0:
		w.drain(self, true)
		w.drain(other, true)
		return func() {
			w.drain(self, false)
			w.drain(other, false)
		}
	case 1:
		w.drain(other, true)
		return func() { w.drain(other, false) }
	case 2:
		w.changeMember(other, "its announcer is down", func(m *plan.Member) { m.Away = true })
		return recoverMember
	case 3:
		w.changeMember(other, "is unfit", func(m *plan.Member) { m.Unfit, m.SysctlsOff = plan.ForwardingOff, true })
		return recoverMember
	case 4:
		w.changeMember(other, "has no session", func(m *plan.Member) { m.NoSession = true })
		return recoverMember
	case 5:
		w.changeHost("forwarding is off", func(h *hostState) { h.sysctlsOff.IPv4 = "net.ipv4.ip_forward" })
		w.changeMember(other, "forwarding is off", func(m *plan.Member) { m.SysctlsOff = true })
		return func() {
			w.changeHost("forwarding is on", func(h *hostState) { h.sysctlsOff.IPv4 = "" })
			recoverMember()
		}
	case 6:
		w.changeHost(fmt.Sprint("n", other, " dies"), func(h *hostState) {
			h.members = slices.Delete(h.members, other, other+1)
			h.absent = []plan.Absence{{Name: nodeName(other), Cause: plan.CauseMachineSilent, Since: time.Now()}}
		})
		return func() {
			w.changeHost("it returns", func(h *hostState) {
				h.members, h.absent = slices.Insert(h.members, other, twinMember(other)), nil
			})
		}
	case 7:
		w.changeHost("kube-proxy runs", func(h *hostState) { h.proxy.Port = selfstate.Answered })
		w.changeHost("kube-proxy exits", func(h *hostState) { h.proxy.Port = selfstate.Refused })
		return func() { w.changeHost("kube-proxy runs", func(h *hostState) { h.proxy.Port = selfstate.Answered }) }
	}
	return func() {}
}

// churn makes random pod changes at random times.
func (w *twins) churn(changes int) {
	for range changes {
		w.sleep(time.Duration(w.chance.Int64N(int64(300 * time.Millisecond))))
		w.changePods()
	}
}

// checkCaughtUp checks that a whole pass follows the last change within a second.
func (w *twins) checkCaughtUp() {
	w.sleep(time.Second)
	w.each(func(a *twin) { a.mu.Lock() })
	defer w.each(func(a *twin) { a.mu.Unlock() })
	if diff := cmp.Diff(fmt.Sprint(w.whole.last.Snapshot.Services), fmt.Sprint(w.waiting.last.Snapshot.Services)); diff != "" {
		w.t.Errorf("no pass has seen the last changes:\n%s", diff)
	}
}

// CCM_SEED runs a single seed.
func TestWaitingPodChangesHaveTheEffectsOfWholePasses(t *testing.T) {
	first, seeds := uint64(0), uint64(12)
	if suite.Soak() {
		first, seeds = uint64(rand.Uint32()), 200
	}
	if seed, err := strconv.ParseUint(os.Getenv("CCM_SEED"), 10, 64); err == nil {
		first, seeds = seed, 1
	}
	var waited, amended int
	for seed := first; seed < first+seeds; seed++ {
		run := func(t *testing.T) {
			chance := rand.New(rand.NewPCG(seed, 0))
			w := startTwins(t, seed, drawConfig(chance), drawServices(chance))
			for service := range twinServices {
				w.setPods(service, podsOn(chance.IntN(twinNodes), chance.IntN(twinNodes))...)
			}
			for range 5 {
				end := w.disturb()
				w.churn(30)
				end()
				w.churn(5)
				w.checkCaughtUp()
			}
			w.whole.with(func() { waited += w.whole.passes })
			w.waiting.with(func() { waited, amended = waited-w.waiting.passes, amended+w.waiting.amendments })
		}
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { synctest.Test(t, run) })
	}
	t.Logf("%d passes were saved, and the rules were amended %d times", waited, amended)
	if seeds > 1 && (waited < 10*int(seeds) || amended < 10*int(seeds)) {
		t.Error("too few changes have waited")
	}
}

// waits reports whether the waiting announcer runs no pass for a change.
func (w *twins) waits(change func()) bool {
	var before, after int
	w.waiting.with(func() { before = w.waiting.passes })
	change()
	w.waiting.with(func() { after = w.waiting.passes })
	return after == before
}

// homedService returns localService(i, i), whose IP is assigned to node.
func homedService(i, node int) *corev1.Service {
	s := localService(i, i)
	homes := config.Homes{{Address: netip.MustParseAddr(s.Status.LoadBalancer.Ingress[0].IP), Node: nodeName(node)}}
	s.Status.Conditions = append(s.Status.Conditions, metav1.Condition{
		Type: config.ConditionPlaced, Status: metav1.ConditionTrue, Reason: config.HasHome, Message: homes.String(),
	})
	return s
}

func TestWhichLocalPodChangesWait(t *testing.T) {
	layer2, hostRoutes := twinConfig("{layer2: {}}", false), twinConfig("{bgp: {}}", true)
	for name, test := range map[string]struct {
		config   string
		egress   bool // s1 requests egress, and shares its IP with s0
		prepare  func(*twins)
		from, to []twinPod // the pods of s0
		waits    bool
	}{
		"another candidate":             {config: layer2, from: podsOn(5, 3), to: podsOn(5, 4), waits: true},
		"another advertiser":            {config: hostRoutes, from: podsOn(5, 3), to: podsOn(4), waits: true},
		"a new owner":                   {config: layer2, from: podsOn(5, 3), to: podsOn(3)},
		"the last pod":                  {config: hostRoutes, from: podsOn(3)},
		"this node's first pod":         {config: layer2, from: podsOn(5), to: podsOn(5, self)},
		"this node's last pod":          {config: hostRoutes, from: podsOn(5, self), to: podsOn(5)},
		"another candidate, beside own": {config: layer2, from: podsOn(5, self), to: podsOn(5, self, 3)},
		"a second after the last pass": {
			config: layer2, from: podsOn(5, 3), to: podsOn(5, 4),
			prepare: func(w *twins) { w.sleep(5 * time.Second) },
		},
		"egress on a shared IP": {
			config: hostRoutes, egress: true, from: podsOn(5), to: podsOn(5, 3),
			prepare: func(w *twins) { w.setPods(1, podsOn(5, 3)...) },
		},
		"forwarding is off, and a replacement appears": {
			config: hostRoutes, from: podsOn(self), to: podsOn(self, 3),
			prepare: func(w *twins) {
				w.changeHost("forwarding is off", func(h *hostState) { h.sysctlsOff.IPv4 = "net.ipv4.ip_forward" })
			},
		},
		"a drained node's aggregate becomes redundant": {
			config: twinConfig("{bgp: {aggregationLength: 30}}", true), from: podsOn(4), to: podsOn(3),
			prepare: func(w *twins) {
				w.setPods(1, podsOn(self)...)
				w.drain(4, true)
				w.drain(self, true)
			},
		},
		"another node takes over the probes of a stopped announcer": {
			config: layer2, from: podsOn(5), to: podsOn(5, 0),
			prepare: func(w *twins) {
				w.setPods(1, podsOn(5, self)...)
				w.changeMember(5, "its announcer is down", func(m *plan.Member) { m.Away = true })
			},
		},
		"a node is suspected": {
			config: layer2, from: podsOn(5, 3), to: podsOn(5, 4),
			prepare: func(w *twins) {
				w.changeMember(1, "does not forward", func(m *plan.Member) { m.Unfit = plan.NotForwarding })
			},
		},
		"the handover at shutdown": {
			config: layer2, from: podsOn(self), to: podsOn(3),
			prepare: func(w *twins) {
				w.setPods(1, podsOn(5, self)...)
				w.each(func(a *twin) { a.stop() })
				w.compare("SIGTERM")
			},
		},
	} {
		check := func(t *testing.T) {
			services := []*corev1.Service{homedService(0, 5), homedService(1, 5)}
			if test.egress {
				services[1] = localService(1, 0)
				services[1].Annotations = map[string]string{config.AnnotationEgress: "true"}
			}
			w := startTwins(t, 0, test.config, services)
			w.setPods(0, test.from...)
			if test.prepare != nil {
				test.prepare(w)
			}
			if waits := w.waits(func() { w.setPods(0, test.to...) }); waits != test.waits {
				t.Errorf("the change waits: %t, want %t", waits, test.waits)
			}
			w.checkCaughtUp()
		}
		t.Run(name, func(t *testing.T) { synctest.Test(t, check) })
	}
}

func TestMoveDoesNotWaitBehindAHarmlessPodChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startTwins(t, 0, twinConfig("{layer2: {}}", false), []*corev1.Service{homedService(0, 5), homedService(1, 5)})
		w.setPods(0, podsOn(5, 3)...)
		w.setPods(1, podsOn(5, self)...)
		if !w.waits(func() { w.setPods(0, podsOn(5, 4)...) }) {
			t.Error("the harmless change has caused a pass")
		}
		w.setPods(1, podsOn(self)...)
		if got := w.waiting.effects().Announcements; len(got) != 1 || !got[0].Owns() {
			t.Errorf("the announcements are %+v, want the IP of s1", got)
		}
	})
}
