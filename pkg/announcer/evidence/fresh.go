package evidence

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

const (
	// FreshFor is how long a new address waits if no connection can test the data path.
	// kube-proxy writes its rules once a second.
	FreshFor = 1500 * time.Millisecond

	// TestedFor is how long it waits at most for such a connection to work. kube-proxy takes
	// seconds on a busy node, but a NetworkPolicy may block the connection for good.
	TestedFor = 5 * time.Second
)

// Fresh has the addresses that were given so lately that the data path may not know them.
//
// A SYN that comes before kube-proxy's rule leaves an untranslated conntrack entry, and its
// retransmissions follow that entry. A client whose ARP request waits loses nothing.
//
// A node that only advertises the address to routers waits for all of FreshFor. Its SYN
// would prove nothing: a router may take it to a node that is further on.
//
// Only an address that appears in a Service's status is fresh: not one that changes its
// owner or gets endpoints, and none at the start of the process. The zero value is ready.
type Fresh struct {
	known   []plan.Verdict // nil before the first decision
	waiting map[netip.Addr]fresh
}

type fresh struct {
	since  time.Time
	ours   bool   // this node is to answer for it
	routed bool   // some node is to advertise it
	port   uint16 // zero: no SYN can tell
	tried  time.Time
}

// tested tells whether this node connects to the address to end the wait.
func (w fresh) tested() bool { return w.ours && w.port != 0 }

func (w fresh) until() time.Time {
	if w.tested() {
		return w.since.Add(TestedFor)
	}
	return w.since.Add(FreshFor)
}

// Note takes in a decision, and returns the addresses that this node is not to announce yet.
func (f *Fresh) Note(now time.Time, s plan.Snapshot, verdicts []plan.Verdict) map[netip.Addr]bool {
	if f.known == nil {
		f.waiting = map[netip.Addr]fresh{}
	} else {
		f.addNew(now, verdicts)
	}
	if f.known = verdicts; verdicts == nil {
		f.known = []plan.Verdict{}
	}
	if f.Expire(now); len(f.waiting) == 0 {
		return nil
	}
	ports, out := Ports(s, verdicts), map[netip.Addr]bool{}
	for address, w := range f.waiting {
		i, found := plan.FindVerdict(verdicts, address)
		if w.ours = found && verdicts[i].Answerer() == s.Node; w.ours {
			w.port = ports[i]
		}
		w.routed = found && len(verdicts[i].Routed) > 0
		f.waiting[address], out[address] = w, true
	}
	return out
}

// addNew walks both lists, which are sorted by address.
func (f *Fresh) addNew(now time.Time, verdicts []plan.Verdict) {
	known := f.known
	for i := range verdicts {
		address := verdicts[i].Address
		for len(known) > 0 && known[0].Address.Less(address) {
			known = known[1:]
		}
		if len(known) == 0 || known[0].Address != address {
			f.waiting[address] = fresh{since: now}
		}
	}
}

// Expire ends the waits whose time is up, and tells whether this node may have more to announce now.
func (f *Fresh) Expire(now time.Time) (ours bool) {
	had := len(f.waiting)
	maps.DeleteFunc(f.waiting, func(_ netip.Addr, w fresh) bool {
		over := !now.Before(w.until())
		ours = ours || over && (w.ours || w.routed)
		return over
	})
	if had > 0 && len(f.waiting) == 0 {
		f.waiting = map[netip.Addr]fresh{} // a map never shrinks, and there may have been thousands
	}
	return ours
}

// Next returns up to most ports to try, those first that have waited longest for that, and
// whether any address waits at all.
func (f *Fresh) Next(now time.Time, most int) (try []netip.AddrPort, waits bool) {
	for address, w := range f.waiting {
		if w.tested() {
			try = append(try, netip.AddrPortFrom(address, w.port))
		}
	}
	slices.SortFunc(try, netip.AddrPort.Compare)
	slices.SortStableFunc(try, func(a, b netip.AddrPort) int { return f.waiting[a.Addr()].tried.Compare(f.waiting[b.Addr()].tried) })
	try = try[:min(len(try), most)]
	for _, to := range try {
		w := f.waiting[to.Addr()]
		w.tried = now
		f.waiting[to.Addr()] = w
	}
	return try, len(f.waiting) > 0
}

// Forwards ends the wait of an address.
func (f *Fresh) Forwards(address netip.Addr) { delete(f.waiting, address) }
