package deadnode

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	coordinationv1 "k8s.io/api/coordination/v1"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/component-base/metrics"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const (
	ms   = time.Millisecond
	long = 3 * time.Minute // every report has expired by then
)

func inCluster(t *testing.T, size int, test func(*cluster)) {
	synctest.Test(t, func(t *testing.T) { test(newCluster(t, size)) })
}

const wantMetrics = `# HELP ccm_baremetal_dead_node_pods_marked_total [ALPHA] Pods of dead nodes that this replica marked not ready.
# TYPE ccm_baremetal_dead_node_pods_marked_total counter
ccm_baremetal_dead_node_pods_marked_total 1
# HELP ccm_baremetal_dead_node_reports_total [ALPHA] Dead nodes that announcers reported, by this replica's verdict.
# TYPE ccm_baremetal_dead_node_reports_total counter
ccm_baremetal_dead_node_reports_total{verdict="Dead"} 1
ccm_baremetal_dead_node_reports_total{verdict="Expired"} 0
ccm_baremetal_dead_node_reports_total{verdict="LeaseRenewed"} 0
ccm_baremetal_dead_node_reports_total{verdict="NeverReached"} 0
ccm_baremetal_dead_node_reports_total{verdict="NodeNotReady"} 0
ccm_baremetal_dead_node_reports_total{verdict="PortAnswers"} 0
ccm_baremetal_dead_node_reports_total{verdict="TooManyDead"} 0
# HELP ccm_baremetal_dead_node_watched_nodes [ALPHA] Nodes that this replica watches for failure; 0 if marking is off.
# TYPE ccm_baremetal_dead_node_watched_nodes gauge
ccm_baremetal_dead_node_watched_nodes 4
# HELP ccm_baremetal_dead_node_witnesses [ALPHA] Announcers that report dead nodes to this replica. With 0 it marks no pod.
# TYPE ccm_baremetal_dead_node_witnesses gauge
ccm_baremetal_dead_node_witnesses 3
`

// tools/monitoring checks that the counters in its rules and panels appear in this golden file.
func TestMetricsAtStart(t *testing.T) {
	inCluster(t, 4, func(c *cluster) {
		page, err := os.ReadFile("testdata/metrics_at_start.txt")
		c.must(err)
		registry := metrics.NewKubeRegistry()
		registry.CustomMustRegister(c.start().Collector())
		c.must(testutil.GatherAndCompare(registry, bytes.NewReader(page),
			"ccm_baremetal_dead_node_pods_marked_total", "ccm_baremetal_dead_node_reports_total"))
	})
}

func TestDeadNodeIsMarkedOnceAndReported(t *testing.T) {
	inCluster(t, 4, func(c *cluster) {
		c.addApp("db", "StatefulSet", nil, "n1", "n2")
		registry := metrics.NewKubeRegistry()
		registry.CustomMustRegister(c.start().Collector())
		c.kill("n1")
		c.wantMarked(1240 * ms)
		c.wantMarked(20*ms, "web-n1")
		c.revivePod("web-n1")
		c.wantMarked(long)
		const want = "Warning NodeDead Kubernetes does not answer on this node. Pods marked not ready: shop/web-n1. Left ready: shop/db-n1 (NotReplicated)."
		if n := len(c.events.Events); n != 1 || <-c.events.Events != want {
			c.t.Errorf("%d events, want only %q", n, want)
		}
		c.must(testutil.GatherAndCompare(registry, strings.NewReader(wantMetrics)))
		if problems, err := testutil.GatherAndLint(registry); err != nil || len(problems) > 0 {
			c.t.Errorf("promlint: %v, %v", problems, err)
		}
	})
}

func TestSecondDeathOfAMachineIsMarked(t *testing.T) {
	inCluster(t, 3, func(c *cluster) {
		c.start()
		for range 2 {
			c.kill("n1")
			c.wantMarked(1260*ms, "web-n1")
			c.silence(false, "n1")
			c.revivePod("web-n1")
			c.wantMarked(10 * time.Second)
		}
	})
}

func TestNodeThatShutsDownIsMarked(t *testing.T) {
	inCluster(t, 3, func(c *cluster) {
		c.start()
		c.reportGone("n1", true)
		c.wantMarked(1490 * ms)
		c.wantMarked(20*ms, "web-n1")
		const want = "ccm-baremetal found that Kubernetes does not answer on node n1"
		if !slices.ContainsFunc(c.pods(), func(p v1.Pod) bool { return p.Status.Conditions[0].Message == want }) {
			c.t.Errorf("no pod's condition says %q", want)
		}
	})
}

// The controller runs on n1, which is cut off from the other kubelets. If the only API server is on
// n1 too, they cannot renew their Leases, and are indistinguishable from dead nodes.
func TestControllerThatIsCutOffGoesByTheLeases(t *testing.T) {
	for name, test := range map[string]struct {
		renew, want []string
		apiDownFor  time.Duration
	}{
		"all reach an API server":       {renew: []string{"n1", "n2", "n3"}},
		"only the others reach one":     {renew: []string{"n2", "n3"}, apiDownFor: time.Hour},
		"only its own node reaches one": {renew: []string{"n1"}, want: []string{"web-n2", "web-n3"}},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, 3, func(c *cluster) {
				c.refuse("*", "*", test.apiDownFor, errors.New("etcd has no leader"))
				c.renew(test.renew...)
				c.start()
				c.silence(true, "n2", "n3")
				c.reportAlone("n2", "n3")
				c.wantMarked(11990 * ms)
				c.wantMarked(long, test.want...)
			})
		})
	}
}

