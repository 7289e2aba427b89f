package frrk8s

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Input contains the data from which an FRRConfiguration is rendered.
type Input struct {
	Node      Node
	Namespace string // the namespace that frr-k8s runs in and watches

	// Peerings are the sessions. The routes of a peering that is Leaving are marked with
	// GRACEFUL_SHUTDOWN.
	Peerings []plan.Peering
}

// Node identifies the Node that an FRRConfiguration is for.
type Node struct {
	Name, UID string
	Hostname  string // its label kubernetes.io/hostname
}

// Name returns the name of the FRRConfiguration of a node. Changing it is an
// API change: the old object would stay.
func Name(node string) string { return "ccm-baremetal-" + node }

// Render returns the FRRConfiguration of a node. The result does not depend on the order of the
// peerings. frr-k8s allows one AS number and one router ID per VRF, so a session that is shutting
// down is omitted if it differs from a remaining session in either.
func Render(in Input) Object {
	o := Object{
		APIVersion: Group + "/" + Version, Kind: kind,
		Metadata: Metadata{
			Name: Name(in.Node.Name), Namespace: in.Namespace,
			Labels:          map[string]string{ManagedBy: Manager, partOf: "ccm-baremetal"},
			OwnerReferences: []Owner{{APIVersion: "v1", Kind: "Node", Name: in.Node.Name, UID: in.Node.UID}},
		},
		Spec: Spec{NodeSelector: Selector{MatchLabels: map[string]string{hostname: in.Node.Hostname}}},
	}
	all := slices.Clone(in.Peerings)
	slices.SortStableFunc(all, func(a, b plan.Peering) int {
		return cmp.Or(stayingFirst(a, b), strings.Compare(a.Peer.VRF, b.Peer.VRF), strings.Compare(a.Peer.Router(), b.Peer.Router()))
	})
	profiles := map[string]BFDProfile{}
	for _, p := range all {
		r := o.router(p.Peer)
		if r == nil {
			continue
		}
		n := neighbor(p, in.Namespace)
		if p.Peer.BFD != nil {
			b := profile(*p.Peer.BFD)
			n.BFDProfile = b.Name
			profiles[b.Name] = b
		}
		r.Neighbors = append(r.Neighbors, n)
		r.Prefixes = append(r.Prefixes, n.ToAdvertise.Allowed.Prefixes...)
	}
	o.Spec.BGP.arrange(profiles)
	return o
}

// stayingFirst is a comparison function that sorts peerings that are shutting down after all
// others.
func stayingFirst(a, b plan.Peering) int {
	switch {
	case a.Leaving == "" && b.Leaving != "":
		return -1
	case a.Leaving != "" && b.Leaving == "":
		return 1
	}
	return 0
}

// router returns the Router for p's VRF, and adds it to o if necessary. It returns nil if the
// existing Router has a different AS number or router ID, or already has this neighbour.
func (o *Object) router(p config.Peer) *Router {
	b := &o.Spec.BGP
	i := slices.IndexFunc(b.Routers, func(r Router) bool { return r.VRF == p.VRF })
	if i < 0 {
		b.Routers = append(b.Routers, Router{ASN: p.LocalASN, ID: text(p.RouterID), VRF: p.VRF})
		return &b.Routers[len(b.Routers)-1]
	}
	r := &b.Routers[i]
	twice := slices.ContainsFunc(r.Neighbors, func(n Neighbor) bool { return cmp.Or(n.Interface, n.Address) == p.Router() })
	if r.ASN != p.LocalASN || r.ID != text(p.RouterID) || twice {
		return nil
	}
	return r
}

// arrange adds the BFD profiles to b, and sorts routers, neighbours and prefixes into a canonical
// order. It removes duplicate prefixes.
func (b *BGP) arrange(profiles map[string]BFDProfile) {
	slices.SortFunc(b.Routers, func(x, y Router) int { return strings.Compare(x.VRF, y.VRF) })
	for i := range b.Routers {
		r := &b.Routers[i]
		slices.SortFunc(r.Neighbors, func(x, y Neighbor) int {
			return cmp.Or(strings.Compare(x.Address, y.Address), strings.Compare(x.Interface, y.Interface))
		})
		slices.Sort(r.Prefixes)
		r.Prefixes = slices.Compact(r.Prefixes)
	}
	for _, name := range slices.Sorted(maps.Keys(profiles)) {
		b.BFDProfiles = append(b.BFDProfiles, profiles[name])
	}
}

