package healthcheck

// PortResult is the result of an attempt to connect to a TCP port.
type PortResult uint8

// The outcomes.
const (
	Silent   PortResult = iota // there was no reply in time, or there was nothing to ask
	Open                       // the connection was accepted
	Closed                     // the connection was refused
	Unsent                     // the attempt was given up before its turn came, so it proves nothing
	Rejected                   // a SYN through another node was refused by that host itself, and not by a pod behind it
)

// silenceThreshold is how many attempts in a row must go unanswered before a port that was open
// no longer counts as open.
const silenceThreshold = 3

// PortHistory is what repeated attempts have shown of one port. In the zero value it is not open.
type PortHistory struct {
	lastReply PortResult // the last one, Open or Closed; Silent before the first
	silences  int        // attempts in a row without a reply
}

// Record takes in the outcome of an attempt.
func (h *PortHistory) Record(p PortResult) {
	switch p {
	case Open, Closed, Rejected:
		*h = PortHistory{lastReply: p}
	case Silent:
		h.silences++
	case Unsent:
	}
}

// IsOpen tells whether the port accepts connections. A refusal counts at once, and a lost SYN does not.
func (h PortHistory) IsOpen() bool { return h.lastReply == Open && h.silences < silenceThreshold }
