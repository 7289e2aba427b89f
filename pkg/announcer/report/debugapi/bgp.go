package debugapi

import (
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// BGPSession is the state of a BGP session. Its field names are JSON keys of /debug/plan, so
// changing one is an API change.
type BGPSession struct {
	Peer     string
	Address  string // the router's IP, or the interface of an unnumbered session
	Port     int
	ASN      uint32 // the router's ASN; 0 until the router has sent it
	LocalASN uint32
	RouterID string // the local router ID
	Local    string // the local end of the connection; empty if it has never connected

	State string    // Idle, Connecting, Opening, Established, Leaving or Left
	Since time.Time // when the session entered State
	Why   string    // why the session is down or was closed, if it is

	// SecondSpeaker is true if another program on the node also peers with the router. Why then has
	// the remedy, even while the session is established.
	SecondSpeaker bool `json:",omitempty"`

	// Stuck is why FRR has not received or applied the desired routes for a while, so that they
	// cannot change. The session may still be established.
	Stuck string `json:",omitempty"`

	// Unknown is true if the BGP daemon that runs the session cannot be queried, so State may be
	// wrong.
	Unknown bool `json:",omitempty"`

	Families   []config.Family          // the advertised families
	Mute       map[config.Family]string // configured families that are not advertised, with the reason
	Advertised []plan.Route             // the routes sent to the router, sorted by prefix
	Wanted     int                      // number of routes that should be advertised
	BFD        string                   // BFD state, such as up or down; empty without BFD
	Restarting bool                     // the router keeps the routes while the announcer restarts

	// Sent is the length of Advertised, which a Summary leaves out. It is nil elsewhere.
	Sent *int `json:",omitempty"`

	// Timers is nil while the session is down. FRR reports none.
	Timers *BGPTimers `json:",omitempty"`

	Times           uint64 // how often the session was established
	UpdatesSent     uint64
	UpdatesReceived uint64 // received updates are all ignored
	Uncounted       bool   `json:",omitempty"` // the backend does not count updates
}

// BGPTimers contains the timers that a node has negotiated with its router.
type BGPTimers struct {
	HoldSeconds      float64 `json:"holdSeconds"` // 0: the router never times out an unresponsive node
	KeepaliveSeconds float64 `json:"keepaliveSeconds"`
	RestartSeconds   float64 `json:"restartSeconds"` // 0: no graceful restart
	HoldRefused      bool    `json:"holdRefused"`    // the router has refused the default hold time

	// ReconnectRefused means that the router once refused connections until it dropped the routes,
	// so the session has the long restart time.
	ReconnectRefused bool `json:"reconnectRefused,omitempty"`
}
