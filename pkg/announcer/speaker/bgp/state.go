package bgp

import (
	"net/netip"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// State is the state of a session. Changing a value is an API change.
type State string

// The states.
const (
	Idle        State = "Idle"        // waiting for the next attempt; see Why
	Connecting  State = "Connecting"  // opening the TCP connection
	Opening     State = "Opening"     // waiting for the router's OPEN and KEEPALIVE
	Established State = "Established" // routes are advertised
	Leaving     State = "Leaving"     // in a graceful shutdown
	Left        State = "Left"        // closed because this node advertises nothing; see Why
)

// Session is the status of one BGP session, as shown to users and in metrics.
type Session struct {
	Peer      string
	Address   netip.Addr // invalid for an unnumbered session
	Interface string     // set for an unnumbered session
	Port      int
	ASN       uint32 // from the router's OPEN; 0 until then
	LocalASN  uint32
	Internal  bool
	RouterID  netip.Addr // this node's router ID

	State State
	Since time.Time
	Why   string // why the last session ended, or this one is not up; may be empty
	Local netip.Addr

	// LastLoss is the latest unplanned end of an established session, and zero if there was none.
	// Only the embedded backend reports it.
	LastLoss Loss

	// SecondSpeaker means that another program on this node has recently had a BGP connection with
	// the router, from the same address. Only the embedded backend reports it.
	SecondSpeaker bool

	// Stuck is why the session's routes cannot change: FRR does not receive or apply the desired
	// configuration. It is empty until that has lasted for a while. Only the FRR backends report it.
	Stuck string

	// NotRunning lists the families that have wanted routes, none of which is in FRR's running
	// configuration. It is empty if that configuration is unknown. Only frr-k8s reports it.
	NotRunning []config.Family

	// Unknown means that the backend cannot be queried, so the session may be up regardless of
	// State.
	Unknown bool

	// Families lists the address families that the session carries. OmittedFamilies maps each
	// configured family that is not sent to the reason.
	Families        []config.Family
	OmittedFamilies map[config.Family]string

	// Advertised lists the routes sent to the router, sorted by prefix. Wanted is the number of
	// routes that should be advertised.
	Advertised []plan.Route
	Wanted     int

	// Restarting means that graceful restart was negotiated, so the router retains the routes while
	// the announcer restarts.
	Restarting bool

	// Timers is nil while the session is down, and if the backend does not report them.
	Timers *Timers

	// BFD is "up", "down" or another state of the backend's BFD. It is empty without BFD.
	BFD string

	// TimesEstablished is how often the session has come up. UpdatesSent and UpdatesReceived count
	// UPDATE messages; received UPDATEs are dropped. Uncounted means that the backend does not
	// count UPDATEs.
	TimesEstablished, UpdatesSent, UpdatesReceived uint64
	Uncounted                                      bool
}

// Loss is the unplanned end of an established session.
type Loss struct {
	Time    time.Time
	Reason  string
	session uint64 // the value of TimesEstablished at that time
}

// endReason returns why the last session was lost, or "" if a session has been established since.
func (s Session) endReason() string {
	if s.LastLoss.session != s.TimesEstablished {
		return ""
	}
	return s.LastLoss.Reason
}

// Timers contains the negotiated timers of a session.
type Timers struct {
	Hold        time.Duration // if 0, the router never times the session out
	Keepalive   time.Duration // interval between our KEEPALIVEs
	Restart     time.Duration // 0 without graceful restart
	HoldRefused bool          // the router has refused the shorter hold time that was offered first

	// ReconnectRefused means that Restart is the long restart time, because the router has refused
	// to reconnect during an earlier restart.
	ReconnectRefused bool
}

// WaitsForOthers is the Session.Why of a session that FRR cannot start until an incompatible
// session has shut down.
const WaitsForOthers = "waiting for sessions with another local AS number or router ID to close"

// NoNextHop is the reason for omitting a family in which the session's interface has no address.
const NoNextHop = "the session's interface has no address of this family, so there is no next hop"
