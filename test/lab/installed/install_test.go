package installed

import (
	"context"
	"net/netip"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// A fresh installation rolls out, and a client reaches pods through a Service.
func TestInstallationServes(t *testing.T) {
	atRest(t)
	serving(t, "fresh")
	announcers, err := installed.Pods(expect.Bounded(t), product.Announcer)
	expect.Must(t, err)
	if len(announcers) != len(cluster.Nodes()) {
		t.Errorf("%d announcers run, want one on each of %d nodes", len(announcers), len(cluster.Nodes()))
	}
}

// Both programs are replaced by others, one pod after the other, and nobody who uses
// an address notices, but for a connection that is open while it moves.
func TestUpgradeKeepsAddresses(t *testing.T) {
	atRest(t)
	_, a, o := serving(t, "upgrade")
	requests := cluster.Connects(lab.Client, "http://"+netip.AddrPortFrom(a, 80).String()+"/", 100*time.Millisecond, 5*time.Second)
	t.Cleanup(func() { requests.Stop() })
	ctx, cancel := context.WithTimeout(t.Context(), 2*recovery) // each announcer settles before the next one goes
	defer cancel()
	begin := time.Now()
	expect.Must(t, installed.Upgrade(ctx, "", "next"))
	expect.Must(t, installed.RolledOut(ctx))
	t.Logf("rolled out after %.1f s", time.Since(begin).Seconds())
	for _, program := range []string{product.CCM, product.Announcer} {
		pods, err := installed.Pods(expect.Bounded(t), program)
		expect.Must(t, err)
		for _, p := range pods {
			if image := p.Spec.Containers[0].Image; image != program+":next" {
				t.Errorf("%s runs %s", p.Name, image)
			}
		}
	}
	// A connection that is open when its address moves is reset: one for each announcer.
	if failed := requests.Stop().Failed(); len(failed) > len(cluster.Nodes()) {
		t.Errorf("%d requests failed: %v\n%s", len(failed), failed[0], o)
	}
}

// A drain moves a CCM to another node, of which there is one without.
func TestDrainMovesTheCCM(t *testing.T) {
	atRest(t)
	leader, err := installed.Leader(expect.Bounded(t))
	expect.Must(t, err)
	drain(t, leader.Spec.NodeName)
	waitCCMs(t, time.Minute, 2, leader.Spec.NodeName)
}
