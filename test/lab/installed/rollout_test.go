package installed

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// The new pods get a site's proxy, and NO_PROXY lacks the API server. The lab's router refuses
// that port.
func TestRolloutStopsAtAControllerWithoutAPIServer(t *testing.T) {
	c := newCluster(t, lab.Options{Nodes: 3})
	c.deploy(t, product.Options{Config: configuration})
	expect.Must(t, c.RunDaemonSet(expect.Bounded(t), "shop", "web"))
	c.waitReady(t)
	router, err := c.Host(lab.Router)
	expect.Must(t, err)

	const deployment = "deployment/" + product.CCM
	c.kubectl(t, "-n", product.Namespace, "set", "env", deployment, fmt.Sprintf("HTTPS_PROXY=http://%s:3128", router.IPv4))
	expect.Eventually(t, "the new replica to say why it is not ready", func(ctx context.Context) error {
		log, err := c.Kubectl(ctx, "-n", product.Namespace, "logs", "--tail=-1", "-l", "app.kubernetes.io/name="+product.CCM)
		if err == nil && !strings.Contains(log, "not ready: cannot use the API server") {
			return fmt.Errorf("the replicas say:\n%s", log)
		}
		return err
	})
	// A liveness probe that failed would restart it within this time.
	if said, err := c.Kubectl(t.Context(), "-n", product.Namespace, "rollout", "status", deployment, "--timeout=70s"); err == nil {
		t.Errorf("the rollout has succeeded: %s", said)
	}
	c.expose(t, "late").waitServed(t)

	term := c.newTerminal(t)
	status, _ := term.Run(t.Context(), lab.ControlPlane, term.Plugin, "status") // it may exit with 1
	pods, err := c.installed.Pods(expect.Bounded(t), product.CCM)
	expect.Must(t, err)
	for _, p := range pods {
		isNew := strings.Contains(fmt.Sprint(p.Spec.Containers[0].Env), "HTTPS_PROXY")
		if restarts := p.Status.ContainerStatuses[0].RestartCount; lab.PodReady(&p) == isNew || isNew && restarts > 0 {
			t.Errorf("%s: new %t, ready %t, %d restarts", p.Name, isNew, lab.PodReady(&p), restarts)
		}
		if isNew && !strings.Contains(status, "logs "+p.Name) {
			t.Errorf("status does not point to the log of %s:\n%s", p.Name, status)
		}
	}
}

// readinessDelay is longer than a kubelet takes to notice a change of an announcer's /readyz.
const readinessDelay = 20 * time.Second

func TestRolloutStopsAtAnAnnouncerThatCannotJoin(t *testing.T) {
	c := newCluster(t, lab.Options{Nodes: 2})
	c.deploy(t, product.Options{Config: quickConfiguration})
	c.waitReady(t)
	c.runApplication(t)
	c.expose(t, "web").waitServed(t)
	inNamespace := func(t *testing.T, args ...string) {
		c.kubectl(t, append([]string{"-n", product.Namespace}, args...)...)
	}
	const daemonSet = "daemonset/" + product.Announcer

	// Only its own report distinguishes an exiting announcer from the ones that cannot join. The loop
	// ends when the debug port closes, about a second after SIGTERM.
	step(t, "ExitingAnnouncer", func(t *testing.T) {
		const poll = `while page=$(curl -s '127.0.0.1:7958/debug/plan?scope=node'); do last=$page; done; echo "$last"`
		ctx := expect.Bounded(t)
		lastPage := make(chan string, 1)
		go func() {
			page, err := c.Run(ctx, "n1", "sh", "-c", poll)
			lastPage <- fmt.Sprint(page, err)
		}()
		c.kubectl(t, announcerOn("n1", "delete")...)
		wantInOrder(t, <-lastPage, `"Stopping": ?true`)
		c.waitReady(t)
	})

	for _, verdict := range []string{"drop", "reject"} {
		step(t, "GossipPort/"+verdict, func(t *testing.T) {
			nft := func(script string) {
				for _, n := range c.Nodes() {
					_, err := c.Run(expect.Bounded(t), n.Name, "nft", script)
					expect.Must(t, err)
				}
			}
			nft("add table inet site; add chain inet site in { type filter hook input priority 0; }; " +
				"add rule inet site in meta l4proto { tcp, udp } th dport 7956 " + verdict)
			c.wantRolloutStopped(t, func() { inNamespace(t, "rollout", "restart", daemonSet) })
			nft("delete table inet site")
			c.waitReady(t)
		})
	}

	// All announcers follow changes of their Secret, so the new pod reads another namespace.
	step(t, "WrongKey", func(t *testing.T) {
		c.kubectl(t, "create", "namespace", "other")
		for _, object := range [][]string{
			{"secret", "generic", product.Secret, "--from-literal", "key=" + strings.Repeat("x", 32)},
			{"configmap", product.Accepted, "--from-literal", "config.yaml=" + quickConfiguration},
			{"role", "read", "--verb", "get,list,watch", "--resource", "secrets,configmaps"},
			{"rolebinding", "read", "--role", "read", "--serviceaccount", product.Namespace + ":" + product.Announcer},
		} {
			c.kubectl(t, append([]string{"-n", "other", "create"}, object...)...)
		}
		c.wantRolloutStopped(t, func() {
			inNamespace(t, "patch", daemonSet, "--type", "json", "-p", "[{op: add, path: /spec/template/spec/containers/0/args/-, value: --namespace=other}]")
		})
		inNamespace(t, "rollout", "undo", daemonSet)
		c.waitReady(t)
	})
}

// wantRolloutStopped checks that the rollout which start begins on two nodes stops at the first new
// announcer, and leaves the other announcer Ready.
func (c *cluster) wantRolloutStopped(t *testing.T, start func()) {
	t.Helper()
	before := map[string]string{"n1": c.readiness(t, "n1"), "n2": c.readiness(t, "n2")}
	start()
	var replaced string
	expect.Eventually(t, "an announcer to report MembershipIncomplete", func(ctx context.Context) error {
		var reasons []string
		for node := range before {
			reason, _ := c.Run(ctx, node, "curl", "-sS", fmt.Sprintf("http://127.0.0.1:%d/readyz", product.HTTPPort)) // it may be restarting
			if strings.HasPrefix(reason, "MembershipIncomplete") {
				replaced = node
				return nil
			}
			reasons = append(reasons, reason)
		}
		return fmt.Errorf("the announcers report %q", reasons)
	})
	time.Sleep(readinessDelay)
	for node, want := range before {
		if node == replaced {
			want = "False"
		}
		if got := c.readiness(t, node); !strings.HasPrefix(got, want) {
			t.Errorf("the readiness of the announcer on %s is %s, want %s", node, got, want)
		}
	}
}

// readiness returns the status of the Ready condition of node's announcer, followed by the time of
// its last change.
func (c *cluster) readiness(t *testing.T, node string) string {
	t.Helper()
	return c.kubectl(t, announcerOn(node, "get", "-o", `jsonpath={.items[0].status.conditions[?(@.type=="Ready")]['status','lastTransitionTime']}`)...)
}

// announcerOn returns the arguments with which kubectl applies verb to the announcer's pod on node.
func announcerOn(node, verb string, flags ...string) []string {
	return append([]string{
		"-n", product.Namespace, verb, "pods", "-l", "app.kubernetes.io/name=" + product.Announcer, "--field-selector", "spec.nodeName=" + node,
	}, flags...)
}
