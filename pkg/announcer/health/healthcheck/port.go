package healthcheck

// PortResult is the result of an attempt to connect to a TCP port.
type PortResult uint8

// The values of PortResult.
const (
	Silent   PortResult = iota // the attempt timed out, or had no valid target
	Open                       // the connection was accepted
	Closed                     // the connection was refused
	Unsent                     // the attempt was cancelled before it started, and proves nothing
	Rejected                   // a SYN through another node was refused by that host itself, and not by a pod behind it

	// OnlyClusterIP means that a SYN through another node reached a pod at the Service's cluster IP,
	// but was not accepted at its node port.
	OnlyClusterIP
)

// reachedPod reports whether a SYN through another node has reached a pod. That includes a pod that
// refuses it, as in a rollout.
func (p PortResult) reachedPod() bool { return p == Open || p == Closed || p == OnlyClusterIP }

// silenceThreshold is how many attempts in a row must go unanswered before a port that was open
// no longer counts as open.
const silenceThreshold = 3

// PortHistory summarizes repeated attempts to connect to one port. The zero value is a port that is
// not open.
type PortHistory struct {
	lastReply PortResult // Open, Closed or Rejected; Silent before the first reply
	silences  int        // attempts in a row without a reply
}

// Record adds the result of a connection attempt. It ignores Unsent.
func (h *PortHistory) Record(p PortResult) {
	switch p {
	case Open, Closed, Rejected:
		*h = PortHistory{lastReply: p}
	case Silent:
		h.silences++
	case Unsent, OnlyClusterIP:
	}
}

// IsOpen reports whether the port accepts connections. An open port stops counting as open after
// one refusal, or after silenceThreshold consecutive timeouts.
func (h PortHistory) IsOpen() bool { return h.lastReply == Open && h.silences < silenceThreshold }
