package e2e

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/ecmp"
)

// store is the namespace in which mistakes are made.
const store = "store"

// An outcome summarizes the results of a client's requests.
type outcome string

const (
	noAddress outcome = ""
	allWork   outcome = "all work"
	someWork  outcome = "some work"
	noneWorks outcome = "none works"
	byChance  outcome = "two machines answer ARP"
)

// A mistake is a test case. White space in the output is collapsed to single spaces before patterns
// are matched.
type mistake struct {
	name  string
	quick bool // also runs in CI
	make  func(*scene)

	requests  outcome
	announced string // the reason of the condition
	filtered  bool   // the owner answers ARP, and the network drops that
	stays     bool   // the address does not move, so the history may show no move

	status         string // in its first row that is not ok, or else in its last; empty: everywhere
	check, explain string
	everywhere     string // in status, check and explain
}

// A scene builds a Service, which by default has one TCP port and a pod on each node.
type scene struct {
	*testing.T
	plugin  *plugin
	service *corev1.Service
	broken  time.Time // when the network was broken
	byBGP   bool      // nobody answers ARP for the address
	culprit string    // the node or pod that status and check must name, as a pattern
}

func newScene(t *testing.T, p *plugin, name string) *scene {
	p.t = t
	s := &scene{T: t, plugin: p, service: lab.LoadBalancer(store, name, "web")}
	s.service.Spec.Ports = s.service.Spec.Ports[:1]
	return s
}

func (s *scene) kubectl(args ...string) { s.plugin.kubectl(args...) }

func (s *scene) annotate(key, value string) {
	metav1.SetMetaDataAnnotation(&s.service.ObjectMeta, "ccm-baremetal.io/"+key, value)
}

func (s *scene) configure(text string) {
	s.Cleanup(func() { enforce(s.T, plainDocument) })
	enforce(s.T, text)
}

// pods gives the Service pods of its own.
func (s *scene) pods(on ...string) []lab.Pod {
	s.service.Spec.Selector[lab.AppLabel] = s.service.Name
	return serve(s.T, store, s.service.Name, on...)
}

// deployment backs the Service with a Deployment whose pods cannot be created, because their
// service account does not exist.
func (s *scene) deployment(replicas int) {
	name := s.service.Name
	s.service.Spec.Selector[lab.AppLabel] = name
	s.kubectl("-n", store, "create", "deployment", name, "--image="+lab.PodImage, "--replicas=0")
	s.Cleanup(func() { s.kubectl("-n", store, "delete", "deployment", name) })
	s.kubectl("-n", store, "patch", "deployment", name, "-p", fmt.Sprintf(`{"spec": {"replicas": %d, "template": {"spec": {"serviceAccountName": "missing"}}}}`, replicas))
}

// neighbour creates another Service, which is served, and returns its address.
func (s *scene) neighbour() netip.Addr {
	first := create(s.T, lab.LoadBalancer(store, "first", "web"))
	saysAnnounced(s.T, first, metav1.ConditionTrue, "Layer2", "")
	return address(s.T, first)
}

// addServiceOn creates working Services until a node owns one of them. IPs are spread evenly, so
// two for each node are enough.
func (s *scene) addServiceOn(node string) {
	for i := range 2 * len(names()) {
		svc := create(s.T, lab.LoadBalancer(store, fmt.Sprint("working", i), "web"))
		a := address(s.T, svc)
		must(s.T, cluster.WaitSteady(bounded(s.T), pageOf(a)))
		if slices.Contains(s.answerers(a), node) {
			return
		}
	}
	s.Fatalf("%s owns no other IP", node)
}

func (s *scene) expose() { s.service = create(s.T, s.service) }

// served exposes the Service, and waits until all its pods get requests.
func (s *scene) served() netip.Addr {
	s.expose()
	a := address(s.T, s.service)
	saysAnnounced(s.T, s.service, metav1.ConditionTrue, "Layer2", "")
	must(s.T, cluster.WaitSteady(bounded(s.T), pageOf(a)))
	return a
}

// routed is like served, but n1, n2 and n3 advertise the address by BGP only.
func (s *scene) routed() netip.Addr {
	s.byBGP = true
	router := &frr{ecmp.Start(s.T, cluster, ecmp.RouterConfig(s.T)), s.T}
	s.configure(routedPlainDocument)
	s.expose()
	a := address(s.T, s.service)
	router.waitForwards(a, "n1", "n2", "n3")
	must(s.T, cluster.WaitSteady(bounded(s.T), pageOf(a)))
	return a
}

// firewall adds an nftables input rule to pod.
func (s *scene) firewall(pod lab.Pod, rule string) {
	p, err := cluster.StartInPod(pod, "firewall", []string{"nft", "table inet f { chain c { type filter hook input priority 0; " + rule + "; }; }"}, nil)
	must(s.T, err)
	must(s.T, p.Wait(bounded(s.T)))
}

