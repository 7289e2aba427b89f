package healthcheck

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// period is a time span in which a node's behaviour and membership state are constant.
type period struct {
	long    time.Duration
	subject NodeView
	kubelet PortResult
	pod     int // which of the 40 pods accepts connections; zero: none
}

// play simulates the periods. It returns how far into the last period the node was found gone, or
// zero if it is not gone at the end, and the number of probe rounds. Each round takes one tick.
func (c *NodeCheck) play(periods []period) (after time.Duration, rounds int) {
	var pods []netip.AddrPort
	for i := range 40 {
		pods = append(pods, netip.AddrPortFrom(address(i+1), 80))
	}
	now := time.Unix(0, 0)
	for _, p := range periods {
		after = 0
		for began := now; now.Sub(began) < p.long; now = now.Add(TickInterval) {
			c.Update(now, p.subject)
			if k, due := c.Next(now, func() []netip.AddrPort { return pods }); due {
				a := NodeResult{Kubelet: p.kubelet}
				if pod := netip.AddrPortFrom(address(p.pod), 80); slices.Contains(k.Pods, pod) {
					a.Pod = pod
				}
				c.Record(now, k, a)
				rounds++
			}
			if _, is := c.Gone(); !is {
				after = 0
			} else if after == 0 {
				after = now.Add(TickInterval).Sub(began)
			}
		}
	}
	return after, rounds
}

func TestNodeCheckFindsANodeGone(t *testing.T) {
	var (
		present   = NodeView{Member: true, FailureThreshold: 3, Sure: true}
		held      = NodeView{Member: true, Away: true, FailureThreshold: 3, Sure: true}
		left      = NodeView{Away: true, Stopped: true, FailureThreshold: 3, Sure: true}
		silent    = NodeView{Away: true, Silent: true, FailureThreshold: 3, Sure: true}
		unplugged = NodeView{Away: true, Silent: true, FailureThreshold: 3, Unplugged: true}
		bonded    = NodeView{Member: true, FailureThreshold: 6, Sure: true}

		sound = period{time.Minute, present, Open, 1}
		dead  = period{time.Minute, left, Closed, 0}
	)
	for name, test := range map[string]struct {
		periods []period
		after   time.Duration
	}{
		"it shuts down":                   {[]period{sound, dead}, 3 * TickInterval},
		"its announcer is lost":           {[]period{sound, {time.Minute, held, Silent, 0}}, 2 * TickInterval},
		"its host is silent":              {[]period{sound, {time.Minute, silent, Silent, 0}}, TickInterval},
		"its bond may be failing over":    {[]period{{time.Minute, bonded, Open, 1}, dead}, 6 * TickInterval},
		"its kubelet ends first":          {[]period{sound, {15 * time.Second, present, Closed, 1}, dead}, 3 * TickInterval},
		"its pod ends last":               {[]period{sound, {time.Minute, left, Closed, 7}, dead}, 4 * TickInterval},
		"it dies late in a long hold":     {[]period{sound, {time.Hour, held, Open, 1}, dead}, 3 * TickInterval},
		"it dies long after it left":      {[]period{sound, {absentCheckPeriod, left, Open, 1}, dead}, 0},
		"its announcer runs":              {[]period{sound, {time.Minute, present, Closed, 0}}, 0},
		"its kubelet was never reached":   {[]period{{time.Minute, present, Closed, 1}, dead}, 0},
		"its kubelet was filtered lately": {[]period{sound, {time.Minute, present, Silent, 1}, dead}, 0},
		"one pod of many answers":         {[]period{sound, {time.Minute, held, Closed, 40}}, 0},
		"its kubelet is back":             {[]period{sound, dead, {time.Second, left, Open, 0}}, 0},
		"its announcer is back":           {[]period{sound, dead, {TickInterval, present, Closed, 0}}, 0},
		"this node loses its carrier":     {[]period{sound, dead, {TickInterval, unplugged, Silent, 0}}, 0},
	} {
		if after, _ := new(NodeCheck).play(test.periods); after != test.after {
			t.Errorf("%s: gone after %s, want %s", name, after, test.after)
		}
	}
}

func TestNodeCheckProbesOneKubeletASecondAtMost(t *testing.T) {
	for others, want := range map[int]int{2: 360, 10: 360, 600: 6} {
		if _, rounds := new(NodeCheck).play([]period{{time.Hour, NodeView{Member: true, Others: others}, Open, 0}}); rounds != want {
			t.Errorf("one of %d nodes is asked %d times in an hour, want %d", others, rounds, want)
		}
	}
}

func TestNodeViewsAreMembersAndFormerOnes(t *testing.T) {
	s := plan.Snapshot{
		Node: "n1", Config: config.Config{Membership: config.Membership{Detection: config.Fast}},
		Nodes:   []plan.Node{{Name: "n1"}, {Name: "n2"}, {Name: "n3"}, {Name: "never-had-an-announcer"}},
		Members: []plan.Member{{Name: "n1"}, {Name: "n2", Silence: 1200 * time.Millisecond}},
		Absent:  []plan.Absence{{Name: "deleted"}, {Name: "n3", Cause: plan.CauseMachineSilent}},
	}
	got := NodeViews(s)
	n2, n3 := NodeView{Member: true, FailureThreshold: 6, Others: 1, Sure: true}, NodeView{Away: true, Silent: true, FailureThreshold: 3, Others: 1, Sure: true}
	if len(got) != 2 || got["n2"] != n2 || got["n3"] != n3 {
		t.Errorf("got %+v", got)
	}
}
