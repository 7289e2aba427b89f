package frrcluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/frrk8s"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/peerset"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/reconciler"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// secretCheck is the cached result of validating a password Secret.
type secretCheck struct {
	seen      bool      // the API server has returned the Secret, or NotFound
	err       error     // what is wrong with the Secret, or why it could not be read
	nextCheck time.Time // when to read it again
}

// How soon a Secret is read again: after an error, and after a success.
const (
	missingSecretInterval = 5 * time.Second
	knownSecretInterval   = 5 * time.Minute
)

// withUsablePasswords filters out the peerings whose password Secret frr-k8s could not use, and
// returns the errors by peer name. frr-k8s would otherwise reject all FRRConfigurations of this
// node, including other programs'. A peering whose Secret the announcer could never read is kept if
// the live FRRConfiguration, given as JSON, already refers to that Secret.
func (s *Speaker) withUsablePasswords(ctx context.Context, all []plan.Peering, cached []byte, now time.Time) ([]plan.Peering, map[string]error) {
	var out []plan.Peering
	why := map[string]error{}
	for _, p := range all {
		if name := p.Peer.PasswordSecret; name != "" {
			if c := s.checkSecret(ctx, name, now); c.err != nil && (c.seen || !refers(cached, name)) {
				why[p.Peer.Name] = fmt.Errorf("the password: %w", c.err)
				continue
			}
		}
		out = append(out, p)
	}
	return out, why
}

// linksError is a failure to read the node's addresses. It does not prevent a write.
type linksError struct{ error }

// dropIPv6 removes the IPv6 family and routes, in place, from the peerings that have no IPv6 next
// hop. It records their names in s.noIPv6.
func (s *Speaker) dropIPv6(peerings []plan.Peering, now time.Time) (err error) {
	s.noIPv6 = map[string]bool{}
	for i := range peerings {
		p := &peerings[i]
		lacks, failure := s.links.LacksIPv6(p.Peer, now)
		err = cmp.Or(err, failure)
		if lacks {
			s.noIPv6[p.Peer.Name] = true
			*p = onlyIPv4(*p)
		}
	}
	return err
}

func onlyIPv4(p plan.Peering) plan.Peering {
	p.Peer.Families = []config.Family{config.IPv4}
	p.Routes = slices.DeleteFunc(slices.Clone(p.Routes), func(r plan.Route) bool { return r.Prefix.Addr().Is6() })
	return p
}

// refers reports whether object, an FRRConfiguration as JSON, uses the named Secret for a password.
func refers(object []byte, secret string) bool {
	var o frrk8s.Object
	if json.Unmarshal(object, &o) != nil {
		return false
	}
	return slices.ContainsFunc(o.Spec.BGP.Routers, func(r frrk8s.Router) bool {
		return slices.ContainsFunc(r.Neighbors, func(n frrk8s.Neighbor) bool {
			return n.PasswordSecret != nil && n.PasswordSecret.Name == secret
		})
	})
}

// checkSecret validates the named password Secret for frr-k8s, and caches the result until its
// nextCheck. It keeps the previous result while the Secret cannot be read.
func (s *Speaker) checkSecret(ctx context.Context, name string, now time.Time) secretCheck {
	c, known := s.passwords[name]
	if known && now.Before(c.nextCheck) {
		return c
	}
	text, err := s.o.API.Get(ctx, "/api/v1/namespaces/"+url.PathEscape(s.o.Namespace)+"/secrets/"+url.PathEscape(name), nil)
	seen := err == nil || errors.Is(err, ErrAbsent)
	switch {
	case !seen && c.seen:
		seen, err = true, c.err
	case errors.Is(err, ErrAbsent):
		err = fmt.Errorf("there is no Secret %s/%s: create it in the namespace of frr-k8s", s.o.Namespace, name)
	case errors.Is(err, ErrForbidden):
		err = fmt.Errorf("the announcer may not read Secret %s/%s: list it in the Helm value bgp.frrK8s.passwordSecrets, or with kustomize name it in the Role announcer-frr-k8s", s.o.Namespace, name)
	case err != nil:
		err = fmt.Errorf("read Secret %s/%s: %w", s.o.Namespace, name, err)
	default:
		if err = frrk8s.CheckSecret(text); err != nil {
			err = fmt.Errorf("the Secret %s/%s: %w", s.o.Namespace, name, err)
		}
	}
	c = secretCheck{seen, err, now.Add(knownSecretInterval)}
	if err != nil {
		c.nextCheck = now.Add(missingSecretInterval)
	}
	s.passwords[name] = c
	return c
}

// reportedState is the state that frr-k8s reports for this node.
type reportedState struct {
	sessions  map[string]frrk8s.Session // keyed by sessionKey
	node      frrk8s.NodeState
	errorText string // why the state is unavailable, if it is
	unknown   bool   // the sessions cannot be read, or have not been yet
}

