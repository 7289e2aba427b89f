package replay

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Incident models a real incident, in which one node's announcer restarted 360 times in a day, and
// its IPs moved 1,275 times. Zero fields default to the values of that day.
type Incident struct {
	Nodes     int // default 8
	Addresses int // default 10
	Events    int // per failing node; default 360
	Bursts    int // 0 spreads the events over the day
	Kind      Kind
	Bad       []int // the indexes of the failing nodes

	// Random returns a duration in [0, most). The same sequence gives the same trace.
	Random func(most time.Duration) time.Duration
}

const (
	day = 24 * time.Hour

	// pace is the average interval between the events of a burst.
	pace = 10 * time.Second
)

// Trace generates the cluster and the failures of the incident.
func (i Incident) Trace() Trace {
	t := Trace{Sync: Sync}
	t.Detection, t.PingDetection = DetectionTimes(config.Fast)
	for n := range cmp.Or(i.Nodes, 8) {
		t.Nodes = append(t.Nodes, fmt.Sprintf("n%d", n+1))
	}
	address := netip.AddrFrom4([4]byte{192, 0, 2, 10})
	for range cmp.Or(i.Addresses, 10) {
		t.Addresses = append(t.Addresses, address)
		address = address.Next()
	}
	for _, bad := range i.Bad {
		for e := range cmp.Or(i.Events, 360) {
			t.Events = append(t.Events, Event{At: i.when(e), Node: t.Nodes[bad], Kind: i.Kind, Duration: i.long()})
		}
	}
	slices.SortStableFunc(t.Events, func(a, b Event) int { return cmp.Compare(a.At, b.At) })
	return t
}

// when returns a random time for the event with the given index: within its burst, or within the
// day if there are no bursts.
func (i Incident) when(event int) time.Duration {
	if i.Bursts == 0 {
		return i.Random(day)
	}
	each := cmp.Or(i.Events, 360) / i.Bursts
	apart := day / time.Duration(i.Bursts)
	return time.Duration(min(event/each, i.Bursts-1))*apart + i.Random(pace*time.Duration(each))
}

// long returns the duration of one failure: one second for a stall, and otherwise one to five
// seconds.
func (i Incident) long() time.Duration {
	if i.Kind == Stall {
		return time.Second
	}
	return time.Second + i.Random(4*time.Second)
}
