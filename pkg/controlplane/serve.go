package controlplane

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/filter"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/local"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/owner"
)

// splitBrainPeriod is how long after taking the VIP a host without a majority may yield it to
// another host that took it at the same time.
const splitBrainPeriod = 3 * time.Second

// serve applies the election result: it adds the VIPs to this host or removes them, and then
// updates the BGP routes and layer 2 announcements. In that order, no traffic arrives before a VIP
// is configured. If configuring fails or this host loses a split-brain tie, serve withdraws
// everything and returns the error.
func (l *loop) serve(ctx context.Context, f *passState, elected bool) error {
	routed := len(l.peerings) > 0 && l.failure == nil && (elected || l.view.Advertises(l.self))
	lingers := len(l.peerings) > 0 && l.handover.Lingers()
	err := l.resolveSplitBrain(f)
	for _, e := range l.endpoints {
		arpLinks, probing := l.chooseAction(f, e, elected)
		advertised := routed && l.self.Reach[e.family] > owner.NoReach
		stillRouted := lingers && e.state == configured // slow routers may use the withdrawn route
		switch {
		case arpLinks != nil || advertised || stillRouted:
			err = errors.Join(err, l.configure(f, e, arpLinks))
		case e.state == inherited && (probing || l.starting(f)):
			// Keep a VIP left by a crashed process, so that a single host does not lose its
			// connections.
		default:
			l.release(e, true)
		}
	}
	if err != nil {
		l.route(false)
		return errors.Join(err, l.speaker.Set(ctx, nil))
	}
	l.route(routed)
	return l.speaker.Set(ctx, f.want)
}

// chooseAction decides whether to announce e's VIP on layer 2, probe for it first or yield it, and
// stores the action in f.want. links names the interfaces on which this host announces the VIP or
// is about to. probing is true if an ARP or NDP probe is required and no other host has replied.
// While links is nil, layer 2 must not configure the VIP, because an unrelated host may be using
// it.
func (l *loop) chooseAction(f *passState, e *endpoint, elected bool) (links []string, probing bool) {
	i := slices.IndexFunc(f.want, func(w plan.Announcement) bool { return w.Address == e.address })
	if i < 0 {
		return nil, false
	}
	w, mac := &f.want[i], f.conflictingMAC(e.address)
	links = f.answersOn(e.address)
	answer := owner.Answer{Member: w.Peers[mac] != "", Check: l.self.Check[e.family], Forced: l.flags.TakeOverSilent}
	var action plan.Action
	switch {
	case !elected:
		action = plan.Yield
	case !l.view.MustProbe(links != nil):
		action = plan.Answer
	case mac != "" && l.view.Overrules(answer):
		l.log.Warn("taking the address from a host that responds to ARP or NDP but not to TCP or ping", "address", e.address, "mac", mac)
		action = plan.Answer
	default:
		action = plan.ProbeThenAnswer
	}
	w.Action = action
	if action == plan.Answer || elected && links != nil {
		links = nil
		for _, link := range w.Links {
			links = append(links, link.Name)
		}
	}
	return links, action == plan.ProbeThenAnswer && mac == ""
}

// resolveSplitBrain breaks the tie between hosts that cannot gossip with each other and took the
// VIP at the same time. It returns an error on the host with the higher MAC, which makes that host
// release the VIP and probe again later.
func (l *loop) resolveSplitBrain(f *passState) error {
	if l.self.Term == 0 || !l.view.Minority() || f.now.Sub(l.tookAt) > splitBrainPeriod {
		return nil
	}
	for _, c := range l.speaker.Conflicts() {
		yields := func(link plan.Link) bool { return link.Name == c.Link && link.MAC > c.MAC }
		newRival := c.Node == "" && !c.Refused && c.Since.After(l.tookAt.Add(-passInterval))
		if newRival && slices.ContainsFunc(f.links, yields) {
			return fmt.Errorf("%s took %s at the same time, so this machine yields", c.MAC, c.Address)
		}
	}
	return nil
}

// configure adds e's VIP to this host or renews it, and lets the kernel reply to ARP for it only on
// arpLinks. It returns an error only if the VIP cannot be served, and records lesser problems in f.
func (l *loop) configure(f *passState, e *endpoint, arpLinks []string) error {
	h := configureOptions{
		lease:     local.Lease{Lifetime: l.lifetime(), Unnumbered: f.unnumbered(e.address)},
		listeners: f.listeners, arpLinks: arpLinks, paused: l.handover.Paused(),
	}
	if l.handover.Phase == owner.Pausing || l.handover.Lingers() {
		h.lease.Source = l.currentSource(e.address)
	}
	err := e.configure(f.now, h)
	if cause := e.filter.NoRewrite(); cause != nil && e.flags.Port != e.server.Port() {
		f.problem("%v, so the host's firewall rules apply to port %d of %s, not to the API server's port %d", cause, e.flags.Port, e.address, e.server.Port())
	}
	if errors.Is(err, filter.ErrARP) {
		f.problem("%v", err)
		return nil
	}
	return err
}

// release removes e's VIP from this host and, if reset is true, resets its TCP connections. An
// error is only logged, because the kernel removes the VIP anyway when its lifetime expires.
func (l *loop) release(e *endpoint, reset bool) {
	first := e.state != released
	if err := e.release(reset); err != nil && first {
		l.log.Warn("cannot release the address cleanly", "address", e.address, "err", err)
	}
}

// lifetime returns how long the kernel should keep the VIP if this process crashes or stalls: the
// failure detection time, or a minute if no other host is known.
func (l *loop) lifetime() time.Duration {
	if len(l.gossip.known) == 0 {
		return time.Minute
	}
	return l.detectionTime()
}

// detectionTime returns roughly how long the other hosts or the BGP routers take to detect that a
// host's process has died.
func (l *loop) detectionTime() time.Duration {
	switch detection := config.Detection(l.flags.Detection); {
	case detection == config.WAN:
		return time.Minute
	case l.layer2 != nil && (detection == config.Rapid || detection == config.Fast):
		return 2 * time.Second
	case l.layer2 != nil && detection == config.VM:
		return 4 * time.Second
	}
	return 8 * time.Second
}

// route advertises the VIPs that are configured on this host by BGP, or withdraws all routes if
// advertise is false. The sessions stay up either way.
func (l *loop) route(advertise bool) {
	peerings := slices.Clone(l.peerings)
	for i := range peerings {
		peerings[i].Routes = slices.DeleteFunc(slices.Clone(peerings[i].Routes), func(r plan.Route) bool {
			return !advertise || !slices.ContainsFunc(l.endpoints, func(e *endpoint) bool { return e.state == configured && r.Prefix.Contains(e.address) })
		})
	}
	l.router.Set(peerings)
}
