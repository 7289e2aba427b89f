package links

import (
	"encoding/binary"
	"maps"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// carrierHoldDown is how long an interface's carrier must be back before the interface counts as up
// again. This keeps IPs off a flapping interface.
const carrierHoldDown = 5 * time.Second

// carriers maps interface indices to their hold-down state.
type carriers map[int]carrier

// carrier is the hold-down state of one interface.
type carrier struct {
	wasUp    bool      // the interface has been seen up at least once
	heldDown bool      // it then went down, and has not been up for carrierHoldDown since
	upSince  time.Time // when the carrier returned; zero while down or not in hold-down
}

// applyHoldDown marks each interface in t whose carrier returned less than carrierHoldDown ago as
// Recovering instead of Up. An interface that comes up for the first time is exempt. dropped
// contains the indices of the interfaces that went down since the last call, however briefly. The
// result is when the next hold-down expires, or zero if none is running.
func (c carriers) applyHoldDown(t *Table, dropped map[int]bool, now time.Time) time.Time {
	var wake time.Time
	present := map[int]bool{}
	for i := range t.Links {
		l := &t.Links[i]
		present[l.Index] = true
		state := c[l.Index].next(l.Up, dropped[l.Index], now)
		c[l.Index] = state
		hasCarrier := l.Up
		l.Up = hasCarrier && !state.heldDown
		l.Recovering = hasCarrier && state.heldDown
		if state.heldDown && !state.upSince.IsZero() {
			wake = earliest(wake, state.upSince.Add(carrierHoldDown))
		}
	}
	maps.DeleteFunc(c, func(index int, _ carrier) bool { return !present[index] })
	return wake
}

// next returns an interface's hold-down state at now. up is whether it currently has a carrier, and
// dropped whether it lost the carrier at any time since the previous call.
func (c carrier) next(up, dropped bool, now time.Time) carrier {
	switch {
	case !up:
		return carrier{wasUp: c.wasUp, heldDown: c.wasUp}
	case dropped && c.wasUp:
		return carrier{wasUp: true, heldDown: true, upSince: now}
	case !c.heldDown:
		return carrier{wasUp: true}
	case c.upSince.IsZero():
		c.upSince = now
	case now.Sub(c.upSince) >= carrierHoldDown:
		return carrier{wasUp: true}
	}
	return c
}

// linkDowns collects the interfaces that netlink notifications reported as down, because a flap may
// be over before the next dump.
type linkDowns struct {
	mu      sync.Mutex
	indices map[int]bool
}

// note records the interfaces that messages report as down.
func (d *linkDowns) note(messages []syscall.NetlinkMessage) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, m := range messages {
		if index, down := parseLinkDown(m); down {
			if d.indices == nil {
				d.indices = map[int]bool{}
			}
			d.indices[index] = true
		}
	}
}

// take returns the indices of the interfaces reported as down since the last call, and clears the
// set.
func (d *linkDowns) take() map[int]bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	out := d.indices
	d.indices = nil
	return out
}

// parseLinkDown returns the interface index in an RTM_NEWLINK message, and whether the interface is
// down or has no carrier. For other messages it returns 0 and false. It reads only the fixed header
// (struct ifinfomsg).
func parseLinkDown(m syscall.NetlinkMessage) (index int, down bool) {
	const passes = unix.IFF_UP | unix.IFF_RUNNING | unix.IFF_LOWER_UP
	if m.Header.Type != unix.RTM_NEWLINK || len(m.Data) < unix.SizeofIfInfomsg {
		return 0, false
	}
	index = int(int32(binary.NativeEndian.Uint32(m.Data[4:])))
	return index, binary.NativeEndian.Uint32(m.Data[8:])&passes != passes
}
