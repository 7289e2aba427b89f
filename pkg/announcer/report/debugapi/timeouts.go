package debugapi

import "slices"

// TooSlow is the Why of a port or pod, or the Skipped of a Check, if a probe timed out while the
// announcer itself lacked CPU time. The plugin repeats such probes, so changing the text is an API
// change.
const TooSlow = "the announcer was too slow to test it, and may need more CPU"

// QueryTimedOut reports whether the ARP or NDP probe got no reply with the owner's MAC.
func (l CheckedLink) QueryTimedOut() bool {
	return !slices.ContainsFunc(l.Answers, func(r Responder) bool { return r.MAC == l.OwnerMAC })
}

// TimedOut reports whether a SYN got no reply in time.
func (p CheckedPort) TimedOut() bool {
	return p.State == PortSilent || p.Opened+p.Refused < p.Sent || p.Why == TooSlow
}

// NotTried returns a copy of p without its probe results, marked as not probed for the given reason.
func (p CheckedPort) NotTried(why string) CheckedPort {
	return CheckedPort{Service: p.Service, Port: p.Port, NodePort: p.NodePort, State: PortNotTried, Why: why}
}

// TimedOut reports whether a connection got no reply in time.
func (p CheckedPod) TimedOut() bool { return p.Opened+p.Refused < p.Sent || p.Why == TooSlow }

// NotTried returns a copy of p without its probe results, and with why as the reason.
func (p CheckedPod) NotTried(why string) CheckedPod {
	return CheckedPod{Service: p.Service, Port: p.Port, Target: p.Target, Node: p.Node, Why: why}
}