func TestWeakEvidenceWaitsForTheLease(t *testing.T) {
	for name, test := range map[string]struct {
		size  int
		fault func(*cluster)
		want  []string
	}{
		"two Nodes":               {2, func(c *cluster) { c.start(); c.kill("n2") }, []string{"web-n2"}},
		"two of three die":        {3, func(c *cluster) { c.start(); c.kill("n2", "n3") }, []string{"web-n2", "web-n3"}},
		"the controller restarts": {3, func(c *cluster) { c.kill("n2"); c.launch(); time.Sleep(time.Second) }, []string{"web-n2"}},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, test.size, func(c *cluster) {
				c.renew("n1")
				test.fault(c)
				c.wantMarked(11990 * ms)
				c.wantMarked(300*ms, test.want...)
			})
		})
	}
}

// Half of the nodes are down when n1 dies, but n2 comes back.
func TestReportIsReevaluatedWhenFewerNodesAreDown(t *testing.T) {
	inCluster(t, 4, func(c *cluster) {
		c.start()
		c.kill("n2")
		c.wantMarked(5*time.Second, "web-n2")
		c.revivePod("web-n2")
		c.kill("n1")
		c.wantMarked(2 * time.Second)
		c.silence(false, "n2")
		c.wantMarked(baselineRetryInterval+2*time.Second, "web-n1")
	})
}

func TestMarkFollowsALongOutageOfTheAPIServer(t *testing.T) {
	inCluster(t, 3, func(c *cluster) {
		c.refuse("*", "*", long, errors.New("etcd has no leader"))
		c.start()
		c.kill("n1")
		c.wantMarked(long+maxRetryDelay, "web-n1")
	})
}

func TestNothingIsRequestedAtRest(t *testing.T) {
	inCluster(t, 4, func(c *cluster) {
		c.start()
		time.Sleep(10 * time.Minute)
		if actions := c.api.Actions(); len(actions) > 0 || c.logged("\n") > 0 {
			c.t.Errorf("requests %v, %d lines of log", actions, c.logged("\n"))
		}
	})
}

func TestNoPodIsMarked(t *testing.T) {
	leases := coordinationv1.SchemeGroupVersion.WithResource("leases")
	for name, c := range map[string]struct {
		before, fault func(*cluster)
		logged        string
	}{
		"announcers are wrong":        {fault: func(c *cluster) { c.report("n1") }, logged: "PortAnswers"},
		"controller is wrong":         {fault: func(c *cluster) { c.silence(true, "n1") }},
		"node is not gone":            {fault: func(c *cluster) { c.reportGone("n1", false) }, logged: "PortAnswers"},
		"half are cut off, but renew": {logged: "LeaseRenewed", fault: func(c *cluster) { c.renew("n1", "n2", "n3"); c.kill("n1", "n2") }},
		"bond fails over": {logged: "PortAnswers", fault: func(c *cluster) {
			c.kill("n1")
			time.Sleep(900 * ms)
			c.silence(false, "n1")
		}},
		"kubelet renews": {logged: "LeaseRenewed", fault: func(c *cluster) {
			c.kill("n1")
			time.Sleep(time.Second)
			c.must(c.api.Tracker().Update(leases, newLease("n1", "2"), v1.NamespaceNodeLease))
		}},
		"controller is cut off": {logged: "TooManyDead", fault: func(c *cluster) { c.silence(true, "n3", "n4"); c.kill("n1") }},
		"half die":              {logged: "TooManyDead", fault: func(c *cluster) { c.kill("n1"); c.kill("n2") }},
		"port never answered":   {before: func(c *cluster) { c.silence(true, "n1") }, logged: "NeverReached"},
		"the last endpoint": {logged: "LastEndpoint", before: func(c *cluster) {
			c.addApp("canary", "ReplicaSet", func(s *v1.Service) { s.Spec.Selector = map[string]string{"app": "web"} })
		}},
		"turned off":                  {before: func(c *cluster) { c.config.Nodes.DeadAfter = 0 }},
		"another program on the port": {before: func(c *cluster) { c.serve = http.NotFoundHandler() }, logged: "status 404"},
		"wrong key": {logged: "not signed", before: func(c *cluster) {
			c.reporter.Keys = func() ([][]byte, error) { return [][]byte{{1}}, nil }
		}},
		"lease is unknown": {logged: "will retry", before: func(c *cluster) { c.refuse("get", "leases", time.Hour, errors.New("down")) }},
		"right is missing": {logged: "forbidden", before: func(c *cluster) {
			c.refuse("patch", "pods", time.Hour, apierrors.NewForbidden(podResource.GroupResource(), "", errors.New("no")))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, 4, func(cl *cluster) {
				if c.before != nil {
					c.before(cl)
					c.fault = func(c *cluster) { c.kill("n1") }
				}
				cl.start()
				c.fault(cl)
				cl.wantMarked(long)
				if c.logged != "" && cl.logged(c.logged) == 0 || cl.logged("\n") > 2 || len(cl.events.Events) > 0 {
					cl.t.Errorf("%d events; want none, and %q in a short log:\n%s", len(cl.events.Events), c.logged, &cl.log)
				}
			})
		})
	}
}

