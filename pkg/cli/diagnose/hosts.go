package diagnose

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/kubenode"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/advice"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// This file compares the nodes' host settings. A difference is only informational, unless it is
// known to break clients.

const hostsCheck = "hosts"

// hosts reports node settings that break clients. If there are none, it shows how the nodes'
// network settings differ.
func hosts(obs observed.State) finding.Finding {
	const name = hostsCheck
	if harmful := harmfulSettings(obs); harmful != nil {
		return harmful[0]
	}
	all := observed.NodeSettings{}
	var differing []string
	for _, s := range obs.Summaries {
		all.Add(s, observed.MainLink(s).Name)
	}
	for _, setting := range slices.Sorted(maps.Keys(all)) {
		if len(all[setting]) > 1 {
			differing = append(differing, setting+" is "+observed.DescribeValues(all[setting]))
		}
	}
	if len(differing) > 0 {
		return finding.Pass(name, "the nodes differ, which may be intended: "+strings.Join(differing, "; "))
	}
	return finding.Pass(name, "the nodes agree in forwarding, default routes, and the settings of their main interface")
}

// harmfulSettings returns one finding for all node settings that are known to break clients:
// duplicate MACs, and BGP nodes without a default route. It returns nil if there are none.
func harmfulSettings(obs observed.State) []finding.Finding {
	found := slices.Concat(sharedMACs(obs), speakersWithoutDefaultRoute(obs))
	if len(found) == 0 {
		return nil
	}
	return []finding.Finding{finding.Merge(found)}
}

// sharedMACs fails if nodes share a MAC on a LAN where Service IPs are announced. Other interfaces,
// such as a bridge for local guests, may share a MAC on purpose.
func sharedMACs(obs observed.State) []finding.Finding {
	used := map[string][]string{} // the names of interfaces, by owner
	for i := range obs.Reports.Plan.Verdicts {
		v := &obs.Reports.Plan.Verdicts[i]
		used[v.Owner] = append(used[v.Owner], v.OwnerLinks...)
	}
	lans := map[string]plan.Link{}
	for _, m := range obs.Reports.Plan.World.Members {
		for _, l := range m.Links {
			if slices.Contains(used[m.Name], l.Name) {
				lans[fmt.Sprint(l.Name, l.Prefixes)] = l
			}
		}
	}
	var seen []string
	for _, lan := range lans {
		taken := map[string]bool{}
		for _, m := range obs.Reports.Plan.World.Members {
			for _, l := range lan.Facing(m.Links) {
				if taken[l.MAC] {
					seen = append(seen, obs.SameMAC(m.Name, l.Name))
				}
				taken[l.MAC] = true
			}
		}
	}
	seen = slices.DeleteFunc(finding.Distinct(seen), func(text string) bool { return text == "" })
	if len(seen) == 0 {
		return nil
	}
	return []finding.Finding{finding.Failure(hostsCheck, finding.Lines(seen), advice.SameMAC)}
}

// speakersWithoutDefaultRoute warns about each node that advertises an IP family by BGP but, unlike
// other nodes, has no default route for that family.
func speakersWithoutDefaultRoute(obs observed.State) (found []finding.Finding) {
	for _, family := range []config.Family{config.IPv4, config.IPv6} {
		if len(obs.WithDefaultRoute(family)) == 0 {
			continue
		}
		for _, s := range obs.Summaries {
			link := observed.HostLink(s, observed.MainLink(s).Name)
			sends := slices.ContainsFunc(s.BGP, func(b debugapi.BGPSession) bool { return slices.Contains(b.Families, family) })
			if s.Advertises && sends && observed.LacksDefaultRoute(link, family) {
				found = append(found, advice.NoDefaultRoute(obs, hostsCheck, s.Node, link, family))
			}
		}
	}
	return found
}

