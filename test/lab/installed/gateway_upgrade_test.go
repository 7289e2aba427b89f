package installed

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
)

// The client accepts replies only through the gateway, so they depend on the routing rules.
func TestUpgradeAndRollbackKeepConnectionsThroughAGateway(t *testing.T) {
	c := &tableCluster{cluster: newCluster(t, lab.Options{Nodes: 2})}
	c.addSecondLink(t)
	c.deployPrevious(t, "base", datapathConfiguration)
	c.runApplication(t)
	c.waitReady(t)
	dmz := c.exposeBoth(t, "dmz", "web", corev1.ServiceExternalTrafficPolicyCluster, map[string]string{"ccm-baremetal.io/pool": "dmz"})
	for _, address := range dmz {
		expect.Must(t, c.WaitSteady(expect.Bounded(t), urlOf(address)))
	}
	c.upgradeAndRollBack(t, datapathConfiguration, dmz)
}
