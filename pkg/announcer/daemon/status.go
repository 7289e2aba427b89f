package daemon

import (
	"log/slog"

	"github.com/ccm-baremetal/ccm-baremetal/internal/version"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/observe/kube"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/journal"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/status"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
)

// statusSources contains the components on which the status pages report.
type statusSources struct {
	node        string
	observeOnly bool
	stopping    <-chan struct{}
	cluster     *kube.Watcher
	gossip      *gossipRunner
	speaker     layer2Speaker
	router      routers
	events      *status.Events
	conditions  *status.Conditions
	log         *slog.Logger

	dead    *deadNodes
	journal *journal.Journal
	probes  *probes
	table   datapathTable
	subnets subnetReporter
}

// newStatus creates the status server. It also returns a callback that passes the result of each
// reconcile pass to that server, the journal, and the writers of events and conditions.
func newStatus(p statusSources) (*status.Status, func(announcer.Pass)) {
	conntrack := kube.NewConntrack()
	page := status.New(status.Options{
		Node:         p.node,
		Document:     p.cluster.ConfigText,
		ConfigError:  p.cluster.ConfigError,
		Unreachable:  p.cluster.UnreadableResources,
		LeftOut:      func() map[string]string { return leftOut(p.cluster) },
		Answering:    p.speaker.Answering,
		Unannounced:  p.conditions.Unannounced,
		Gossip:       p.gossip.stats,
		NeedsRestart: p.gossip.NeedsRestart,
		Layer2:       func() status.Layer2 { return layer2(p.speaker) },
		BGP:          func() []status.BGPSession { return sessions(p.router.Sessions()) },
		Host:         p.cluster.HostLinks,
		Conntrack:    conntrack.Usage,
		ObserveOnly:  p.observeOnly,
		Reloads:      p.router.Reloads,
		Routes:       p.subnets.withRoute(p.dead.routes()),
		DebugRoutes:  p.subnets.withDebugRoute(p.probes.routes()),
		Moved:        p.events.Note,
		Version:      version.String(),
		Outages:      p.journal.Outages,
		History:      p.journal,
		Datapath:     p.table.report,
		Traffic:      p.table.traffic,
		Log:          p.log,

		VirtualMachine: p.gossip.o.host.VirtualMachine,
		ReviewToken:    p.gossip.o.host.ReviewToken,
		Stopping:       p.stopping,
	})
	conflicts := conflictCollector{observed: conditionSink{cluster: p.cluster}.observed}
	return page, func(pass announcer.Pass) {
		p.journal.Observe(pass, conflicts.collect(pass, p.speaker.Conflicts()), withheldAddresses(p.speaker)...)
		conntrack.ObserveFault(pass.Snapshot.Self.ForwardingFault != "")
		page.Observe(status.Pass(pass))
		if !p.observeOnly { // only real announcers write events and conditions
			p.events.NoteForwarding(pass.Snapshot.Self)
			p.conditions.Observe(status.Pass(pass), p.speaker.Answering(), p.speaker.Conflicts())
		}
	}
}

func leftOut(cluster *kube.Watcher) map[string]string {
	out := map[string]string{}
	for name, cause := range cluster.UnusableLinks() {
		out[name] = string(cause)
	}
	return out
}

// layer2 collects the speaker's counters, interface states and address conflicts for the status
// pages.
func layer2(speaker layer2Speaker) status.Layer2 {
	s := speaker.Stats()
	return status.Layer2{
		Frames:    map[string]status.Frames{"arp": s.ARP, "ndp": s.NDP},
		Links:     s.Links,
		Conflicts: speaker.Conflicts(),
		Withheld:  speaker.Withheld(),
	}
}

// sessions converts BGP sessions to the format of the debug page, whose Address field contains
// either the router's IP or an interface name.
func sessions(all []bgp.Session) []status.BGPSession {
	out := []status.BGPSession{}
	for _, s := range all {
		shown := status.BGPSession{
			Peer: s.Peer, Address: routerOf(s), Port: s.Port, ASN: s.ASN, LocalASN: s.LocalASN,
			State: string(s.State), Since: s.Since, Why: s.Why, Families: s.Families, Mute: s.OmittedFamilies, Advertised: s.Advertised,
			Wanted: s.Wanted, Restarting: s.Restarting, BFD: s.BFD, Times: s.TimesEstablished, UpdatesSent: s.UpdatesSent, UpdatesReceived: s.UpdatesReceived,
		}
		if s.RouterID.IsValid() {
			shown.RouterID = s.RouterID.String()
		}
		if s.Local.IsValid() {
			shown.Local = s.Local.String()
		}
		if t := s.Timers; t != nil {
			shown.Timers = &debugapi.BGPTimers{
				HoldSeconds: t.Hold.Seconds(), KeepaliveSeconds: t.Keepalive.Seconds(), RestartSeconds: t.Restart.Seconds(), HoldRefused: t.HoldRefused,
				ReconnectRefused: t.ReconnectRefused,
			}
		}
		shown.Uncounted, shown.Unknown = s.Uncounted, s.Unknown
		shown.SecondSpeaker = s.SecondSpeaker
		shown.Stuck = s.Stuck
		out = append(out, shown)
	}
	return out
}

// routerOf returns the IP of the session's router, or the interface name for an unnumbered session.
func routerOf(s bgp.Session) string {
	if s.Interface != "" {
		return s.Interface
	}
	return s.Address.String()
}
