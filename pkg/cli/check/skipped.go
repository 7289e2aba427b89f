package check

import (
	"fmt"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
)

// mergeSkippedPorts returns steps with one step for each run of ports that have no result for the
// same reason, such as the ports over the announcer's limit. The JSON output keeps a step per port.
func mergeSkippedPorts(steps []finding.Finding) (out []finding.Finding) {
	for len(steps) > 0 {
		step, ports := steps[0], leadingSkippedPorts(steps)
		if len(ports) > 1 {
			step.Name = "tcp"
			step.Seen += fmt.Sprintf(" (ports %s)", output.ShortList(ports))
		}
		out = append(out, step)
		steps = steps[max(len(ports), 1):]
	}
	return out
}

// leadingSkippedPorts returns the port numbers of the first steps, as long as these are inconclusive
// and have the same text.
func leadingSkippedPorts(steps []finding.Finding) (ports []string) {
	for _, step := range steps {
		port, isPort := strings.CutPrefix(step.Name, "tcp/")
		skipped := isPort && step.Verdict == finding.Unknown
		if !skipped || step.Seen != steps[0].Seen {
			break
		}
		ports = append(ports, port)
	}
	return ports
}
