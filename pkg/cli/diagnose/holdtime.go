package diagnose

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// longHoldSeconds is the longest hold time that gets no warning without BFD.
const longHoldSeconds = 30

// holdTimes warns about BGP peers that would keep a dead node's routes for a long time, because
// they have a long hold time and no working BFD.
func holdTimes(obs observed.State) finding.Finding {
	const name = "hold-time"
	if obs.Accepted.Why != "" {
		return finding.Inconclusive(name, obs.Accepted.Why, "")
	}
	if len(obs.EffectiveConfig.BGP.Peers) == 0 {
		return finding.Pass(name, "there are no BGP peers")
	}
	var slow, remedies, withoutRestart []string
	for _, p := range obs.EffectiveConfig.BGP.Peers {
		timers := agreedTimers(obs, p)
		if p.RestartTime() > 0 && slices.ContainsFunc(timers, func(t debugapi.BGPTimers) bool { return t.RestartSeconds == 0 }) {
			withoutRestart = append(withoutRestart, p.Name)
		}
		i := slices.IndexFunc(timers, func(t debugapi.BGPTimers) bool { return t.HoldSeconds == 0 || t.HoldSeconds > longHoldSeconds })
		hasBFD := p.BFD != nil && !lacksBFD(obs, p.Name)
		if i < 0 || hasBFD {
			continue
		}
		seen, remedy := describeLongHold(p, timers[i])
		slow = append(slow, fmt.Sprintf("%s (%s)", p.Name, seen))
		if !slices.Contains(remedies, remedy) {
			remedies = append(remedies, remedy)
		}
	}
	if len(slow) == 0 && len(obs.Summaries) == 0 {
		return finding.Inconclusive(name, finding.NoAnnouncer, "")
	}
	c := finding.Pass(name, fmt.Sprintf("every peer has BFD or a hold time of at most %ds", longHoldSeconds))
	if len(slow) > 0 {
		c = finding.Warning(
			name, "without BFD, routers keep sending to a dead node for up to the hold time: "+strings.Join(slow, ", "),
			strings.Join(remedies, "; ")+"; or use BFD; see docs/bgp.md#timers",
		)
	}
	if len(withoutRestart) > 0 {
		c.Seen += "\nno graceful restart is agreed with " + output.ShortList(withoutRestart) + ", so a restart of an announcer withdraws its routes"
	}
	return c
}

// keepHoldTime returns the line to add to the advice for a slower membership.detection, which also
// raises the default hold time. It is empty if no peer has the short default.
func keepHoldTime(obs observed.State) string {
	refused := func(t debugapi.BGPTimers) bool { return t.HoldRefused }
	var peers []string
	for _, p := range obs.EffectiveConfig.BGP.Peers {
		// A router that has refused the default would refuse the session with an explicit holdTime.
		if p.Implied.HoldTime > 0 && !slices.ContainsFunc(agreedTimers(obs, p), refused) {
			peers = append(peers, p.Name)
		}
	}
	if len(peers) == 0 {
		return ""
	}
	return "\nboth values raise the default BGP hold time to 90s, for which routers keep sending to a dead node, " +
		"so in the same edit set holdTime: 9s on " + finding.List(peers) + "; a router must accept 9s, or its sessions stay down"
}

// agreedTimers returns the negotiated timers of each established BGP session with peer p. If there
// is none, it returns the timers that the announcers offer.
func agreedTimers(obs observed.State, p config.Peer) []debugapi.BGPTimers {
	var all []debugapi.BGPTimers
	for _, s := range obs.Summaries {
		for _, b := range s.BGP {
			switch {
			case b.Peer != p.Name || b.State != "Established":
			case b.Timers != nil:
				all = append(all, *b.Timers)
			default: // FRR reports no timers, so use the configured ones
				all = append(all, debugapi.BGPTimers{HoldSeconds: p.HoldTime.Seconds(), RestartSeconds: p.RestartTime().Seconds()})
			}
		}
	}
	if len(all) == 0 {
		return []debugapi.BGPTimers{{HoldSeconds: p.OfferedHoldTime().Seconds(), RestartSeconds: p.RestartTime().Seconds()}}
	}
	return all
}

// describeLongHold returns a session's long BGP hold time with its reason (seen), and how to
// shorten it (remedy).
func describeLongHold(p config.Peer, t debugapi.BGPTimers) (seen, remedy string) {
	seen = fmt.Sprintf("%.0fs", t.HoldSeconds)
	switch {
	case t.HoldSeconds == 0:
		return "no limit, because the router's hold time is 0", "set a hold time on the router, then clear each node's session there, one at a time"
	case t.HoldRefused:
		return seen + ", the router refused the default", "set holdTime to the router's minimum, because a lower value keeps the sessions down"
	case p.BFD != nil:
		seen += ", its BFD is down"
	}
	return seen, "set holdTime: 9s on these peers, but first lower the router's minimum hold time if that is longer"
}
