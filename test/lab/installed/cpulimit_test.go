package installed

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// Announcers that lack CPU time must not make status report healthy Services as not served.
func TestStatusWithThrottledAnnouncers(t *testing.T) {
	const services, runs, busyLoops = 14, 20, 4

	c := newCluster(t, lab.Options{Nodes: 3})
	c.deploy(t, product.Options{Config: quickConfiguration})
	c.kubectl(t, "-n", product.Namespace, "set", "resources", "daemonset/"+product.Announcer, "--limits=cpu=100m")
	term := c.newTerminal(t)
	c.runApplication(t)
	c.waitReady(t)
	var all []service
	for i := range services {
		all = append(all, c.expose(t, fmt.Sprint("web", i)))
	}
	for _, s := range all {
		s.waitServed(t)
		c.announcedSince(t, s.name) // a new IP responds before its condition, which status reads, is written
	}

	statusPasses := func(t *testing.T) {
		requests := c.Connects(lab.Client, all[0].url(), 100*time.Millisecond, 10*time.Second)
		allProbed := 0
		for run := range runs {
			said, err := term.Run(expect.Bounded(t), lab.ControlPlane, term.Plugin, "status", "--exit-code")
			if err != nil {
				t.Errorf("run %d: %v\n%s", run+1, err, said)
			}
			if strings.Contains(said, fmt.Sprintf("probed %d of %[1]d", services)) {
				allProbed++
			}
		}
		sent := requests.Stop()
		t.Logf("%d of %d runs probed every Service; a client's requests: %v", allProbed, runs, sent)
		if allProbed == 0 {
			t.Error("no run probed every Service, so passing proves nothing")
		}
		if len(sent.Failed()) > 0 {
			t.Error("a client's requests failed, so the Services were not healthy")
		}
	}
	t.Run("Quiet", statusPasses)
	t.Run("Busy", func(t *testing.T) {
		for i := range busyLoops {
			loop, err := c.Start(lab.Client, fmt.Sprint("busy-", i), []string{"sh", "-c", "while :; do :; done"}, nil)
			expect.Must(t, err)
			t.Cleanup(func() { expect.Must(t, loop.Kill()) })
		}
		statusPasses(t)
	})

	// Repeating and discarding timeouts must not hide a fault.
	t.Run("PodsOfOneNodeAreUnreachable", func(t *testing.T) {
		broken := c.Nodes()[1]
		rules := fmt.Sprintf("table ip broken { chain forward { type filter hook forward priority 0; ip daddr %s drop; }; }", broken.PodsV4)
		_, err := c.Run(expect.Bounded(t), broken.Name, "nft", rules)
		expect.Must(t, err)
		began := time.Now()
		said, err := term.Run(expect.Bounded(t), lab.ControlPlane, term.Plugin, "status", "--exit-code")
		t.Logf("status took %.1f s:\n%s", time.Since(began).Seconds(), said)
		if err == nil {
			details, _ := term.Run(expect.Bounded(t), lab.ControlPlane, term.Plugin, "check", "shop/web0") // it should fail too
			t.Errorf("status passes, and check prints:\n%s", details)
		}
		wantInOrder(t, said, `services +fail`, broken.Name)
	})
}
