package gather

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/debugpage"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/ask"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// view takes out of a page what is to be compared.
func view(h cluster.PageResult) diagnose.View {
	v := diagnose.View{Node: h.Node, Version: h.Plan.Version, Config: map[string]string{}}
	if h.Err != nil {
		v.Why = h.Err.Error()
	}
	for _, m := range ask.NewMembers(h.Plan).Members {
		if slices.Contains(m.StandIns, h.Node) {
			v.StandsInFor = append(v.StandsInFor, m.Name)
		}
		if m.NoEcho {
			v.NoEcho = append(v.NoEcho, m.Name)
		}
		if m.State != ask.Away {
			v.Members = append(v.Members, m.Name)
			v.Config[m.Name] = m.Config
		}
	}
	v.Aside, v.ObserveOnly = linksWithoutDefaultRoute(h.Plan), h.Plan.ObserveOnly
	v.ReversePath, v.MTU = settings(h.Plan)
	addFindings(&v, h.Plan)
	v.OutsideSubnets = outsideSubnets(h.Plan)
	v.NeedsRestart, v.Datapath = h.Plan.NeedsRestart, datapathOf(h.Plan)
	v.Detection, v.Silence = detection(h.Plan)
	v.VirtualMachine = h.Plan.VirtualMachine
	if s, err := h.Plan.Snapshot(); err == nil && s.Minority() {
		v.Missing = s.Missing()
	}
	v.Sessions = sessions(h.Plan)
	v.Announces, v.Advertises = announces(h.Plan), advertises(h.Plan)
	v.Conflicts = map[netip.Addr]string{}
	for _, c := range h.Plan.Layer2.Conflicts {
		if address, err := netip.ParseAddr(c.Address); err == nil {
			v.Conflicts[address] = c.Describe(h.Node)
		}
	}
	return v
}

// announces tells whether a node's announcer answers for any address, or has told
// a router of one. What it is to announce, and does not, does not count.
func announces(p debugpage.Plan) bool {
	return !p.ObserveOnly && (len(p.Answering) > 0 || advertises(p))
}

// advertises tells whether a node has told a router of any address.
func advertises(p debugpage.Plan) bool {
	return slices.ContainsFunc(p.BGP, func(b debugpage.BGPSession) bool { return len(b.Advertised) > 0 })
}

// sessions returns what is wrong with a node's sessions. One that has taken leave
// is as it should be: the node serves nothing.
func sessions(p debugpage.Plan) []diagnose.Session {
	var out []diagnose.Session
	for _, b := range p.BGP {
		s := diagnose.Session{Peer: b.Peer, Down: !slices.Contains([]string{"Established", "Leaving", "Left"}, b.State)}
		switch {
		case s.Down:
			s.Why = cmp.Or(b.Why, b.State)
		case b.State == "Established":
			var wrong []string
			for family, why := range b.Mute {
				wrong = append(wrong, string(family)+": "+why)
			}
			slices.Sort(wrong)
			if s.BFDDown = b.BFD == "down" || b.BFD == "init"; s.BFDDown {
				b.Why = cmp.Or(b.Why, "BFD is not up") // FRR gives no reason
			}
			if b.Why != "" {
				wrong = append([]string{b.Why}, wrong...)
			}
			s.Why = strings.Join(wrong, ", ")
		}
		out = append(out, s)
	}
	return out
}

// linksWithoutDefaultRoute names the links of a node that it answers ARP on and that have no default
// route. IPv6 has no reverse path filter.
func linksWithoutDefaultRoute(p debugpage.Plan) []string {
	var out []string
	for _, a := range p.Answering {
		if !a.Address.Is4() {
			continue
		}
		for _, l := range a.Links {
			if !l.Default && !slices.Contains(out, l.Name) {
				out = append(out, l.Name)
			}
		}
	}
	slices.Sort(out)
	return out
}

// settings returns what counts for each link of rp_filter, and the MTU of the
// one with the Node's address; 0 if the announcer does not say.
func settings(p debugpage.Plan) (reversePath map[string]int, mtu int) {
	reversePath = map[string]int{}
	for _, l := range p.Host {
		if l.ReversePath >= 0 {
			reversePath[l.Name] = l.ReversePath
		}
		if slices.ContainsFunc(p.World.Links, func(known plan.Link) bool { return known.NodeIP && known.Name == l.Name }) {
			mtu = l.MTU
		}
	}
	return reversePath, mtu
}

// detection returns an announcer's preset, and the time that it asks for because of its bond.
func detection(p debugpage.Plan) (config.Detection, time.Duration) {
	s, err := p.Snapshot()
	i := slices.IndexFunc(s.Members, func(m plan.Member) bool { return m.Name == s.Node })
	if err != nil || i < 0 {
		return "", 0
	}
	return s.Config.Membership.Detection, s.Members[i].Silence
}

// views asks all announcers, and gives what each says to see.
func views(ctx context.Context, c *cluster.Cluster, see func(cluster.PageResult)) (views []diagnose.View) {
	collect := func(h cluster.PageResult) {
		views = append(views, view(h))
		see(h)
	}
	if a, err := c.Announcers(ctx); err != nil {
		collect(cluster.PageResult{Node: "any node", Err: err})
	} else {
		a.All(ctx, collect)
	}
	slices.SortFunc(views, func(a, b diagnose.View) int { return cmp.Compare(a.Node, b.Node) })
	return views
}