// text returns a as a string, or "" if a is invalid.
func text(a netip.Addr) string {
	if !a.IsValid() {
		return ""
	}
	return a.String()
}

// neighbor converts a peering, including its routes, to frr-k8s's format. namespace is the
// namespace of the password Secret.
func neighbor(p plan.Peering, namespace string) Neighbor {
	c := p.Peer
	n := Neighbor{
		ASN: c.ASN, DynamicASN: string(c.Kind), SourceAddress: text(c.SourceAddress),
		Address: text(c.Address), Interface: c.Interface, Port: c.Port,
		HoldTime: c.HoldTime.String(), KeepaliveTime: c.KeepaliveTime.String(), ConnectTime: c.ConnectTime.String(),
		EBGPMultiHop: c.Multihop > 1 && !c.Internal(), GracefulRestart: c.GracefulRestart > 0,
		ToAdvertise: advertise(p), ToReceive: Receive{Allowed: Allowed{Mode: filtered}},
		DualStack: c.Interface == "" && !slices.Equal(c.Families, []config.Family{config.FamilyOf(c.Address)}),
	}
	if c.PasswordSecret != "" {
		n.PasswordSecret = &Secret{Name: c.PasswordSecret, Namespace: namespace}
	}
	return n
}

// defaultLocalPref is the local preference that FRR sends if none is set.
const defaultLocalPref = 100

// advertise converts the routes of p to frr-k8s's format. If p is shutting down, they are marked
// with GRACEFUL_SHUTDOWN (RFC 8326).
func advertise(p plan.Peering) Advertise {
	out := Advertise{Allowed: Allowed{Mode: filtered}}
	preferences := map[uint32][]string{}
	communities := map[config.Community][]string{}
	for _, r := range p.Routes {
		if p.Leaving != "" {
			r = r.Avoided()
		}
		prefix, preference := r.Prefix.String(), r.LocalPref
		out.Allowed.Prefixes = append(out.Allowed.Prefixes, prefix)
		if p.Peer.Internal() && preference != defaultLocalPref {
			preferences[preference] = append(preferences[preference], prefix)
		}
		for _, c := range r.Communities {
			communities[c] = append(communities[c], prefix)
		}
	}
	for _, preference := range slices.Sorted(maps.Keys(preferences)) {
		out.WithLocalPref = append(out.WithLocalPref, LocalPrefPrefixes{preference, preferences[preference]})
	}
	for _, c := range slices.SortedFunc(maps.Keys(communities), config.Community.Compare) {
		out.WithCommunity = append(out.WithCommunity, CommunityPrefixes{community(c), communities[c]})
	}
	return out
}

// community formats c in frr-k8s's syntax.
func community(c config.Community) string {
	if c.Large {
		return "large:" + c.String()
	}
	return c.String()
}

// profile converts a BFD profile to frr-k8s's format. The name is derived from the values, because
// frr-k8s rejects different profiles with the same name, even across FRRConfigurations.
func profile(p config.BFDProfile) BFDProfile {
	out := BFDProfile{
		ReceiveInterval: p.ReceiveInterval.Milliseconds(), TransmitInterval: p.TransmitInterval.Milliseconds(),
		DetectMultiplier: p.DetectMultiplier, EchoInterval: p.EchoInterval.Milliseconds(),
		EchoMode: p.EchoMode, PassiveMode: p.PassiveMode, MinimumTTL: p.MinimumTTL,
	}
	out.Name = fmt.Sprintf("ccm-%d-%d-%d-%d-%d", out.ReceiveInterval, out.TransmitInterval, out.DetectMultiplier, out.EchoInterval, out.MinimumTTL)
	if out.EchoMode {
		out.Name += "-echo"
	}
	if out.PassiveMode {
		out.Name += "-passive"
	}
	return out
}
