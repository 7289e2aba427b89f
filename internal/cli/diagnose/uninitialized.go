package diagnose

import (
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/model"
)

// initializationTime is how long a new Node may wait for its cloud provider without a warning.
const initializationTime = 30 * time.Second

// uninitialized warns about Nodes that still have the cloud provider's uninitialized taint after
// initializationTime, and quotes the controller's reason.
func uninitialized(f facts) []Check {
	nodes := byText{}
	do := "fix the cause; the controller keeps trying"
	for _, n := range f.Nodes.Value {
		if !model.IsUninitialized(n) || f.Now.Sub(n.CreationTimestamp.Time) < initializationTime {
			continue
		}
		e, explained := lastEvent(f.NotInitialized, func(about v1.ObjectReference) bool { return about.UID == n.UID && about.Name == n.Name })
		switch {
		case explained:
			nodes.add(e.Message, n.Name)
		case f.turnsOff("cloud-node-controller"):
			nodes.add("our controller is installed for load balancers only", n.Name)
			do = "check the cloud controller that is to initialize Nodes, or let ours do that: docs/nodes.md"
		default:
			nodes.add("no event of the last hour says why", n.Name)
			do = f.controllerLog() + " says why"
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	return []Check{{"initialization", Warn, lines(nodes.sentences("%s: not initialized by a cloud provider, so ordinary pods do not run there: %s")), do}}
}
