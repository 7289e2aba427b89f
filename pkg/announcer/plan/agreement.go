package plan

import (
	"net/netip"
	"slices"
)

// Another program on a node, such as kube-vip, sends ARP and NDP from the same MAC as that node's
// announcer. This file computes the evidence that lets a speaker distinguish the two.

// Agreement is the set of nodes on which no announcer claims any of this node's addresses. The zero
// value is the empty set.
type Agreement struct {
	// Known is false while this node may be cut off, because its gossip may be outdated then.
	Known bool

	// Except lists the nodes whose announcer may claim such an address, sorted.
	Except []string
}

// Includes reports whether it is known that no announcer on node claims an address of the local
// node. Announcers gossip new claims with a delay, so the result can be wrong during the first
// seconds of a move.
func (a Agreement) Includes(node string) bool {
	return a.Known && node != "" && !contains(a.Except, node)
}

// agreement returns the set of nodes on which no announcer claims an address of this node. It
// requires that s.Confidence is Sure.
//
// The set contains the live members whose gossiped digest matches this node's plan, and the Ready
// Nodes on which no announcer has ever been seen. An announcer on such a Node would be in a
// minority, and would yield by itself.
func agreement(s Snapshot, successions map[string]Succession) Agreement {
	var except []string
	for i := range s.Members {
		m := &s.Members[i]
		if m.Away || successions[m.Name] != TakenOver {
			except = append(except, m.Name)
		}
	}
	for _, absent := range [][]Member{s.Departed, s.Awaited} {
		for i := range absent {
			except = append(except, absent[i].Name)
		}
	}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if !n.Ready && successions[n.Name] != TakenOver {
			except = append(except, n.Name)
		}
	}
	slices.Sort(except)
	return Agreement{Known: true, Except: slices.Compact(except)}
}

// configuredAddresses returns, for each announced address, the other nodes that have it configured
// as a /32 or /128 on an interface. Announcers never configure Service IPs, so another program must
// have done it. Members do not gossip kube-ipvs0, which has every Service IP on every node.
//
// A node is omitted if its digest shows that its announcer claims the address as well. Other digest
// mismatches are ignored, because digests differ briefly after every move.
func configuredAddresses(verdicts []Verdict, s Snapshot) map[netip.Addr][]string {
	out := map[netip.Addr][]string{}
	var expected map[string]Digest
	for _, members := range [][]Member{s.Members, s.Departed} {
		for i := range members {
			m := &members[i]
			for _, address := range singleAddresses(m.Links) {
				if m.Name == s.Node || (Outcome{Verdicts: verdicts}).Verdict(address).Owner == "" {
					continue
				}
				if expected == nil {
					expected = expectedDigests(verdicts, s.Members)
				}
				if m.Away || m.Claims != expected[m.Name].With(address) {
					out[address] = append(out[address], m.Name)
				}
			}
		}
	}
	// In the gossip, a host route without a gateway looks like an address. Such a route is normally
	// on all candidates, so it is on this node too.
	for _, address := range singleAddresses(s.Links) {
		delete(out, address)
	}
	return out
}

// singleAddresses returns the addresses of all /32 and /128 prefixes on links.
func singleAddresses(links []Link) []netip.Addr {
	var out []netip.Addr
	for i := range links {
		for _, p := range links[i].Prefixes {
			if p.IsSingleIP() {
				out = append(out, p.Addr())
			}
		}
	}
	return out
}