func sessionKey(vrf, peer string) string { return vrf + "|" + peer }

// readState parses the BGPSessionStates and the FRRNodeState in the watchers' caches.
func (s *Speaker) readState() reportedState {
	t := reportedState{sessions: map[string]frrk8s.Session{}}
	states := s.states.state()
	t.unknown = states.err != nil || !states.synced
	for _, text := range states.items {
		if x, err := frrk8s.ReadSession(text); err == nil {
			t.sessions[sessionKey(x.VRF, x.Peer)] = x
		}
	}
	node := s.node.state()
	switch text, ok := node.items[s.o.Node]; {
	case states.err != nil:
		t.errorText = "read the BGPSessionStates: " + states.err.Error()
	case node.err != nil:
		t.errorText = "read the FRRNodeState: " + node.err.Error()
	case !ok:
		t.errorText = "frr-k8s reports no state for this node: does it run here?"
	default:
		var err error
		if t.node, err = frrk8s.ReadNodeState(text); err != nil {
			t.errorText = err.Error()
		}
	}
	return t
}

// publish updates the session states that Sessions returns, from the state reported by frr-k8s and
// the outcome of the last reconcile pass.
func (s *Speaker) publish(now time.Time, last outcome) {
	before := map[string]bgp.Session{}
	for _, old := range s.Sessions() {
		before[old.Peer] = old
	}
	reported := s.readState()
	var out []bgp.Session
	for _, m := range s.peers.Entries() {
		x := s.session(m, reported)
		switch err := last.why[m.Peer.Name]; {
		case x.State == bgp.Left || m.Phase == peerset.Waiting:
		case err != nil:
			x.State = bgp.Idle
			x.Why = err.Error()
		case last.err != nil:
			x.Why = last.err.Error()
			x.Unknown = reported.unknown && !errors.Is(last.err, errNotInstalled)
			x.Stuck = reported.node.Error
			if !errors.As(last.err, new(linksError)) {
				x.Stuck = x.Why
			}
		default:
			x.Stuck = reported.node.Error
			x.Unknown = reported.unknown
		}
		old, known := before[x.Peer]
		if up(x.State) && !(known && up(old.State)) {
			s.timesEstablished[peerset.Key(m.Peer)]++
		}
		x.TimesEstablished = s.timesEstablished[peerset.Key(m.Peer)]
		out = append(out, x)
	}
	s.reconciler.Publish(now, out)
}

func up(s bgp.State) bool { return s == bgp.Established || s == bgp.Leaving }

// session returns the status of m's session, as last reported by frr-k8s.
func (s *Speaker) session(m peerset.Entry, reported reportedState) bgp.Session {
	p := m.Peer
	x, configured := reconciler.NewSession(m)
	x.RouterID = p.RouterID
	x.Uncounted = true
	if !configured {
		return x
	}
	status, ok := reported.sessions[sessionKey(p.VRF, frrk8s.PeerName(p))]
	switch {
	case ok:
		x.State = reconciler.StateOf(status.BGP)
		x.BFD = status.BFD
	case reported.errorText == "":
		x.Why = "frr-k8s has not reported this session yet"
	}
	x.Why = cmp.Or(reported.errorText, reported.node.Error, x.Why)
	if x.State != bgp.Established {
		return x
	}
	if s.noIPv6[p.Name] {
		m.Peering = onlyIPv4(m.Peering)
		x.OmittedFamilies = map[config.Family]string{config.IPv6: bgp.NoNextHop}
	}
	x.ASN = p.ASN
	x.Families = m.Peer.Families
	x.Restarting = p.GracefulRestart > 0
	if m.Leaves() {
		x.State = bgp.Leaving
	}
	x.Advertised = slices.DeleteFunc(slices.Clone(m.Routes), func(r plan.Route) bool {
		return !reported.node.Running[frrk8s.Network{VRF: p.VRF, Prefix: r.Prefix}] || !slices.Contains(p.Families, config.FamilyOf(r.Prefix.Addr()))
	})
	if reported.errorText == "" {
		x.NotRunning = slices.DeleteFunc(slices.Clone(x.Families), func(f config.Family) bool {
			return !hasFamily(m.Routes, f) || hasFamily(x.Advertised, f)
		})
	}
	if x.Why == "" && len(x.Advertised) < len(m.Routes) {
		x.Why = fmt.Sprintf("frr-k8s has reported %d of %d prefixes so far; it updates every 30 s", len(x.Advertised), len(m.Routes))
	}
	return x
}

func hasFamily(routes []plan.Route, family config.Family) bool {
	return slices.ContainsFunc(routes, func(r plan.Route) bool { return config.FamilyOf(r.Prefix.Addr()) == family })
}
