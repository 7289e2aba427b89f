package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"k8s.io/client-go/rest"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// Slow, because kubeadm makes three control planes, which all restart after the power cut.
func TestKubeadmThroughTheAddress(t *testing.T) {
	c := newCluster(t)
	if !t.Run("init", c.init) || !t.Run("join", c.join) {
		return
	}
	t.Run("static pod replaced", c.replacePod)
	t.Run("status page opened", c.openPage)
	t.Run("owner cordoned", c.cordon)
	t.Run("API server killed", c.killAPIServer)
	t.Run("plug pulled", c.pullPlug)
	t.Run("power cut", c.cutPower)
	t.Run("beside the DaemonSet", c.install)
	t.Run("owner removed", c.remove)
}

func (c *cluster) init(t *testing.T) {
	c.kubeadm(t, "n1", "init --upload-certs", fmt.Sprintf(initConfiguration, c.Kubernetes(), c.KubeletConfiguration("n1")))
	expect.Must(t, c.Adopt(t.Context(), "n1"))
	expect.Eventually(t, "an answer by IPv6", c.readyz(t, "["+address6+"]:6443"))
}

func (c *cluster) join(t *testing.T) {
	c.kubeadm(t, "n2", "join", joinConfiguration)
	c.kubeadm(t, "n3", "join", joinConfiguration)
	t.Log("the owner is", c.owner(t, machines...))
}

func (c *cluster) replacePod(t *testing.T) {
	owner := c.owner(t, machines...)
	requests := c.load(t)
	c.writeManifest(t, owner, "--interface eth0")
	expect.Eventually(t, "the new pod", func(ctx context.Context) error {
		_, err := c.Exec(ctx, owner, "grep -qs 'interface=eth[0]' /proc/[0-9]*/cmdline")
		return err
	})
	handedOver(t, owner, c.owner(t, machines...), requests.Stop())
}

func (c *cluster) cordon(t *testing.T) {
	owner := c.owner(t, machines...)
	requests := c.load(t)
	_, err := c.Kubectl(t.Context(), "cordon", owner)
	expect.Must(t, err)
	expect.Eventually(t, owner+" to release the address", func(ctx context.Context) error {
		_, err := c.Exec(ctx, owner, "! ip address | grep "+address4)
		return err
	})
	next := c.owner(t, machines...)
	handedOver(t, owner, next, requests.Stop())
	c.pageShowsOwner(t, next)
	_, err = c.Kubectl(t.Context(), "uncordon", owner)
	expect.Must(t, err)
}

// handedOver checks the requests that were sent during a planned move.
func handedOver(t *testing.T, from, to string, attempts observe.Attempts) {
	t.Helper()
	t.Logf("from %s to %s: %s", from, to, attempts)
	lost := slices.DeleteFunc(attempts.Failed(), func(a observe.Attempt) bool {
		// On a busy machine a request can outlast the owner's pause. kubectl repeats it.
		return !suite.Exact() && a.Took > 500*time.Millisecond && errors.Is(a.Err, syscall.ECONNRESET)
	})
	if len(lost) > 0 || from == to {
		t.Error("want another owner and no lost request")
	}
	delay := promises.ControlPlaneHandOver.Figure
	if slices.ContainsFunc(attempts, func(a observe.Attempt) bool { return suite.Exact() && a.Took > delay }) {
		t.Errorf("want no request to wait for more than %s", delay)
	}
}

func (c *cluster) killAPIServer(t *testing.T) {
	for range suite.Length(1, 4) {
		owner := c.owner(t, machines...)
		c.outage(t, promises.ControlPlaneFailover.Bound(), func() error { return c.KillProgram(owner, "kube-apiserver") })
		next := c.owner(t, machines...)
		if next == owner {
			t.Errorf("the address is still on %s", owner)
		}
		c.pageShowsOwner(t, next)
	}
}

// pullPlug tests the loss of a machine. API servers may be unready while etcd elects a leader, so
// that case has its own bound.
func (c *cluster) pullPlug(t *testing.T) {
	pull := func(t *testing.T, limit time.Duration, leader func(owner string) string) {
		owner := c.owner(t, machines...)
		c.leadEtcd(t, leader(owner))
		defer func() { expect.Must(t, c.Heal(t.Context(), owner)) }()
		c.outage(t, limit, func() error { return c.Cut(t.Context(), owner) })
		c.pageShowsOwner(t, c.owner(t, without(owner)...), "The control plane's IP needs attention", "logs control-plane-address-n")
	}
	t.Run("of a follower in etcd", func(t *testing.T) {
		for range suite.Length(1, 20) {
			pull(t, promises.ControlPlaneFailover.Bound(), func(owner string) string { return without(owner)[0] })
		}
	})
	t.Run("of the leader of etcd", func(t *testing.T) {
		for range suite.Length(1, 4) {
			pull(t, 15*time.Second, func(owner string) string { return owner })
		}
	})
}

