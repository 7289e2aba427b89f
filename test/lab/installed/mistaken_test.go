package installed

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// onlyByService imitates a NetworkPolicy that admits only connections DNATed by this node's
// kube-proxy. Other nodes then cannot probe the pods.
const onlyByService = `nft 'table inet netpol { chain pods { type filter hook forward priority 0
	ct status dnat accept; ct state new ip daddr %s drop; ct state new ip6 daddr %s drop; }; }'`

// ownerIsTakenForDead crashes an announcer while its kubelet restarts. The others see nothing of
// Kubernetes on the node, and take its addresses. But it forwards throughout, so no connection may
// break: neither one through it, nor one that another owner has passed to its pod.
func (c *tableCluster) ownerIsTakenForDead(t *testing.T) {
	const resetsAfter = 10 * time.Second // when connections to a really dead node's pods are reset
	local := c.web[2]
	seen, owner := service{cluster: c.cluster, address: local}.watch(t)
	all := c.connect(t, slices.Repeat(c.web, 2)...)
	c.run(t, owner.Name, fmt.Sprintf(onlyByService, owner.PodsV4, owner.PodsV6))

	startKubelet, err := c.StopKubelet(expect.Bounded(t), owner.Name)
	expect.Must(t, err)
	crashed := time.Now()
	expect.Must(t, c.KillProgram(owner.Name, product.Announcer))
	_, err = seen.WaitOther(expect.Bounded(t), crashed, owner.MAC)
	expect.Must(t, err)
	time.Sleep(resetsAfter + 2*time.Second)

	expect.Must(t, startKubelet())
	c.run(t, owner.Name, "nft delete table inet netpol")
	endAll(t, all)
	c.waitReady(t)
	expect.Must(t, c.WaitSteady(expect.Bounded(t), urlOf(local)))
}

// markedSince returns an error if the controller has marked a pod since some time.
func (c *cluster) markedSince(t *testing.T, since time.Time) error {
	t.Helper()
	log, err := c.Audit(since)
	expect.Must(t, err)
	if marks := log.User(product.Namespace + "/" + product.CCM).On("pods/status").Succeeded(); len(marks) > 0 {
		return fmt.Errorf("%d pods were marked, first %s after %s", len(marks), marks[0].Name, marks[0].Time.Sub(since))
	}
	return nil
}
