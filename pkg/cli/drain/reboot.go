package drain

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/internal/shell"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
)

// rebootAdvice returns the last line of drain's output, which states whether the node may be
// rebooted and what to do first.
func rebootAdvice(ctx context.Context, a *cluster.Announcers, n drainedNode, stage drainStage, other otherProgram) string {
	evict := shell.Command("kubectl drain %s --ignore-daemonsets", n.name)
	var advice string
	switch {
	case stage == exceptLocal:
		advice = fmt.Sprintf("do not reboot it yet: first run %s, and then %s", evict, shell.Command("kubectl baremetal drain %s --require-empty", n.name))
	case other.calicoMayAdvertise():
		advice = "do not reboot it yet"
	case len(other.addresses) > 0 && !other.calico:
		advice = "before you reboot it, stop all announcements from it, and evict its pods: " + evict
	case stage == nodeDown:
		advice = "may be rebooted"
	default:
		advice = "may be rebooted once its pods are evicted: " + evict
	}
	sentences := []string{advice, other.warning()}
	if stage == drained {
		sentences = append(sentences, n.connectionsWarning(ctx, a))
	}
	return strings.Join(slices.DeleteFunc(sentences, func(s string) bool { return s == "" }), ". ")
}

// connectionsWarning returns a sentence about the connections that a reboot would reset, or "" if
// there are none.
func (n drainedNode) connectionsWarning(ctx context.Context, a *cluster.Announcers) string {
	p, err := a.Plan(ctx, n.name)
	if err != nil {
		return "Whether connections are left is not known"
	}
	if n.hasConnections(p) {
		return "The reboot resets the connections that are left; before and after the eviction, --wait-connections waits for them"
	}
	return ""
}

// hasConnections reports whether the node is still draining connections, or has not counted them
// yet.
func (n drainedNode) hasConnections(p debugapi.Plan) bool {
	return n.whyReset(p) == "" && p.Datapath.Error == "" && !n.lingering(p, tally{}).over()
}