// admitOnly creates a NetworkPolicy for one client. The lab's pod network knows no policies, so
// the pods get rules that do the same: each admits that client, and its own node.
func (s *scene) admitOnly(client netip.Addr, pods []lab.Pod) {
	policy := &networkingv1.NetworkPolicy{ObjectMeta: metav1.ObjectMeta{Name: "clients"}, Spec: networkingv1.NetworkPolicySpec{
		Ingress: []networkingv1.NetworkPolicyIngressRule{{From: []networkingv1.NetworkPolicyPeer{{IPBlock: &networkingv1.IPBlock{CIDR: client.String() + "/32"}}}}},
	}}
	_, err := cluster.Client().NetworkingV1().NetworkPolicies(store).Create(bounded(s.T), policy, metav1.CreateOptions{})
	must(s.T, err)
	s.Cleanup(func() { s.kubectl("-n", store, "delete", "networkpolicy", policy.Name) })
	for _, pod := range pods {
		node, err := cluster.Host(pod.Node)
		must(s.T, err)
		s.firewall(pod, fmt.Sprintf("ip saddr != {%s, %s, %s} drop", client, node.IPv4, node.PodsV4))
	}
}

// removePodRoutes takes from a node its routes to the pods of other nodes.
func (s *scene) removePodRoutes(node string, to ...string) {
	for _, name := range to {
		peer, err := cluster.Host(name)
		must(s.T, err)
		route := fmt.Sprintf("%s via %s", peer.PodsV4, peer.IPv4)
		ipOn(s.T, node, "route del "+route)
		s.Cleanup(func() { ipOn(s.T, node, "route add "+route) })
	}
}

// stopProxy ends kube-proxy on a node, which then lacks the rule for an address.
func (s *scene) stopProxy(node string, a netip.Addr) {
	proxy, _ := cluster.Process(node, "kube-proxy")
	must(s.T, proxy.Kill())
	s.Cleanup(func() {
		_, err := cluster.Restart(proxy)
		must(s.T, err)
		eventually(s.T, "kube-proxy on "+node, func(ctx context.Context) error {
			_, err := cluster.Get(ctx, node, pageOf(a))
			return err
		})
	})
	_, err := cluster.Run(bounded(s.T), node, "nft", fmt.Sprintf("delete element ip kube-proxy service-ips { %s . tcp . 80 }", a))
	must(s.T, err)
}

func (s *scene) breakNetwork(cut func(context.Context) error) {
	s.Cleanup(func() { heal(s.T, names()...) })
	s.broken = time.Now()
	must(s.T, cut(bounded(s.T)))
}

func (s *scene) powerOffOwnerOf(a netip.Addr) {
	node := s.answerers(a)[0]
	s.Cleanup(func() {
		must(s.T, cluster.ReviveNode(context.Background(), node))
		revive(s.T)(node)
		whole(s.T)
		_, err := cluster.WaitPodReady(bounded(s.T), store, "web", node, true)
		must(s.T, err)
		must(s.T, cluster.WaitSteady(bounded(s.T), pageOf(a)))
	})
	must(s.T, cluster.KillNode(bounded(s.T), node))
}

// answerers returns the hosts that answer the client's ARP requests for an address.
func (s *scene) answerers(a netip.Addr) (hosts []string) {
	w, err := cluster.Watch(lab.Client, probeInterval, a)
	must(s.T, err)
	defer func() { must(s.T, w.Close()) }()
	began := time.Now()
	time.Sleep(1500 * time.Millisecond)
	for _, mac := range w.Of(a).MACs(began, time.Now()) {
		hosts = append(hosts, cluster.HostOf(mac))
	}
	return hosts
}

// visit sends 48 requests from the client. If one pod of four works, the chance that all fail is
// one in a million.
func (s *scene) visit(a netip.Addr) outcome {
	const requests = 48
	ipOn(s.T, lab.Client, "neighbour flush all")
	worked := make([]bool, requests)
	var visitors sync.WaitGroup
	for i := range worked {
		visitors.Go(func() {
			ctx, cancel := context.WithTimeout(s.Context(), 3*time.Second)
			defer cancel()
			_, err := cluster.Get(ctx, lab.Client, pageOf(a))
			worked[i] = err == nil
		})
	}
	visitors.Wait()
	switch {
	case !slices.Contains(worked, false):
		return allWork
	case slices.Contains(worked, true):
		return someWork
	}
	return noneWorks
}

func spaced(text string) string { return strings.Join(strings.Fields(text), " ") }

func matches(pattern, text string) bool { return regexp.MustCompile(pattern).MatchString(spaced(text)) }

var (
	statusRow = regexp.MustCompile(`(?m)^\S+ +(ok|warn|fail|unknown) .*(\n {24}.*)*`)
	failedRow = regexp.MustCompile(`(?m)^\S+ +fail `)
)

// firstFinding returns the first row of status that is not ok, or else its last.
func firstFinding(status string) (row string) {
	for _, found := range statusRow.FindAllStringSubmatch(status, -1) {
		if row = found[0]; found[1] != "ok" {
			break
		}
	}
	return row
}

