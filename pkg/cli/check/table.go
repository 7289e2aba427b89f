package check

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/locate"
)

// table formats the number of successful TCP probes for one port. It has a column for each node at
// which traffic can enter. The first row is for probes to the Service IP through that node, and
// each further row for probes from that node directly to a pod.
func table(address netip.Addr, c locate.Comparison) string {
	nodes := slices.Concat(c.Serving, c.Standby)
	head := slices.Concat([]string{"ANSWERED"}, c.Serving)
	for _, node := range c.Standby {
		head = append(head, node+" (standby)")
	}

	row := []string{netip.AddrPortFrom(address, c.Port).String() + " through"}
	if c.NodePort != 0 {
		row[0] = fmt.Sprintf("node port %d through", c.NodePort)
	}
	for _, node := range nodes {
		row = append(row, cell(c.Through.To(node)))
	}
	rows := [][]string{row}
	if len(c.Pods) > 0 {
		head = append(head, "OWN NODE")
		rows[0] = append(row, cell(nil))
	}

	for _, pod := range c.Pods.ByPod() {
		row := []string{"pod " + pod[0].Pod + " on " + pod[0].Node + " from"}
		for _, node := range nodes {
			row = append(row, cell(pod.From(node)))
		}
		rows = append(rows, append(row, cell(pod.Where(locate.Probe.OnOwnNode))))
	}

	var b strings.Builder
	output.Table(&b, strings.Join(head, "\t"), rows, func(row []string) string { return strings.Join(row, "\t") })
	return b.String()
}

func cell(probes locate.Probes) string {
	switch sum := probes.Sum(); {
	case sum.Sent == 0:
		return "-"
	case sum.AllRefused():
		return "refused"
	default:
		return fmt.Sprintf("%d/%d", sum.Opened, sum.Sent)
	}
}