func TestWhichPodsAreMarked(t *testing.T) {
	annotate := func(value string) func(*v1.Service) {
		return func(s *v1.Service) { s.Annotations = map[string]string{config.AnnotationMarkDeadPods: value} }
	}
	inCluster(t, 5, func(c *cluster) {
		c.addApp("agent", "DaemonSet", nil, "n1", "n3")
		c.addApp("db", "StatefulSet", nil, "n1", "n3")
		c.addApp("opted-in", "StatefulSet", annotate("true"), "n1", "n3")
		c.addApp("opted-out", "ReplicaSet", annotate("false"), "n1", "n3")
		c.addApp("mistyped", "ReplicaSet", annotate("flase"), "n1", "n3")
		c.addApp("both-die", "ReplicaSet", nil, "n1", "n2")
		c.addApp("last-ready", "ReplicaSet", nil, "n1", "n3 unready")
		c.addApp("foreign", "ReplicaSet", func(s *v1.Service) { s.Status.Conditions = nil }, "n1", "n3")
		c.addApp("no-selector", "ReplicaSet", func(s *v1.Service) { s.Spec.Selector = nil }, "n1", "n3")
		c.addApp("ignores-ready", "ReplicaSet", func(s *v1.Service) { s.Spec.PublishNotReadyAddresses = true }, "n1", "n3")
		c.start()
		c.kill("n1")
		c.kill("n2")
		c.wantMarked(1260*ms, "agent-n1", "opted-in-n1", "web-n1", "web-n2")
	})
}

func TestDelayIsConfigured(t *testing.T) {
	for delay, want := range map[time.Duration]time.Duration{ms: time.Second, 20 * time.Second: 20 * time.Second} {
		inCluster(t, 3, func(c *cluster) {
			c.config.Nodes.DeadAfter = delay
			c.start()
			c.kill("n1")
			c.wantMarked(want - 260*ms)
			c.wantMarked(20*ms, "web-n1")
		})
	}
}

// Behind the firewall, the controller reaches only the announcer on its own node, here n9.
func TestFirewallBeforeTheAnnouncers(t *testing.T) {
	inCluster(t, 9, func(c *cluster) {
		for _, n := range c.nodes[:8] {
			c.silence(true, n.Name+":7957")
		}
		c.start()
		c.kill("n1")
		c.wantMarked(1260*ms, "web-n1")
	})
}

func TestMarkFollowsAnOutageOfTheAPIServer(t *testing.T) {
	inCluster(t, 3, func(c *cluster) {
		c.refuse("*", "*", 8*time.Second, errors.New("etcd has no leader"))
		c.start()
		c.kill("n1")
		c.wantMarked(2700 * ms)
		c.wantMarked(500*ms, "web-n1")
	})
}

func TestMarkIsRepeatedQuietlyIfThePodHasChanged(t *testing.T) {
	pods := podResource.GroupResource()
	for _, err := range []error{apierrors.NewConflict(pods, "web-n1", errors.New("changed")), apierrors.NewNotFound(pods, "web-n1")} {
		inCluster(t, 3, func(c *cluster) {
			c.refuse("patch", "pods", 7*time.Second, err)
			c.start()
			c.kill("n1")
			c.wantMarked(5*time.Second, "web-n1")
			if len(c.events.Events) != 1 || !strings.HasSuffix(<-c.events.Events, "shop/web-n1.") || c.logged("\n") != 1 {
				c.t.Errorf("%v: want one event that names only the pod, and one line of log:\n%s", err, &c.log)
			}
		})
	}
}

func TestTwoReplicasMarkOnce(t *testing.T) {
	inCluster(t, 3, func(c *cluster) {
		c.start()
		c.start()
		c.kill("n1")
		c.wantMarked(long, "web-n1")
		if len(c.events.Events) != 1 || c.logged("WARN") > 0 {
			c.t.Errorf("%d events, want one, and no warning:\n%s", len(c.events.Events), &c.log)
		}
	})
}

func TestRedialSkipsADeadAPIServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begin, results := time.Now(), []error{context.DeadlineExceeded, context.DeadlineExceeded, net.ErrClosed}
		_, err := redial(func(ctx context.Context, _, _ string) (_ net.Conn, err error) {
			if err, results = results[0], results[1:]; len(results) > 0 {
				<-ctx.Done()
			}
			return nil, err
		})(t.Context(), "tcp", "")
		if !errors.Is(err, net.ErrClosed) || time.Since(begin) != 300*ms {
			t.Errorf("%v after %s", err, time.Since(begin))
		}
	})
}