// settle waits until the Announced condition and the status command reflect m, because both lag by
// design. It returns the condition, which is empty for a Service without an address.
func (s *scene) settle(m mistake) (c metav1.Condition) {
	eventuallyWithin(s.T, time.Minute, "the condition Announced to be "+m.announced, func(context.Context) error {
		now := get(s.T, s.service)
		c = *cmp.Or(meta.FindStatusCondition(now.Status.Conditions, announcedCondition), &metav1.Condition{})
		if c.Reason != m.announced {
			return fmt.Errorf("it is %+v", c)
		}
		return nil
	})
	eventuallyWithin(s.T, time.Minute, "status to name the cause", func(context.Context) error {
		if out, _ := s.plugin.run("status"); !matches(cmp.Or(m.status, m.everywhere), firstFinding(out)) || !matches(m.everywhere, out) {
			return fmt.Errorf("it says\n%s", out)
		}
		return nil
	})
	return c
}

// ask runs a plugin command once, logs its output, and checks that the output matches all patterns.
func (s *scene) ask(line string, patterns ...string) (out string, code int) {
	out, code = s.plugin.run(strings.Fields(line)...)
	s.Logf("$ kubectl baremetal %s\n%s[exit code %d]", line, out, code)
	for _, pattern := range patterns {
		if !matches(pattern, out) {
			s.Errorf("%s does not say %q", line, pattern)
		}
	}
	return out, code
}

// checkReports compares the condition and the plugin's output with m, and with the results of the
// client's requests.
func (s *scene) checkReports(m mistake) {
	condition, key := s.settle(m), store+"/"+s.service.Name
	requests, answerers := noAddress, []string(nil)
	if addresses, _ := lab.Ingress(get(s.T, s.service)); len(addresses) > 0 { // they were parsed when it was served
		if requests, answerers = s.visit(addresses[0]), s.answerers(addresses[0]); len(answerers) > 1 {
			requests = byChance
		}
	}
	if s.Logf("the client: %s; ARP is answered by %v", cmp.Or(requests, "there is no address"), answerers); requests != m.requests {
		s.Errorf("want that %s", cmp.Or(m.requests, "there is no address"))
	}
	status, failed := s.ask("status --exit-code", m.everywhere, s.culprit)
	check, checkFailed := s.ask("check "+key, m.everywhere, m.check, s.culprit)
	explain, _ := s.ask("explain "+key, m.everywhere, m.explain)
	if !matches(cmp.Or(m.status, m.everywhere), firstFinding(status)) {
		s.Errorf("the first finding of status is %q", firstFinding(status))
	}
	if (failed != 0) != failedRow.MatchString(status) {
		s.Errorf("the exit code of status is not that of its rows")
	}

	notServed, _ := s.plugin.run("status", "-o", "name")
	switch {
	case requests == allWork && (notServed != "" || checkFailed != 0 || condition.Status != metav1.ConditionTrue):
		s.Errorf("all requests work, but status lists %q, check ends with %d, and Announced is %s", notServed, checkFailed, condition.Status)
	case requests != allWork && matches(`services ok \d+ of ours, 0 not served; probed \d+ of \d+$`, firstFinding(status)):
		s.Error("not all requests work, but status has nothing to say")
	case requests != allWork && checkFailed == 0 && !matches(`\bwarn `, check):
		s.Error("not all requests work, but check has nothing to say")
	}
	if announced := condition.Status == metav1.ConditionTrue; announced != (len(answerers) == 1) && !m.filtered && !s.byBGP {
		s.Errorf("Announced is %s, and ARP is answered by %v", condition.Status, answerers)
	}
	if len(answerers) == 1 {
		s.checkOwner(answerers[0], check, explain)
	}
	if m.stays {
		s.checkHistory(key)
	}
}

// checkOwner checks that check, explain and the condition all name node as the owner. The condition
// may lag.
func (s *scene) checkOwner(node, check, explain string) {
	if !matches(`owner `+node+` announces it`, check) || !matches(`announced by `+node+`,`, explain) {
		s.Errorf("%s answers, and check or explain name another node", node)
	}
	saysAnnounced(s.T, s.service, metav1.ConditionTrue, "Layer2", " from "+node)
}

// checkHistory checks that the history shows no move since the network was broken, both before and
// after the repair.
func (s *scene) checkHistory(key string) {
	for _, heals := range []bool{false, true} {
		if heals {
			heal(s.T, names()...)
		}
		var h struct {
			Entries []struct {
				Time           time.Time
				Kind, From, To string
			}
		}
		s.plugin.decode(&h, "history", key)
		for _, e := range h.Entries {
			if e.Kind == "move" && e.Time.After(s.broken) {
				s.Errorf("the history has a move from %q to %q (healed: %t)", e.From, e.To, heals)
			}
		}
	}
}
