package installed

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/ecmp"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
)

const (
	// apiServerDelay is how long after the nodes a late API server boots.
	apiServerDelay = 30 * time.Second

	// routerDelay is how long after the last Service's node port a late BGP router boots. The
	// announcers have failed to connect by then, and are still in their hold-down.
	routerDelay = 10 * time.Second
)

// A routerOrder is the router's place in the boot order.
type routerOrder int

const (
	routerFirst routerOrder = iota // before Kubernetes
	routerLast                     // after all node ports respond
)

// Every host loses power, twice. The client does too, because a stale ARP entry would reach
// kube-proxy without any announcer. All timers have their defaults. With BGP, each boot order of
// the router meets each boot order of the API server, and runs with and without the nftables rules.
func TestColdStart(t *testing.T) {
	for _, mode := range []struct {
		name  string
		rules bool
		bgp   bool

		// The router's boot order, in the run in which the API server starts first or last.
		withEarlyAPI, withLateAPI routerOrder
	}{
		{"Layer2", true, false, routerFirst, routerFirst},
		{"Layer2WithoutRules", false, false, routerFirst, routerFirst},
		{"BGP", true, true, routerFirst, routerLast},
		{"BGPWithoutRules", false, true, routerLast, routerFirst},
	} {
		t.Run(mode.name, func(t *testing.T) {
			s := newSite(t, mode.rules, mode.bgp)
			leader, err := s.installed.LeaderNode(expect.Bounded(t))
			expect.Must(t, err)

			t.Logf("the API server starts first, and %s, which runs the leading controller, stays off", leader)
			s.coldStart(t, leader, mode.withEarlyAPI, func(nodes []string) {
				expect.Must(t, s.BootHost(t.Context(), lab.ControlPlane))
				s.bootHosts(t, nodes...)()
			})
			s.bootHosts(t, leader)()
			s.waitHealthy(t)

			t.Log("the API server starts last")
			s.coldStart(t, "", mode.withLateAPI, func(nodes []string) {
				waitForNodes := s.bootHosts(t, nodes...)
				time.Sleep(apiServerDelay)
				expect.Must(t, s.BootHost(t.Context(), lab.ControlPlane))
				waitForNodes()
			})
		})
	}
}

// A site is a cluster with Services of both traffic policies.
type site struct {
	*cluster
	bgp      bool
	services []siteService
}

// A siteService is a Service whose pods run on every node, or on only one.
type siteService struct {
	service
	app      string
	nodePort uint16
	onlyOn   string
}

func newSite(t *testing.T, rules, bgp bool) *site {
	s := &site{cluster: newCluster(t, lab.Options{Nodes: 3, DefaultTimers: true}), bgp: bgp}
	options := product.Options{Config: configuration, WithoutRules: !rules}
	if bgp {
		ecmp.Start(t, s.Lab, ecmp.RouterConfig(t))
		options.Config = ecmp.ProductConfig
	}
	s.deploy(t, options)
	expect.Must(t, s.RunDaemonSet(expect.Bounded(t), "shop", "web"))
	s.waitReady(t)

	// A new IP goes to the node with the fewest, so each node is the home of one IP of each policy.
	for _, policy := range []corev1.ServiceExternalTrafficPolicy{corev1.ServiceExternalTrafficPolicyCluster, corev1.ServiceExternalTrafficPolicyLocal} {
		for i := range s.Nodes() {
			s.addService(t, fmt.Sprintf("%s-%d", strings.ToLower(string(policy)), i), "web", policy, "")
		}
	}

	// The gap in the pool exposes a controller that allocates all IPs anew, even in the same order.
	s.expose(t, "gap")
	for _, n := range s.Nodes() {
		app := "only-" + n.Name
		_, err := s.RunPods(expect.Bounded(t), "shop", app, n.Name)
		expect.Must(t, err)
		s.addService(t, app, app, corev1.ServiceExternalTrafficPolicyLocal, n.Name)
	}
	s.kubectl(t, "-n", "shop", "delete", "service", "gap")
	s.waitHealthy(t)
	return s
}

func (s *site) addService(t *testing.T, name, app string, policy corev1.ServiceExternalTrafficPolicy, onlyOn string) {
	t.Helper()
	object := lab.LoadBalancer("shop", name, app)
	object.Spec.ExternalTrafficPolicy = policy
	exposed := s.exposeAs(t, object)
	object, err := s.Client().CoreV1().Services("shop").Get(expect.Bounded(t), name, metav1.GetOptions{})
	expect.Must(t, err)
	s.services = append(s.services, siteService{exposed, app, uint16(object.Spec.Ports[0].NodePort), onlyOn})
}

