package diagnose

import (
	"cmp"
	"fmt"
	"math/bits"
	"net/netip"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/internal/shell"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/advice"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
)

// fullConntrack warns about nodes whose conntrack table is full. A full table does not prove that
// requests fail, because the kernel first evicts entries that have seen no reply.
func fullConntrack(obs observed.State) []finding.Finding {
	var seen []string
	for _, s := range obs.Summaries {
		if usage := s.Conntrack; usage.Full() {
			seen = append(seen, fmt.Sprintf("%s: the conntrack table has %d of %d entries, and a full table drops new connections",
				s.Node, usage.Entries, usage.Limit))
		}
	}
	if len(seen) == 0 {
		return nil
	}
	return []finding.Finding{finding.Warning("conntrack", finding.Lines(seen), advice.FullConntrack)}
}

const (
	// defaultNeighbourLimit is Linux's default gc_thresh3, which is assumed for a node that reports
	// no limit.
	defaultNeighbourLimit = 1024

	// entriesPerNode leaves as many entries to pods, clients and routers as the nodes take.
	entriesPerNode = 2
)

// neighbours warns about nodes whose neighbour (ARP or NDP) table is too small for the number of
// nodes in their subnet. Gossip contacts every node, so each takes an entry. A full table drops
// packets of any program.
func neighbours(obs observed.State) []finding.Finding {
	var seen, do []string
	for _, subnet := range obs.Subnets {
		nodes := nodesIn(subnet, obs.Reports.Snapshot.Nodes)
		var tooSmall []string
		for _, s := range obs.Summaries {
			if limit := neighbourLimit(s, subnet); nodes[s.Node] && limit < entriesPerNode*len(nodes) {
				tooSmall = append(tooSmall, fmt.Sprintf("%s (%d)", s.Node, limit))
			}
		}
		if len(tooSmall) == 0 {
			continue
		}
		seen = append(seen, fmt.Sprintf("the %d nodes in %s take more than half of the neighbour table, and a full table drops packets: %s",
			len(nodes), subnet, finding.List(tooSmall)))
		do = append(do, neighbourSysctls(subnet, len(nodes)))
	}
	if len(seen) == 0 {
		return nil
	}
	remedy := "on these nodes, and in /etc/sysctl.d: " + strings.Join(finding.Distinct(do), "; ")
	return []finding.Finding{finding.Warning("neighbours", strings.Join(seen, "\n"), remedy)}
}

// nodesIn returns the names of the Nodes that have an address in a subnet.
func nodesIn(subnet netip.Prefix, nodes []plan.Node) map[string]bool {
	names := map[string]bool{}
	for i := range nodes {
		if slices.ContainsFunc(nodes[i].Addresses, subnet.Contains) {
			names[nodes[i].Name] = true
		}
	}
	return names
}

// neighbourLimit returns the size of a host's neighbour table for the family of a subnet.
func neighbourLimit(s debugapi.Summary, subnet netip.Prefix) int {
	if len(s.Host) == 0 {
		return defaultNeighbourLimit
	}
	if subnet.Addr().Is4() {
		return cmp.Or(s.Host[0].NeighbourLimit4, defaultNeighbourLimit)
	}
	return cmp.Or(s.Host[0].NeighbourLimit6, defaultNeighbourLimit)
}

// neighbourSysctls returns the sysctl command that sizes the neighbour table for that many nodes in
// subnet, with room to grow. Above gc_thresh2 the kernel removes entries after 5 s, so the nodes
// have to fit below that limit too.
func neighbourSysctls(subnet netip.Prefix, nodes int) string {
	prefix := "net.ipv6.neigh.default"
	if subnet.Addr().Is4() {
		prefix = "net.ipv4.neigh.default"
	}
	soft := 1 << bits.Len(uint(entriesPerNode*nodes)) // the next power of two
	return shell.Command("sysctl -w %s.gc_thresh2=%s %s.gc_thresh3=%s", prefix, soft, prefix, 2*soft)
}
