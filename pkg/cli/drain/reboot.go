package drain

import (
	"context"
	"fmt"

	"github.com/ccm-baremetal/ccm-baremetal/internal/shell"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
)

// rebootAdvice returns the last line of drain's output, which states whether the node may be
// rebooted and what to do first.
func rebootAdvice(ctx context.Context, a *cluster.Announcers, n drainedNode, stage drainStage) string {
	node := n.name
	evict := shell.Command("kubectl drain %s --ignore-daemonsets", node)
	may := "may be rebooted once its pods are evicted: " + evict
	switch stage {
	case nodeDown:
		return "may be rebooted"
	case announcerDown: // its pods may still serve
		return may
	case exceptLocal:
		return fmt.Sprintf("do not reboot it yet: first run %s, and then %s", evict, shell.Command("kubectl baremetal drain %s --require-empty", node))
	}
	p, err := a.Plan(ctx, node)
	if err != nil {
		return may + ". Whether connections are left is not known"
	}
	if n.hasConnections(p) {
		return may + ". The reboot resets the connections that are left; before and after the eviction, --wait-connections waits for them"
	}
	return may
}

// hasConnections reports whether the node is still draining connections, or has not counted them
// yet.
func (n drainedNode) hasConnections(p debugapi.Plan) bool {
	return n.whyReset(p) == "" && p.Datapath.Error == "" && !n.lingering(p, tally{}).over()
}
