package diagnose

import (
	"cmp"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/serviceproxy"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
)

// loosenLoopback is the command that enables IPv4 SYN retries, now and after a reboot. RHEL sets
// rp_filter by a glob in 50-redhat.conf, so the file names lo and sorts later. The command loads only
// this file, because sysctl --system would apply that glob to the CNI's interfaces too.
const loosenLoopback = "echo net.ipv4.conf.lo.rp_filter=2 >/etc/sysctl.d/99-ccm-baremetal.conf && sysctl -p /etc/sysctl.d/99-ccm-baremetal.conf"

// synRetries warns of nodes that drop a SYN for a dead node's pod instead of retrying it on another
// pod. Nodes that do not avoid dead nodes at all are left to deadNodeCost. scripts/deploy selects
// the finding by its name.
func synRetries(obs observed.State) []finding.Finding {
	if len(obs.LinuxNodes()) < 2 || obs.ServiceProxy.WhyNot(serviceproxy.AvoidDeadNodes) != "" {
		return nil
	}
	causes := finding.NodesByText{}
	var remedies []string
	for _, s := range obs.Summaries {
		if d := s.Datapath; d != nil && d.AvoidsDeadNodes && !d.RetriesSYNs {
			cause, remedy := whyNoRetries(d)
			causes.Add(cause, s.Node)
			remedies = append(remedies, remedy)
		}
	}
	if len(causes) == 0 {
		return nil
	}
	seen := append(causes.Sentences("%s cannot retry %s"), "when another node dies, some new connections take a second or more")
	return []finding.Finding{finding.Warning("syn-retries", strings.Join(seen, "\n"), strings.Join(finding.Distinct(remedies), "\n"))}
}

// whyNoRetries returns which SYNs a node cannot retry and why, and the remedy.
func whyNoRetries(d *debugapi.Datapath) (cause, remedy string) {
	rejected := d.Lacks(debugapi.PartRetries)
	if rejected == "" && d.StrictLoopback {
		return "IPv4 SYNs, because rp_filter is 1 on lo", "as root on each such node: " + loosenLoopback
	}
	return "SYNs, because " + cmp.Or(rejected, "the nftables rules for that are missing"), "see docs/datapath.md#kernel-requirements"
}
