package frrhost

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/peerset"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/reconciler"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// neighbour is the part of FRR's JSON about one session that we read.
type neighbour struct {
	RemoteAS     uint32 `json:"remoteAs"`
	State        string `json:"bgpState"`
	LastReset    string `json:"lastResetDueTo"`
	Notified     string `json:"lastNotificationReason"` // set if a NOTIFICATION caused the reset
	Local        string `json:"hostLocal"`
	Connections  uint64 `json:"connectionsEstablished"`
	Capabilities struct {
		GracefulRestart string `json:"gracefulRestart"`
	} `json:"neighborCapabilities"`
	Messages struct {
		Sent     uint64 `json:"updatesSent"`
		Received uint64 `json:"updatesRecv"`
	} `json:"messageStats"`
	Families map[string]struct {
		Sent *int `json:"sentPrefixCounter"`
	} `json:"addressFamilyInfo"`
	BFD *struct {
		Status string `json:"status"`
	} `json:"peerBfdInfo"`
}

// agreed is FRR's status for a capability that both sides support.
const agreed = "advertisedAndReceived"

// familyNames maps address families to their keys in FRR's JSON.
var familyNames = map[config.Family]string{config.IPv4: "ipv4Unicast", config.IPv6: "ipv6Unicast"}

// publish updates the session states that Sessions returns, from FRR's state. A peer's password
// error, or else the error of the whole reconcile pass, is shown in Session.Why, together
// with the problems that do not keep a session down. applyErr is why FRR lacks the desired
// configuration, or nil.
func (s *Speaker) publish(now time.Time, passwordErrs map[string]error, passErr, applyErr error) {
	var out []bgp.Session
	for _, m := range s.peers.Entries() {
		x := s.session(m, now)
		x.Stuck = whyStuck(x, applyErr)
		switch err := passwordErrs[m.Peer.Name]; {
		case m.Phase == peerset.Waiting:
		case err != nil:
			x.Why = "the password: " + err.Error()
		case passErr != nil:
			x.Why = passErr.Error()
		}
		if m.Phase == peerset.Active && passwordErrs[m.Peer.Name] == nil {
			if err := s.passwords.outdated(m.Peer.PasswordSecret); err != nil {
				x.Why = joinReasons(err.Error(), x.Why)
			}
			x.Why = joinReasons(x.Why, s.state.Sidecar.advertisementProblem(m.Peer, s.planned))
		}
		out = append(out, x)
	}
	s.reconciler.Publish(now, out)
}

// whyStuck returns why the routes of session x cannot change, or "". A session that is down has no
// routes, so a sidecar may take any time to start.
func whyStuck(x bgp.Session, applyErr error) string {
	switch {
	case x.Unknown:
		return x.Why // reload.py or FRR does not respond
	case applyErr != nil && (x.State == bgp.Established || x.State == bgp.Leaving):
		return applyErr.Error()
	}
	return ""
}

// joinReasons joins the reasons that are not empty.
func joinReasons(reasons ...string) string {
	return strings.Join(slices.DeleteFunc(reasons, func(r string) bool { return r == "" }), "; ")
}

// session returns the status of m's session, as last reported by FRR.
func (s *Speaker) session(m peerset.Entry, now time.Time) bgp.Session {
	p := m.Peer
	x, configured := reconciler.NewSession(m)
	x.RouterID = bgp.RouterID(s.o.Node, p)
	if !configured {
		return x
	}
	n, why := s.neighbour(p, now)
	if why != "" {
		x.Why = why
		x.Unknown = s.state.outOfDate(now)
		return x
	}
	x.ASN = n.RemoteAS
	x.State = reconciler.StateOf(n.State)
	x.TimesEstablished = n.Connections
	x.UpdatesSent = n.Messages.Sent
	x.UpdatesReceived = n.Messages.Received
	if local, err := netip.ParseAddr(n.Local); err == nil {
		x.Local = local
	}
	if n.BFD != nil {
		x.BFD = strings.ToLower(n.BFD.Status)
	}
	if x.State != bgp.Established {
		x.Why = n.downReason(p)
		if m.Phase == peerset.Active {
			x.Why = joinReasons(x.Why, s.state.hint(p, n))
		}
		return x
	}
	s.established(&x, m, n)
	return x
}

