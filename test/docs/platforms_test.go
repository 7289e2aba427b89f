package docs

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/serviceproxy"
)

// firstTable returns the cells of the first table of page, without links, by row and column.
func firstTable(page string) map[[2]string]string {
	cells := map[[2]string]string{}
	var columns []string
	for line := range strings.Lines(link.ReplaceAllString(page, "$1")) {
		row := strings.Split(strings.Trim(line, "| \n"), " | ")
		switch {
		case !strings.HasPrefix(line, "|") && columns != nil:
			return cells
		case !strings.HasPrefix(line, "|"):
		case columns == nil:
			columns = row
		default:
			for i := 1; i < min(len(row), len(columns)); i++ {
				cells[[2]string{row[0], columns[i]}] = row[i]
			}
		}
	}
	return cells
}

func TestWhatWorksWhereAgreesWithTheCode(t *testing.T) {
	cells := firstTable(pages(t)[filepath.Join(root, "docs/platforms.md")])
	columns := map[serviceproxy.Proxy]string{
		serviceproxy.NFTables:   "kube-proxy with nftables or iptables",
		serviceproxy.IPTables:   "kube-proxy with nftables or iptables",
		serviceproxy.IPVS:       "kube-proxy with IPVS",
		serviceproxy.CalicoEBPF: "Calico in eBPF mode",
		serviceproxy.Cilium:     "Cilium without kube-proxy",
		serviceproxy.OVN:        "OVN-Kubernetes",
	}
	for row, feature := range map[string]serviceproxy.Feature{
		"Connection draining":           serviceproxy.DrainConnections,
		"Counting draining connections": serviceproxy.CountConnections,
		"Avoiding a dead node's pods":   serviceproxy.AvoidDeadNodes,
		"SYN retries":                   serviceproxy.AvoidDeadNodes,
		"Source ranges at node ports":   serviceproxy.FilterRanges,
		"Traffic counters":              serviceproxy.CountTraffic,
		"Egress":                        serviceproxy.AllowEgress,
	} {
		for proxy, column := range columns {
			cell := cells[[2]string{row, column}]
			answer, _, _ := strings.Cut(cell, ",")
			needsProgram := proxy.HasProgram() && (feature == serviceproxy.DrainConnections || feature == serviceproxy.FilterRanges)
			var agrees bool
			switch why := proxy.WhyNot(feature); {
			case why != "" && needsProgram:
				agrees = answer == "With the eBPF program"
			case why != "":
				agrees = answer == "No"
			case feature == serviceproxy.AllowEgress: // the code records only that egress does no harm
				agrees = answer != "" && answer != "No"
			default:
				agrees = answer == "Yes"
			}
			if !agrees {
				t.Errorf("%s with %s: the page has %q, and the code the limit %q", row, proxy, cell, proxy.WhyNot(feature))
			}
		}
	}
}