// mtu warns if nodes in one subnet have different MTUs on their main interfaces. It cannot check
// the path MTU between them.
func mtu(obs observed.State) finding.Finding {
	const name = "mtu"
	const do = "from a client: ping -M do -s 1472 NODE (1500 bytes); if that fails and smaller ones pass, the path has a smaller MTU"
	sizes := map[int][]string{}
	bySubnet := map[netip.Prefix]int{}
	mixedLAN := false // between subnets, a router reports packets that are too big
	unknownNodes := slices.Clone(obs.Unread)
	for _, s := range obs.Summaries {
		link := observed.MainLink(s)
		size := observed.HostLink(s, link.Name).MTU
		if size == 0 {
			unknownNodes = append(unknownNodes, s.Node)
			continue
		}
		sizes[size] = append(sizes[size], s.Node)
		for _, subnet := range link.Prefixes {
			mixedLAN = mixedLAN || cmp.Or(bySubnet[subnet], size) != size
			bySubnet[subnet] = size
		}
	}
	var groups []string
	for _, size := range slices.Sorted(maps.Keys(sizes)) {
		groups = append(groups, fmt.Sprintf("%d on %s", size, finding.List(sizes[size])))
	}
	switch {
	case mixedLAN:
		return finding.Warning(name, "the interfaces with the Nodes' addresses differ: "+strings.Join(groups, "; "), "give all of them the MTU of the network; "+do)
	case len(obs.Summaries) == 0:
		return finding.Inconclusive(name, finding.NoAnnouncer, do)
	case len(unknownNodes) > 0:
		return finding.Inconclusive(name, strings.Join(append([]string{"the MTU is unknown: " + finding.List(unknownNodes)}, groups...), "; "), do)
	case len(sizes) > 1:
		return finding.Pass(name, "the nodes of each subnet have the same MTU: "+strings.Join(groups, "; "))
	}
	return finding.Pass(name, "all interfaces with a Node's address have the same MTU: "+groups[0]+"; the path between them is not checked")
}

const (
	maxClockSkew    = 5 * time.Second
	maxHeartbeatAge = 40 * time.Second // a kubelet renews every 10 s
)

// clocks warns about clock skew, by comparing the kubelets' Lease renewal times and the local clock
// with the API server's clock. Failover does not depend on synchronized clocks, but certificates,
// tokens, log timestamps and the ages of conditions do.
func clocks(obs observed.State) finding.Finding {
	const name = "clocks"
	if obs.Nodes.Why != "" {
		return finding.Inconclusive(name, obs.Nodes.Why, "")
	}
	var wrong, unknownNodes []string
	clock := obs.APIClock
	for i := range obs.Nodes.Value {
		n := kubenode.Convert(&obs.Nodes.Value[i])
		heartbeat, known := obs.Heartbeats[n.Name]
		switch age := clock.Value.Time.Sub(heartbeat); {
		case slices.Contains(obs.Problems.Gone, n.Name): // an outage explains its old heartbeat
		case !known || clock.Why != "":
			unknownNodes = append(unknownNodes, n.Name)
		case age < -maxClockSkew:
			wrong = append(wrong, fmt.Sprintf("%s is %s ahead of the API server", n.Name, (-age).Round(time.Second)))
		case age > maxHeartbeatAge && n.Ready:
			wrong = append(wrong, fmt.Sprintf("%s is Ready, and its last heartbeat is %s old: its clock is behind, or its kubelet is slow", n.Name, age.Round(time.Second)))
		}
	}
	if ahead := clock.Value.Ahead; ahead.Abs() > maxClockSkew {
		wrong = append(wrong, fmt.Sprintf("the API server's clock differs from the local clock by %s", ahead.Round(time.Second)))
	}
	switch {
	case len(wrong) > 0:
		return finding.Warning(name, finding.List(wrong), "does NTP run there?")
	case len(unknownNodes) > 0 || clock.Why != "":
		return finding.Inconclusive(name, strings.TrimSpace("heartbeats are unknown: "+finding.ListOrNone(unknownNodes)+" "+clock.Why), "")
	}
	return finding.Pass(name, fmt.Sprintf("no Node's clock is more than %s ahead; one that is behind by less than %s cannot be detected", maxClockSkew, maxHeartbeatAge))
}
