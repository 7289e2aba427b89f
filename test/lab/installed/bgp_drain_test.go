package installed

import (
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/ecmp"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/manual"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// A Local Service has its only pod on n1. Its route must stay there until the pod is evicted.
func TestRebootRecipeWithBGPAndOneLocalPod(t *testing.T) {
	c := newCluster(t, lab.Options{Nodes: 3, DefaultTimers: true})
	router := ecmp.Start(t, c.Lab, ecmp.RouterConfig(t))
	c.deploy(t, product.Options{Config: ecmp.ProductConfig + "membership: {settle: 0s}\n"})
	term, root := c.newTerminal(t), checkout(t)
	_, err := c.RunPods(expect.Bounded(t), "shop", "web", "n2")
	expect.Must(t, err)
	c.waitReady(t)
	web, solo := c.expose(t, "web").address, c.exposeSolo(t).address
	router.WaitNextHops(t, 3, web)
	expect.Must(t, c.WaitSteady(expect.Bounded(t), urlOf(solo)))

	const stays = `node n1: drained, except for \S+ \(shop/solo\)`
	endRequests := c.requesting(t, web, solo)
	wantInOrder(t, term.Enter(t, root, "kubectl baremetal drain n1"), stays, "do not reboot it yet")
	router.WaitNextHops(t, 2, web)
	wantInOrder(t, term.Enter(t, root, "! kubectl baremetal drain n1 --require-empty --timeout=10s 2>&1"), stays, "omit --require-empty")
	endRequests()

	endRequests = c.requesting(t, web)
	recipe := withoutReboot(t, manual.Blocks(t, "operations.md", "Reboot a node")[0])
	wantInOrder(t, term.Enter(t, root, recipe), stays, "node/n1 drained", "drained, it announces nothing", "may be rebooted")
	expect.Must(t, c.WaitSteady(expect.Bounded(t), urlOf(solo)))
	endRequests()

	endRequests = c.requesting(t, web, solo)
	c.shutDown(t, "n1")
	time.Sleep(bootTime)
	c.revive(t, "n1")
	c.waitReady(t)
	term.Enter(t, root, commandsAfterReboot(t))
	router.WaitNextHops(t, 3, web)
	endRequests()
}
