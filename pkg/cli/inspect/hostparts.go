package inspect

import (
	"context"
	"fmt"
	"io"

	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
	"github.com/ccm-baremetal/ccm-baremetal/internal/subnet"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// A SubnetReporter is a Cluster that can fetch the subnets of each node from its announcer.
type SubnetReporter interface {
	// SubnetReports returns the subnets by node name. Unreachable announcers are omitted.
	SubnetReports(ctx context.Context) map[string][]subnet.Subnet
}

// checkedHostParts describes a pool's host parts (IP suffixes such as ::100) for one IP family.
type checkedHostParts struct {
	Family  config.Family `json:"family"`
	Ranges  []string      `json:"ranges"`
	Subnet  string        `json:"subnet"`  // empty if unknown
	Waiting string        `json:"waiting"` // why the pool would wait for a subnet; empty if it would not
}

func checkedHostPartsOf(p config.Pool) []checkedHostParts {
	var out []checkedHostParts
	for _, h := range p.HostParts {
		c := checkedHostParts{Family: h.Family, Waiting: h.Waiting}
		for _, r := range h.Ranges {
			c.Ranges = append(c.Ranges, r.String())
		}
		if h.Subnet.IsValid() {
			c.Subnet = h.Subnet.String()
		}
		out = append(out, c)
	}
	return out
}

// writeHostParts prints a line for each pool that is defined by host parts (IP suffixes), with the
// subnet that completes them or the reason why it is unknown.
func (f checkedFile) writeHostParts(w io.Writer) {
	for _, p := range f.config.Pools {
		for _, h := range p.HostParts {
			text := fmt.Sprintf("%s: pool %s has %s", f.File, p.Name, h)
			switch {
			case h.Waiting != "":
				text += ": " + h.Waiting
			case f.Impact == nil:
				text += ": --cluster shows it"
			}
			fmt.Fprintln(w, sanitize.Line(text))
		}
	}
}

// resolve completes the host parts (IP suffixes) in the pools of a valid file with the subnets that
// the controller would choose. It updates f, and reports whether the file is still valid.
func (ic impactChecker) resolve(f *checkedFile) bool {
	if !f.config.HasHostParts() {
		return true
	}
	r, err := ic.activeSubnets.Edit(f.config, f.document, ic.reports())
	*f = newCheckedFile(f.File, f.document, f.linesBefore)
	if err != nil {
		f.fail(err)
		return false
	}
	f.describe(r.Config)
	return true
}

// fetchSubnets fetches each node's subnets from its announcer, if connection supports that. If no
// announcer responds, the result's Problem is set, and pools keep the subnets that the controller
// has stored.
func (ic impactChecker) fetchSubnets(ctx context.Context, connection Cluster) subnet.Survey {
	source, ok := connection.(SubnetReporter)
	if !ok {
		return subnet.Survey{Problem: "kubectl baremetal check-config --cluster asks the announcers for it"}
	}
	survey := subnet.Survey{Nodes: balancer.SubnetNodes(ic.survey.Nodes), Complete: true}
	reports := source.SubnetReports(ctx)
	if len(reports) == 0 {
		survey.Problem = "no announcer has reported its subnets, and kubectl baremetal doctor says why"
	}
	for i := range survey.Nodes {
		n := &survey.Nodes[i]
		n.Subnets, n.Answered = reports[n.Name]
	}
	return survey
}