// waitHealthy waits until the product is ready on all nodes, and every Service responds.
func (s *site) waitHealthy(t *testing.T) {
	t.Helper()
	s.waitReady(t)
	for _, svc := range s.services {
		expect.Must(t, s.WaitSteady(expect.Bounded(t), svc.url()))
	}
}

// bootHosts powers hosts on, all at once. wait returns when their kubelets have started pods.
func (s *site) bootHosts(t *testing.T, hosts ...string) (wait func()) {
	results := make(chan error, len(hosts))
	for _, host := range hosts {
		go func() { results <- s.BootHost(t.Context(), host) }()
	}
	return func() {
		t.Helper()
		var errs []error
		for range hosts {
			errs = append(errs, <-results)
		}
		expect.Must(t, errors.Join(errs...))
	}
}

// bootRouter powers the router on, and starts its BGP daemon if the site uses BGP.
func (s *site) bootRouter(t *testing.T) {
	t.Helper()
	expect.Must(t, s.BootHost(t.Context(), lab.Router))
	if s.bgp {
		ecmp.Start(t, s.Lab, ecmp.RouterConfig(t))
	}
}

// coldStart cuts the power, and checks the Services while the site starts again. bootKubernetes
// boots the control plane and the given nodes, which are all but staysOff.
func (s *site) coldStart(t *testing.T, staysOff string, router routerOrder, bootKubernetes func(nodes []string)) {
	var nodes []string
	for _, n := range s.Nodes() {
		if n.Name != staysOff {
			nodes = append(nodes, n.Name)
		}
	}
	withPods := slices.DeleteFunc(slices.Clone(s.services), func(svc siteService) bool {
		return staysOff != "" && svc.onlyOn == staysOff
	})

	expect.Must(t, s.KillAllHosts(expect.Bounded(t)))
	begin := time.Now()
	expect.Must(t, s.BootHost(t.Context(), lab.Client))
	if router == routerFirst {
		s.bootRouter(t)
	}
	nodePorts, ips := map[string]firstResponse{}, map[string]firstResponse{}
	for _, svc := range withPods {
		var urls []string
		for _, n := range s.Nodes() {
			urls = append(urls, fmt.Sprintf("http://%s/", netip.AddrPortFrom(n.IPv4, svc.nodePort)))
		}
		nodePorts[svc.name] = s.awaitResponse(t, svc.app, urls...)
		ips[svc.name] = s.awaitResponse(t, svc.app, svc.url())
	}
	bootKubernetes(nodes)

	var routerBooted time.Time
	if router == routerLast {
		for _, nodePort := range nodePorts {
			nodePort()
		}
		time.Sleep(routerDelay)
		routerBooted = time.Now()
		t.Logf("the router boots after %.1f s", routerBooted.Sub(begin).Seconds())
		s.bootRouter(t)
	}
	for _, svc := range withPods {
		nodePort, ip := nodePorts[svc.name](), ips[svc.name]()
		delay := ip.Sub(nodePort)
		if router == routerLast {
			delay = ip.Sub(routerBooted)
		}
		t.Logf("%s: the node port responds after %.1f s, and the IP has a delay of %.1f s", svc.name, nodePort.Sub(begin).Seconds(), delay.Seconds())
		if err := promises.ColdStart.Check(delay); err != nil {
			t.Errorf("%s: %v", svc.name, err)
		}
	}

	// No IP can change until a controller leads again, which a new Service's IP proves.
	s.expose(t, "new")
	s.kubectl(t, "-n", "shop", "delete", "service", "new")
	for _, svc := range s.services {
		svc.checkAddress(t)
	}
}

// A firstResponse waits for a response, and returns the time at which it arrived.
type firstResponse func() time.Time

// awaitResponse makes the client request the URLs until a pod of app responds on one of them. Other
// pods do not count: a boot changes the pods' IPs, so a stale endpoint may lead to any pod.
func (c *cluster) awaitResponse(t *testing.T, app string, urls ...string) firstResponse {
	var first atomic.Pointer[time.Time]
	for _, url := range urls {
		requests := observe.Repeat(250*time.Millisecond, time.Second, func(ctx context.Context) error {
			if first.Load() != nil {
				return nil
			}
			body, err := c.Get(ctx, lab.Client, url)
			if strings.HasPrefix(body, "pod "+app+"-") {
				now := time.Now()
				first.CompareAndSwap(nil, &now)
			}
			return err
		})
		t.Cleanup(func() { requests.Stop() })
	}
	return func() time.Time {
		t.Helper()
		expect.Eventually(t, fmt.Sprintf("a response from %s at %v", app, urls), func(context.Context) error {
			if first.Load() == nil {
				return errors.New("there is none")
			}
			return nil
		})
		return *first.Load()
	}
}
