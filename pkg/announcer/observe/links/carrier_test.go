package links

import (
	"encoding/binary"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// Each scenario describes one interface, with one word per second. The first string is the state in
// each dump (up, down, gone), with "!" if a notification reported it down in between. The second is
// the expected state, where "back" means Recovering.
func TestCarrierCountsAfterAWhile(t *testing.T) {
	for name, scenario := range map[string][2]string{
		"up at the start":                  {"up up up", "up up up"},
		"down at the start":                {"down down up up", "down down up up"},
		"lost and back":                    {"up down up up up up up up up", "up down back back back back back up up"},
		"lost and back for a moment":       {"up down up up down up up up up up up", "up down back back down back back back back back up"},
		"a flap that no reading has found": {"up up! up up up up up up", "up back back back back back up up"},
		"a flap while it is waited for":    {"up down up up up! up up up up up", "up down back back back back back back back up"},
		"made, and reported before it is up": {
			"down up! up up", "down up up up"},
		"first seen after it was set up": {"gone up! up", "gone up up"},
		"replaced by another":            {"up down gone up up", "up down gone up up"},
	} {
		t.Run(name, func(t *testing.T) {
			c, now := carriers{}, time.Unix(0, 0)
			var got []string
			for word := range strings.FieldsSeq(scenario[0]) {
				table := &Table{}
				state, dropped := strings.CutSuffix(word, "!")
				if state != "gone" {
					table.Links = []Link{{Link: plan.Link{Index: 7, Up: state == "up"}}}
				}
				wake := c.applyHoldDown(table, map[int]bool{7: dropped}, now)
				got = append(got, stateOf(table))
				if waits := got[len(got)-1] == "back"; waits == wake.IsZero() {
					t.Errorf("at %s: to be looked at again at %s", now.Sub(time.Unix(0, 0)), wake)
				}
				now = now.Add(time.Second)
			}
			if s := strings.Join(got, " "); s != scenario[1] {
				t.Errorf("%s\nis %s\nwant %s", scenario[0], s, scenario[1])
			}
			if len(c) > 1 {
				t.Errorf("%d links are remembered", len(c))
			}
		})
	}
}

func stateOf(table *Table) string {
	switch {
	case len(table.Links) == 0:
		return "gone"
	case table.Links[0].Up:
		return "up"
	case table.Links[0].Recovering:
		return "back"
	}
	return "down"
}

// newLinkMessage returns an RTM_NEWLINK message without attributes.
func newLinkMessage(index int, flags uint32) syscall.NetlinkMessage {
	data := make([]byte, unix.SizeofIfInfomsg)
	binary.NativeEndian.PutUint32(data[4:], uint32(index))
	binary.NativeEndian.PutUint32(data[8:], flags)
	return syscall.NetlinkMessage{Header: syscall.NlMsghdr{Type: unix.RTM_NEWLINK}, Data: data}
}

func TestMessagesThatALinkIsDown(t *testing.T) {
	other, short := newLinkMessage(2, 0), newLinkMessage(2, 0)
	other.Header.Type = unix.RTM_NEWADDR
	short.Data = short.Data[:unix.SizeofIfInfomsg-1]
	for name, c := range map[string]struct {
		message syscall.NetlinkMessage
		want    bool
	}{
		"up":              {newLinkMessage(2, usual), false},
		"set down":        {newLinkMessage(2, usual&^unix.IFF_UP), true},
		"no carrier":      {newLinkMessage(2, usual&^unix.IFF_LOWER_UP), true},
		"not operational": {newLinkMessage(2, usual&^unix.IFF_RUNNING), true},
		"of an address":   {other, false},
		"too short":       {short, false},
	} {
		if index, down := parseLinkDown(c.message); down != c.want || down && index != 2 {
			t.Errorf("%s: link %d is down: %v, want %v", name, index, down, c.want)
		}
	}
}

// An arbitrary message must not cause a panic, and may mark at most one interface as down.
func FuzzLinkMessage(f *testing.F) {
	f.Add(uint16(unix.RTM_NEWLINK), newLinkMessage(2, usual).Data)
	f.Add(uint16(unix.RTM_NEWLINK), newLinkMessage(-1, 0).Data)
	f.Add(uint16(unix.RTM_NEWLINK), []byte{1, 2, 3})
	f.Add(uint16(unix.RTM_DELLINK), newLinkMessage(2, 0).Data)
	f.Fuzz(func(t *testing.T, kind uint16, data []byte) {
		var d linkDowns
		d.note([]syscall.NetlinkMessage{{Header: syscall.NlMsghdr{Type: kind}, Data: data}})
		noted := d.take()
		if len(noted) > 1 || len(noted) == 1 && (kind != unix.RTM_NEWLINK || len(data) < unix.SizeofIfInfomsg) {
			t.Errorf("noted %v", noted)
		}
		if len(d.take()) > 0 {
			t.Error("noted twice")
		}
	})
}

// No netlink notification marks the end of the hold-down, so the Watcher needs its own timer.
func TestReturningLinkCountsWithoutAnEvent(t *testing.T) {
	withLinks(t, func(t *testing.T, k *fakeKernel, l *Watcher, _ *logBuffer, notifications *atomic.Int64) {
		state := func() string {
			table, err := l.Table()
			if err != nil {
				t.Fatal(err)
			}
			return stateOf(table)
		}
		steps := []struct {
			down bool
			wait time.Duration
			want string
		}{
			{false, time.Second, "up"},
			{true, time.Second, "down"},
			{false, carrierHoldDown - 100*time.Millisecond, "back"},
			{false, 200 * time.Millisecond, "up"},
		}
		for i, s := range steps {
			k.carrier(!s.down)
			time.Sleep(s.wait)
			synctest.Wait()
			if state() != s.want {
				t.Errorf("step %d: the link is %s, want %s", i, state(), s.want)
			}
		}
		if n := notifications.Load(); n != 4 {
			t.Errorf("%d notifications, want one for each change", n)
		}
		before := k.count(&k.readings)
		time.Sleep(time.Hour)
		if n := k.count(&k.readings) - before; n != 0 {
			t.Errorf("%d readings at rest", n)
		}
	})
}
