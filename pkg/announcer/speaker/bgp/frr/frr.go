// Package frr renders FRR's configuration file. It takes a node's sessions and routes, and returns
// the text that package frrhost writes. It is pure. Read frr.go first; policy.go has the route
// maps.
//
// The text matches FRR's own output, so it equals the running configuration.
// Sequence numbers derive from an entry's content, not its position, so adding or
// removing a Service changes two lines.
package frr

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Input contains the data from which a configuration file is rendered.
type Input struct {
	// Peerings are the sessions, in the order of the configuration.
	Peerings []Peering

	// Planned lists peers that may be missing from Peerings for now, for example until their
	// password has been read. They count for what FRR must offer on the node: see NeedsPort.
	Planned []config.Peer

	// RouterID is used in a VRF whose peers have none of their own.
	RouterID netip.Addr

	// Passwords maps Secret names to passwords. Each password has passed CheckPassword.
	Passwords map[string]string
}

// Peering is a session to configure. While it is Leaving, its routes are advertised with
// GRACEFUL_SHUTDOWN. If it is Closed, the neighbour is administratively shut down and gets no
// routes.
type Peering struct {
	plan.Peering
	Closed bool
}

// fileHeader marks a file as ours. FRR drops comments.
const fileHeader = "! written by the announcer of ccm-baremetal, which overwrites changes\n"

// Empty is the configuration of an FRR without sessions.
const Empty = fileHeader + "frr defaults traditional\nbfd\nexit\n"

// Ours reports whether text is a configuration file rendered by this package. An announcer without
// sessions never overwrites any other file.
func Ours(text string) bool { return strings.HasPrefix(text, fileHeader) }

// defaultRestart is FRR's default restart time, which FRR omits from its running configuration.
const defaultRestart = 120 * time.Second

// Render returns the configuration file. It contains the passwords, so only FRR may see it.
func Render(in Input) string {
	var b writer
	if len(in.Peerings) == 0 {
		return Empty
	}
	b.WriteString(fileHeader)
	b.needs(in)
	b.line(0, "frr defaults traditional")
	b.line(0, "bgp route-map delay-timer 1") // still batches changes, but is faster than the default of 5 s
	b.profiles(in.Peerings)
	b.line(0, "route-map %s deny 1", denyAll)
	b.line(0, "exit")
	tags := tagPrefixes(in.Peerings)
	b.tags(tags)
	for _, p := range in.Peerings {
		b.policy(p, tags)
	}
	for _, vrf := range vrfs(in.Peerings) {
		b.router(in, vrf, tags)
	}
	return b.String()
}

// writer builds a configuration file.
type writer struct{ strings.Builder }

// line writes one line, indented by depth.
func (w *writer) line(depth int, format string, args ...any) {
	w.WriteString(strings.Repeat(" ", depth))
	fmt.Fprintf(w, format, args...)
	w.WriteByte('\n')
}

// profiles writes the BFD profiles of the peers. It omits FRR's defaults, as FRR's own output does.
func (w *writer) profiles(all []Peering) {
	seen := map[string]*config.BFDProfile{}
	for _, p := range all {
		if p.Peer.BFD != nil {
			seen[p.Peer.BFD.Name] = p.Peer.BFD
		}
	}
	w.line(0, "bfd") // even without profiles: FRR never removes the empty context
	for _, name := range sortedKeys(seen) {
		w.profile(*seen[name])
	}
	w.line(0, "exit")
}

func (w *writer) profile(p config.BFDProfile) {
	w.line(1, "profile %s", p.Name)
	if p.DetectMultiplier != 3 {
		w.line(2, "detect-multiplier %d", p.DetectMultiplier)
	}
	for _, t := range []struct {
		what         string
		value, usual time.Duration
	}{
		{"transmit-interval", p.TransmitInterval, 300 * time.Millisecond},
		{"receive-interval", p.ReceiveInterval, 300 * time.Millisecond},
		{"echo transmit-interval", p.EchoInterval, 50 * time.Millisecond},
		{"echo receive-interval", p.EchoInterval, 50 * time.Millisecond},
	} {
		if t.value != t.usual {
			w.line(2, "%s %d", t.what, t.value.Milliseconds())
		}
	}
	if p.EchoMode {
		w.line(2, "echo-mode")
	}
	if p.PassiveMode {
		w.line(2, "passive-mode")
	}
	if p.MinimumTTL != 254 {
		w.line(2, "minimum-ttl %d", p.MinimumTTL)
	}
	w.line(1, "exit")
}

