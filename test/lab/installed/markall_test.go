package installed

import (
	"context"
	"fmt"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// internalApplications have a pod on each of three nodes, behind ClusterIP Services. The pods of
// probed have a readiness probe. RunDaemonSet adds the pods of plain, which have none.
const internalApplications = `apiVersion: apps/v1
kind: Deployment
metadata: {namespace: shop, name: probed}
spec:
  replicas: 3
  selector: {matchLabels: {app: probed}}
  template:
    metadata: {labels: {app: probed}}
    spec:
      dnsPolicy: Default
      topologySpreadConstraints:
      - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: probed}}}
      containers: [{name: lab, image: "` + lab.PodImage + `", args: [pod], readinessProbe: {tcpSocket: {port: 8080}}}]
---
apiVersion: v1
kind: Service
metadata: {namespace: shop, name: probed}
spec: {selector: {app: probed}, ports: [{port: 8080}]}
---
apiVersion: v1
kind: Service
metadata: {namespace: shop, name: plain}
spec: {selector: {app: plain}, ports: [{port: 8080}]}
`

// With the default markPodsOf: allServices, a wrong mark would affect every Service in the cluster.
func TestMarkPodsOfAllServicesSparesLiveNodes(t *testing.T) {
	c := newCluster(t, lab.Options{Nodes: 3, DefaultTimers: true})
	c.deploy(t, product.Options{Config: quickConfiguration})
	c.waitReady(t)
	c.runInternalApplications(t)
	c.waitSpread(t)

	for name, nodes := range map[string][]string{"GossipBlockedOnOneNode": {"n3"}, "GossipBlockedOnAllNodes": {"n1", "n2", "n3"}} {
		t.Run(name, func(t *testing.T) {
			c.wantNoMarks(t, func() {
				expect.Must(t, c.CutPort(t.Context(), product.GossipPort, nodes...))
				time.Sleep(20 * time.Second)
				expect.Must(t, c.Heal(t.Context(), nodes...))
			})
		})
	}
	t.Run("AnnouncerRollout", func(t *testing.T) {
		c.wantNoMarks(t, func() {
			c.kubectl(t, "-n", product.Namespace, "rollout", "restart", "daemonset/"+product.Announcer)
			c.waitReady(t)
		})
	})
	t.Run("PauseOfFiveSeconds", c.pauseForFiveSeconds)
}

// runInternalApplications starts internalApplications, and waits for their pods.
func (c *cluster) runInternalApplications(t *testing.T) {
	t.Helper()
	expect.Must(t, c.RunDaemonSet(expect.Bounded(t), "shop", "plain"))
	c.kubectl(t, "apply", "-f", writeFile(t, internalApplications))
	c.kubectl(t, "-n", "shop", "rollout", "status", "deployment/probed")
}

// pauseForFiveSeconds checks that a pause of n3 gets the pods of internalApplications marked, and that
// all pods become ready again.
func (c *cluster) pauseForFiveSeconds(t *testing.T) {
	begin := time.Now()
	resume, err := c.PauseNode(t.Context(), "n3")
	expect.Must(t, err)
	time.Sleep(5 * time.Second)
	marked := c.markedPods(t, begin)
	expect.Must(t, resume())
	resumed := time.Now()
	if len(marked) < 2 {
		t.Errorf("marked %v, want the pods of both applications on n3", marked)
	}
	expect.Within(t, time.Minute, "all pods to be ready", c.allPodsReady)
	t.Logf("marked %v; all pods are ready %.1f s after the pause", marked, time.Since(resumed).Seconds())
}

// wantNoMarks checks that the controller marks no pod during an event, or in the 5 s after it.
func (c *cluster) wantNoMarks(t *testing.T, event func()) {
	t.Helper()
	begin := time.Now()
	event()
	time.Sleep(5 * time.Second)
	if marked := c.markedPods(t, begin); len(marked) > 0 {
		t.Errorf("the controller has marked %v", marked)
	}
}

// markedPods returns the names of the pods whose status the controller has written since a time.
func (c *cluster) markedPods(t *testing.T, since time.Time) (names []string) {
	t.Helper()
	log, err := c.Audit(since)
	expect.Must(t, err)
	for _, e := range log.User(product.Namespace + "/" + product.CCM).On("pods/status").Succeeded() {
		names = append(names, e.Name)
	}
	return names
}

// allPodsReady returns an error if a pod in any namespace is not ready.
func (c *cluster) allPodsReady(ctx context.Context) error {
	pods, err := c.Client().CoreV1().Pods("").List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	for _, p := range pods.Items {
		if !lab.PodReady(&p) {
			return fmt.Errorf("%s/%s on %s is not ready", p.Namespace, p.Name, p.Spec.NodeName)
		}
	}
	return nil
}
