package compare

import (
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// Both products are measured in the same minute.
func TestIdleBesideMetalLB(t *testing.T) {
	suite.SoakOnly(t, "builds MetalLB, and needs a quiet machine")
	withEachTimers(t, compareIdle)
}

func compareIdle(t *testing.T, timers metalLBTimers) {
	l := lab.New(t, lab.Options{Nodes: nodes})
	for _, n := range l.Nodes() {
		_, err := l.RunPods(expect.Bounded(t), "shop", "web", n.Name)
		expect.Must(t, err)
	}
	owned(t, l, serveByMetalLB(t, l, timers, servicesOf("metallb", "web")))
	owned(t, l, serveByUs(t, l, configuration, servicesOf("ours", "web")))

	ours, theirs := &figures{name: "announcer"}, &figures{name: "MetalLB's speaker"}
	measureRest(t, l, map[string]*figures{product.Announcer: ours, "speaker": theirs})
	for _, f := range []*figures{ours, theirs} {
		t.Logf("%s: %.2f %% of a core, %.0f MiB", f.name, f.idlePercent(), f.memory/float64(f.samples))
	}
	if ours.memory >= theirs.memory {
		t.Error("docs/performance.md says that an announcer needs less memory")
	}
}
