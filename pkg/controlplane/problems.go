package controlplane

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/owner"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/report"
)

// report publishes the result of a reconcile pass on the status page, and logs changes of the owner
// and of the problems. absent contains the Nodes that are missing from the gossip.
func (l *loop) report(f *passState, absent map[string]netip.Addr) {
	machines := l.machines()
	activeHosts := slices.DeleteFunc(slices.Clone(machines), func(m owner.Machine) bool { return m.Term == 0 })
	r := report.Report{Machine: l.self.Name, Addresses: l.addresses, Machines: machines, Owner: owner.Elect(activeHosts, l.addresses[0])}
	if l.failure != nil {
		f.problem("%v", l.failure)
	}
	l.ownerProblems(f, r)
	l.checkProblems(f)
	l.gossipProblems(f, absent)
	l.speakerProblems(f)
	r.Problems = f.problems

	before := l.status.swap(r)
	if r.Owner != before.Owner {
		l.log.Info("owner changed", "from", before.Owner, "to", r.Owner)
	}
	for _, p := range r.Problems {
		if !slices.Contains(before.Problems, p) {
			l.log.Warn("problem found", "problem", p)
		}
	}
	if len(r.Problems) == 0 && len(before.Problems) > 0 {
		l.log.Info("all problems resolved")
	}
}

// reportWaiting shows on the status page why a starting process has not joined the election yet.
// This also keeps the liveness probe passing.
func (l *loop) reportWaiting(why string) {
	l.status.swap(report.Report{Machine: l.self.Name, Addresses: l.addresses, Problems: []string{why}})
}

// ownerProblems adds a problem to f if the VIP has no owner, or if another host owns it and gossips
// that it is unready or cannot serve it. Every host's status page thus shows the owner's problems.
func (l *loop) ownerProblems(f *passState, r report.Report) {
	i := slices.IndexFunc(l.view.Others, func(m owner.Machine) bool { return m.Name == r.Owner })
	if r.Owner == "" {
		f.problem("no known machine has the address")
	}
	if i < 0 {
		return
	}
	active := l.view.Others[i]
	if !active.Ready {
		f.problem("the API server of the owner %s is not ready", active.Name)
	}
	for _, e := range l.endpoints {
		if active.Known && active.Reach[e.family] == owner.NoReach {
			f.problem("the owner %s cannot serve %s", active.Name, e.address)
		}
	}
}

func (l *loop) checkProblems(f *passState) {
	for _, e := range l.endpoints {
		at := netip.AddrPortFrom(e.address, l.flags.Port)
		switch check := l.self.Check[e.family]; {
		case check == owner.Refused:
			f.problem("%s rejects or drops connections from this machine: check the owner's API server and firewall", at)
		case check >= owner.Silent:
			f.problem("%s is unreachable from this machine", at)
		}
		for _, m := range l.view.Others {
			if l.self.Term > 0 && m.CheckedTerm == l.self.Term && m.Check[e.family] > owner.Works {
				f.problem("%s cannot connect to %s", m.Name, at)
			}
		}
	}
}

func (l *loop) gossipProblems(f *passState, absent map[string]netip.Addr) {
	if len(l.view.Others)+1 >= len(f.nodes) {
		absent = nil // all hosts have joined, under names and IPs that differ from their Nodes'
	}
	problems := l.absentNodes.problems(absent)
	f.problems = append(f.problems, problems...)
	if node, _ := l.ownNode(f); len(problems) > 0 && node != "" && node != l.self.Name {
		f.problem("this machine gossips under the name %s, which others may have too: set --node-name %s", l.self.Name, node)
	}
}

func (l *loop) speakerProblems(f *passState) {
	for _, w := range f.withheld {
		hint := ""
		if l.self.Check[owner.Family(w.Address)] >= owner.Silent {
			hint = "; if a switch responds on behalf of a dead owner, start a majority of the machines or set --take-over-silent"
		}
		if w.MAC != "" {
			f.problem("%s is left to %s, which already responds to ARP or NDP for it on %s%s", w.Address, cmp.Or(w.Node, w.MAC), w.Link, hint)
		}
	}
	for _, c := range l.speaker.Conflicts() {
		if !c.Refused {
			f.problem("%s was also claimed by %s on %s", c.Address, cmp.Or(c.Node, c.MAC), c.Link)
		}
	}
	for _, s := range f.sessions {
		if s.State != bgp.Established {
			f.problem("no session with router %s: %s", s.Peer, cmp.Or(s.Why, "connecting"))
		}
	}
	for _, address := range l.addresses {
		if why := l.whyUnrouted(address, f.sessions); why != "" {
			f.problem("%s is not advertised: %s", address, why)
		}
	}
}

// whyUnrouted returns why no BGP session carries the family of the VIP address. It returns "" if a
// session does, if the sessions are merely down, or if layer 2 serves the VIP.
func (s Settings) whyUnrouted(address netip.Addr, sessions []bgp.Session) string {
	if s.layer2 != nil {
		return ""
	}
	family := config.FamilyOf(address)
	var peers []string // the peers that should get the route
	for _, p := range s.peerings {
		if slices.ContainsFunc(p.Routes, func(r plan.Route) bool { return r.Prefix.Contains(address) }) {
			peers = append(peers, p.Peer.Name)
		}
	}
	if len(peers) == 0 {
		return fmt.Sprintf("no peer carries %s; in --bgp, add an %[1]s peer or set families: [IPv4, IPv6]", family)
	}
	var reasons []string
	for _, session := range sessions {
		if session.State != bgp.Established || !slices.Contains(peers, session.Peer) {
			continue
		}
		why, omitted := session.OmittedFamilies[family]
		if !omitted {
			return ""
		}
		reasons = append(reasons, fmt.Sprintf("the session with router %s omits %s: %s", session.Peer, family, why))
	}
	return strings.Join(reasons, "; ")
}