// downReason returns why the session went down or does not come up, based on the last reset that
// FRR reports.
func (n neighbour) downReason(p config.Peer) string {
	switch {
	case n.Notified == "":
		return n.LastReset
	case n.Notified == badPeerAS && n.LastReset == weNotified && p.Kind == config.External:
		return "FRR treats the router as internal because it has FRR's own AS number: if it is external, set asn to that number"
	case n.Notified == prefixLimit && n.LastReset != weNotified:
		return n.LastReset + ": " + n.Notified + " (" + bgp.PrefixLimitRemedy + ")"
	default:
		return n.LastReset + ": " + n.Notified
	}
}

// rejected reports whether the last connection was opened, and then failed because of a setting.
func (n neighbour) rejected() bool {
	return strings.HasPrefix(n.Notified, openError) || n.Notified == prefixLimit
}

// FRR's texts for NOTIFICATIONs (RFC 4271, section 6.2, and RFC 4486).
const (
	weNotified  = "BGP Notification send"
	openError   = "OPEN Message Error"
	badPeerAS   = openError + "/Bad Peer AS"
	prefixLimit = "Cease/Maximum Number of Prefixes Reached"
)

// established fills in the fields of x that apply only to an established session, such as its
// families and advertised routes, from FRR's report n.
func (s *Speaker) established(x *bgp.Session, m peerset.Entry, n neighbour) {
	x.Restarting = m.Peer.GracefulRestart > 0 && n.Capabilities.GracefulRestart == agreed
	if m.Leaves() {
		x.State = bgp.Leaving
	}
	sent := 0
	for _, f := range m.Peer.Families {
		if of, ok := n.Families[familyNames[f]]; !ok || of.Sent == nil {
			if x.OmittedFamilies == nil {
				x.OmittedFamilies = map[config.Family]string{}
			}
			x.OmittedFamilies[f] = "the router does not support it"
			if f == config.IPv6 && s.noIPv6[m.Peer.Name] {
				x.OmittedFamilies[f] = bgp.NoNextHop
			}
			continue
		}
		x.Families = append(x.Families, f)
		sent += *n.Families[familyNames[f]].Sent
	}
	if !s.acknowledged() || s.result.Error != "" {
		return // FRR has not applied the current configuration
	}
	x.Advertised = slices.DeleteFunc(slices.Clone(m.Routes), func(r plan.Route) bool {
		return !slices.Contains(x.Families, config.FamilyOf(r.Prefix.Addr()))
	})
	if sent != len(x.Advertised) {
		x.Why = fmt.Sprintf("FRR has sent %d of %d prefixes so far", sent, len(x.Advertised))
	}
}

// outOfDate reports whether FRR's last report is too old or contains an error, so that the
// sessions' state is unknown. It is false if there has never been a report: FRR has then not
// received our configuration, so no session is up.
func (s frrState) outOfDate(now time.Time) bool {
	return s.At != 0 && (s.age(now) > staleThreshold || s.Error != "")
}

// neighbour returns FRR's reported state for peer p. If no current state is available, why contains
// the reason.
func (s *Speaker) neighbour(p config.Peer, now time.Time) (n neighbour, why string) {
	switch age := s.state.age(now); {
	case s.state.At == 0:
		return n, "no status from FRR: does reload.py run beside it, with this directory?"
	case age > staleThreshold:
		return n, fmt.Sprintf("no status from FRR for %s: does reload.py run beside it?", age.Round(time.Second))
	case s.state.Error != "":
		return n, "FRR does not answer: " + s.state.Error
	}
	raw, ok := s.state.BGP[cmp.Or(p.VRF, "default")][routerOf(p).name]
	if !ok {
		return n, "FRR does not have this session yet"
	}
	if err := json.Unmarshal(raw, &n); err != nil {
		return n, "read FRR's session state: " + err.Error()
	}
	return n, ""
}
