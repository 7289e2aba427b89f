package installed

import (
	"context"
	"fmt"
	"strings"
	"testing"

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
		if err == nil && !strings.Contains(log, "not ready: cannot reach the API server") {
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
