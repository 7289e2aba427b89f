package links

import (
	"encoding/binary"
	"maps"
	"sync"
	"syscall"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// Values of IFLA_EVENT (linux/if_link.h). A virtual machine's interface reports eventNotifyPeers
// after a live migration.
const (
	eventBondingFailover = 3
	eventNotifyPeers     = 4
)

// failovers counts how often each interface has moved to another switch port, through a bond
// failover or the live migration of a virtual machine. Switches must then relearn its location.
// These events appear only in netlink notifications, not in a dump.
type failovers struct {
	mu     sync.Mutex
	counts map[int]int // by interface index
}

// note increments an interface's counter for each bond failover or live migration in messages.
func (f *failovers) note(messages []syscall.NetlinkMessage) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, m := range messages {
		if index, ok := parseFailover(m); ok {
			if f.counts == nil {
				f.counts = map[int]int{}
			}
			f.counts[index]++
		}
	}
}

// fill sets Failovers on each interface in t to its own failover count plus the counts of its
// underlying bonds. It discards the counts of all other interfaces.
func (f *failovers) fill(t *Table) {
	f.mu.Lock()
	defer f.mu.Unlock()
	used := map[int]bool{}
	for i := range t.Links {
		l := &t.Links[i]
		for _, index := range append([]int{l.Index}, l.bonds...) {
			l.Failovers += f.counts[index]
			used[index] = true
		}
	}
	maps.DeleteFunc(f.counts, func(index, _ int) bool { return !used[index] })
}

// parseFailover reports whether m signals a bond failover or a live migration and, if so, returns
// the interface's index.
func parseFailover(m syscall.NetlinkMessage) (index int, ok bool) {
	if m.Header.Type != unix.RTM_NEWLINK || len(m.Data) < unix.SizeofIfInfomsg {
		return 0, false
	}
	attributes, err := nl.ParseRouteAttr(m.Data[unix.SizeofIfInfomsg:])
	if err != nil {
		return 0, false
	}
	for _, a := range attributes {
		if a.Attr.Type == unix.IFLA_EVENT && len(a.Value) >= 4 {
			event := binary.NativeEndian.Uint32(a.Value)
			return int(nl.DeserializeIfInfomsg(m.Data).Index), event == eventBondingFailover || event == eventNotifyPeers
		}
	}
	return 0, false
}