func (c *cluster) cutPower(t *testing.T) {
	for _, node := range machines {
		expect.Must(t, c.KillNode(t.Context(), node))
	}
	var direct []*observe.Series
	for _, h := range c.Nodes() {
		expect.Must(t, c.ReviveNode(t.Context(), h.Name))
		direct = append(direct, repeat(t, 200*time.Millisecond, c.readyz(t, h.IPv4.String()+":6443")))
	}
	shared := repeat(t, 100*time.Millisecond, c.readyz(t, endpoint))
	c.owner(t, machines...)
	expect.Eventually(t, "an answer", c.readyz(t, endpoint))
	time.Sleep(time.Second) // so that both kinds of series have tried since
	first := successes(t, observe.StopAll(direct...))[0]
	delay := successes(t, shared.Stop())[0].Sub(first)
	t.Logf("the address answered %v after the first API server", delay.Round(time.Millisecond))
	if limit := suite.Bound(10*time.Second, 2*time.Second); delay > limit {
		t.Errorf("want %v at most", limit)
	}
}

// exposed is a configuration whose pool begins with the control plane's address.
const exposed = `apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
pools: [{addresses: [198.51.100.100-198.51.100.110]}]
excludeLabel: ignore
membership: {settle: 0s}
`

func (c *cluster) install(t *testing.T) {
	c.says(t, address4+", the address of the control plane", "check-config", "--cluster", writeFile(t, exposed))
	d, err := product.Deploy(t.Context(), c.Lab, product.Options{Programs: c.programs, Config: exposed})
	expect.Must(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), recovery)
	defer cancel()
	expect.Must(t, d.RolledOut(ctx))
	c.says(t, "add "+address4+" to nodes.excludeAddresses", "doctor")

	expect.Must(t, product.Configure(ctx, c.Lab, product.Namespace, exposed+"nodes: {excludeAddresses: ["+address4+"]}\n"))
	line := address4 + ", " + address6 + ": owned by n"
	c.says(t, "control-plane  ok       "+line, "status")
	c.says(t, "<p>"+line, "ui", "--once")
	_, err = c.Kubectl(ctx, "create", "service", "loadbalancer", "web", "--tcp=80")
	expect.Must(t, err)
	c.says(t, "198.51.100.101", "services")
}

func (c *cluster) remove(t *testing.T) {
	owner := c.owner(t, machines...)
	c.exec(t, owner, "kubeadm reset --force --cri-socket unix://"+c.RuntimeSocket(owner))
	c.owner(t, without(owner)...)
	expect.Eventually(t, "an answer", c.readyz(t, endpoint))
	expect.Eventually(t, "the address to expire on "+owner, func(ctx context.Context) error { // kubeadm kills the pod
		_, err := c.Exec(ctx, owner, "! ip address | grep -e "+address4+" -e "+address6)
		return err
	})
	c.exec(t, owner, "for f in ip ip6 arp; do nft delete table $f ccm-baremetal-control-plane-address || true; done")
	if tables := c.exec(t, owner, "nft list tables"); strings.Contains(tables, "control-plane") {
		t.Errorf("the manual's command has left:\n%s", tables)
	}
}

func without(node string) []string {
	return slices.DeleteFunc(slices.Clone(machines), func(n string) bool { return n == node })
}

// readyz returns a function that requests /readyz from server, over a new connection each time.
// Unlike kubectl, it does not retry after a reset.
func (c *cluster) readyz(t *testing.T, server string) func(context.Context) error {
	config := c.RESTConfig()
	tls, err := rest.TLSConfigFor(config)
	expect.Must(t, err)
	client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DialContext: config.Dial, TLSClientConfig: tls, DisableKeepAlives: true}}
	return func(ctx context.Context) error {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+server+"/readyz", nil)
		if err != nil {
			return err
		}
		response, err := client.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if body, err := io.ReadAll(response.Body); string(body) != "ok" {
			return fmt.Errorf("%s: %s: %v", response.Status, body, err)
		}
		return nil
	}
}

func repeat(t *testing.T, interval time.Duration, try func(context.Context) error) *observe.Series {
	s := observe.Repeat(interval, expect.Patience, try)
	t.Cleanup(func() { s.Stop() })
	return s
}

// load returns a stream of requests through the address, once they are under way.
func (c *cluster) load(t *testing.T) *observe.Series {
	expect.Eventually(t, "an answer", c.readyz(t, endpoint))
	defer time.Sleep(2 * time.Second)
	return repeat(t, time.Second/suite.Length[time.Duration](10, 50), c.readyz(t, endpoint))
}

// outage injects a fault, and checks that the longest gap between successful requests is within
// limit.
func (c *cluster) outage(t *testing.T, limit time.Duration, fault func() error) {
	t.Helper()
	requests := c.load(t)
	expect.Must(t, fault())
	time.Sleep(time.Second)
	expect.Eventually(t, "an answer", c.readyz(t, endpoint))
	time.Sleep(3 * time.Second) // /readyz caches the state of etcd, and may fail later
	end := time.Now()
	times := append(successes(t, requests.Stop()), end)
	var longest time.Duration
	for i := 1; i < len(times) && times[i-1].Before(end); i++ {
		longest = max(longest, times[i].Sub(times[i-1]))
	}
	t.Logf("no success for %v", longest.Round(time.Millisecond))
	if longest > limit {
		t.Errorf("want %v at most", limit)
	}
}

// successes returns the sorted completion times of the successful attempts. It fails the test if
// there are none.
func successes(t *testing.T, attempts observe.Attempts) (times []time.Time) {
	t.Helper()
	for _, a := range attempts {
		if a.Err == nil {
			times = append(times, a.Begin.Add(a.Took))
		}
	}
	if len(times) == 0 {
		t.Fatal(attempts)
	}
	slices.SortFunc(times, time.Time.Compare)
	return times
}