// vrfs returns the distinct VRFs of the peerings, sorted.
func vrfs(all []Peering) []string {
	var out []string
	for _, p := range all {
		out = append(out, p.Peer.VRF)
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// routerASN chooses the AS number of the "router bgp" block for the peerings of one VRF. Sessions
// with a different local number use local-as.
//
// It returns the first candidate under which FRR accepts all sessions. FRR resets all sessions when
// this number changes, so the first candidate is the configuration's global number, or the previous
// configuration's while its sessions are shutting down. Next come the peers' local numbers, and
// last a private number that no router has.
func routerASN(peerings []Peering) uint32 {
	candidates := []uint32{firstLeaving(peerings).ASN}
	for _, p := range peerings {
		candidates = append(candidates, p.Peer.LocalASN)
	}
	for n := range uint32(len(peerings) + 1) {
		candidates = append(candidates, lastASN-n)
	}
	for _, asn := range candidates {
		if asn != 0 && acceptsASN(asn, peerings) {
			return asn
		}
	}
	return peerings[0].Peer.LocalASN
}

// WithRouterASN returns a copy of the peerings in which ASN is the AS number that FRR uses for the
// peering's whole VRF, instead of the configuration's global number.
func WithRouterASN(all []plan.Peering) []plan.Peering {
	out := slices.Clone(all)
	for i, p := range all {
		var sameVRF []Peering
		for _, other := range all {
			if other.Peer.VRF == p.Peer.VRF {
				sameVRF = append(sameVRF, Peering{Peering: other})
			}
		}
		out[i].ASN = routerASN(sameVRF)
	}
	return out
}

// firstLeaving returns the first peering that is shutting down, or peerings[0] if none is.
func firstLeaving(peerings []Peering) Peering {
	return peerings[max(0, slices.IndexFunc(peerings, func(p Peering) bool { return p.Leaving != "" }))]
}

// lastASN is the last AS number for private use (RFC 6996).
const lastASN = 4294967294

// acceptsASN reports whether FRR accepts all peerings in a "router bgp" block with the number asn.
// FRR refuses local-as for an internal peer, and for a peer whose AS number is asn.
func acceptsASN(asn uint32, peerings []Peering) bool {
	return !slices.ContainsFunc(peerings, func(p Peering) bool {
		return p.Peer.LocalASN != asn && (p.Peer.Internal() || p.Peer.ASN == asn)
	})
}

// router writes the "router bgp" block of a VRF, with its neighbours and address families.
func (w *writer) router(in Input, vrf string, tags map[vrfPrefix]uint32) {
	var peerings []Peering
	for _, p := range in.Peerings {
		if p.Peer.VRF == vrf {
			peerings = append(peerings, p)
		}
	}
	suffix := ""
	if vrf != "" {
		suffix = " vrf " + vrf
	}
	asn := routerASN(peerings)
	w.line(0, "router bgp %d%s", asn, suffix)
	id := in.RouterID
	if given := firstLeaving(peerings).Peer.RouterID; given.IsValid() {
		id = given
	}
	w.line(1, "bgp router-id %s", id)
	w.line(1, "no bgp default ipv4-unicast")
	w.restart(peerings)
	w.line(1, "no bgp network import-check") // our routes are not in the kernel's routing table
	for _, p := range peerings {
		w.neighbour(p, asn, in.Passwords)
	}
	for _, f := range []config.Family{config.IPv4, config.IPv6} {
		w.family(f, peerings, tags)
	}
	w.line(0, "exit")
}

// restart writes a VRF's graceful restart settings, taken from the first peer that enables graceful
// restart.
func (w *writer) restart(peerings []Peering) {
	for _, p := range peerings {
		if t := p.Peer.GracefulRestart; t > 0 {
			if t != defaultRestart {
				w.line(1, "bgp graceful-restart restart-time %d", int(t.Seconds()))
			}
			w.line(1, "no bgp graceful-restart notification")   // or a dead node's routes would be retained too (RFC 8538)
			w.line(1, "bgp graceful-restart preserve-fw-state") // kube-proxy keeps forwarding during a restart
			return
		}
	}
}

// family writes the address-family block for f: the advertised prefixes, and the neighbours that
// use f with their route maps. It writes nothing if no neighbour uses f.
func (w *writer) family(f config.Family, peerings []Peering, tags map[vrfPrefix]uint32) {
	var prefixes []netip.Prefix
	var speakers []Peering
	for _, p := range peerings {
		if slices.Contains(p.Peer.Families, f) {
			speakers = append(speakers, p)
		}
		for _, r := range routes(p) {
			if config.FamilyOf(r.Prefix.Addr()) == f {
				prefixes = append(prefixes, r.Prefix)
			}
		}
	}
	if len(speakers) == 0 {
		return
	}
	slices.SortFunc(prefixes, plan.ComparePrefixes)
	w.line(1, "address-family %s unicast", keyword(f))
	for _, p := range slices.Compact(prefixes) {
		w.line(2, "network %s route-map %s", p, tagMap(tags[vrfPrefix{peerings[0].Peer.VRF, p}]))
	}
	for _, p := range speakers {
		w.line(2, "neighbor %s activate", neighbour(p.Peer))
		w.line(2, "neighbor %s route-map %s in", neighbour(p.Peer), denyAll)
		w.line(2, "neighbor %s route-map %s out", neighbour(p.Peer), outMap(p.Peer))
	}
	w.line(1, "exit-address-family")
}

// keyword returns FRR's keyword for an address family.
func keyword(f config.Family) string {
	if f == config.IPv4 {
		return "ipv4"
	}
	return "ipv6"
}
