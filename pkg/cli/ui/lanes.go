package ui

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/history"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/timeline"
)

// The limits and dimensions of the history chart.
const (
	historyShown = 24 * time.Hour
	linesShown   = 100
	marksShown   = 300
	lanesShown   = 24
	ticksShown   = 6

	laneHeight = 26 // pixels
	plotLeft   = 14 // percent of the width; the node names are to the left
	plotRight  = 97
)

// uiHistory is the page's history section: a chart with a lane per node and a mark per move, and
// the latest entries as text. Horizontal coordinates are percentages, and vertical coordinates are
// pixels.
type uiHistory struct {
	Height, Axis int
	Lanes        []uiLane
	Ticks        []uiTick
	Bands        []uiBand
	Marks        []uiMark
	Lines        []uiLine // newest first
	Omitted      int      // the number of older entries that have no line
}

type uiLane struct {
	Name string
	Y    int
}

type uiTick struct{ X, Label string }

// uiBand is a period in which a node was down or drained, or had a BGP session down.
type uiBand struct {
	X, Width, Class, Title string
	Y                      int
}

// uiMark is a move: a line between two lanes, and a dot where the addresses went.
type uiMark struct {
	X, Class, Title string
	From, To        int
	Radius          float64
}

type uiLine struct {
	When time.Time
	Text string
	Bad  bool

	Addresses []uiMoved // all IPs of the event, if Text leaves out an IP or its nodes
}

// uiMoved is an IP in the list below a line.
type uiMoved struct {
	debugapi.ServiceAddress
	Nodes string // "FROM -> TO" if the line covers several pairs of nodes; otherwise empty
}

func newLine(ev event) uiLine {
	e := ev.merged()
	line := uiLine{When: e.Time, Text: timeline.Describe(e, history.AddressesNamed), Bad: isFailure(e)}
	severalPairs := len(ev.byNodes()) > 1
	if len(e.Addresses) <= history.AddressesNamed && !severalPairs {
		return line
	}
	for _, part := range ev {
		nodes := ""
		if severalPairs {
			nodes = part.From + " -> " + part.To
		}
		for _, ip := range part.Addresses {
			line.Addresses = append(line.Addresses, uiMoved{ip, nodes})
		}
	}
	return line
}

// newHistory lays out the chart and the list of recent events for the last 24 hours. The time axis
// is shorter if the oldest event is more recent.
func newHistory(now time.Time, nodes []uiNode, all []debugapi.Entry) uiHistory {
	all = withoutRoutine(all)
	entries := slices.DeleteFunc(slices.Clone(all), func(e debugapi.Entry) bool { return now.Sub(e.Time) >= historyShown })
	d := drawing{now: now, span: 5 * time.Minute, lanes: map[string]int{}}
	if len(entries) > 0 {
		d.span = max(d.span, now.Sub(entries[0].Time)*21/20)
	}
	d.addLanes(nodes, entries)
	d.addTicks()
	d.addBands(all)
	for _, ev := range slices.Backward(eventsOf(entries)) {
		if len(d.Lines) < linesShown {
			d.Lines = append(d.Lines, newLine(ev))
		} else {
			d.Omitted += len(ev)
		}
		for _, part := range ev.byNodes() {
			if part[0].Kind == debugapi.Moved && len(d.Marks) < marksShown {
				d.addMark(part.merged())
			}
		}
	}
	return d.uiHistory
}

// isFailure reports whether an entry is shown in red.
func isFailure(e debugapi.Entry) bool {
	switch e.Kind {
	case debugapi.Conflicted, debugapi.SessionDown, debugapi.NoRoute:
		return true
	case debugapi.Moved:
		return e.To == ""
	case debugapi.Down:
		return e.Cause != plan.CauseAnnouncerStopped
	}
	return false
}

// withoutRoutine returns entries without the routine events: the first announcement of a new
// Service's IP, and the release of a deleted Service's IP.
func withoutRoutine(entries []debugapi.Entry) []debugapi.Entry {
	unannounced := map[netip.Addr]bool{}
	return slices.DeleteFunc(slices.Clone(entries), func(e debugapi.Entry) bool {
		if e.Kind != debugapi.Moved {
			return e.Cause == plan.CauseReleased
		}
		returns := false
		for _, ip := range e.Addresses {
			returns = returns || unannounced[ip.Address]
			unannounced[ip.Address] = e.To == "" && e.Cause != plan.CauseReleased
		}
		return e.Cause == plan.CauseReleased || e.From == "" && !returns
	})
}

// drawing builds a uiHistory.
type drawing struct {
	uiHistory
	now   time.Time
	span  time.Duration
	lanes map[string]int // Y by node
}

func (d *drawing) x(at time.Time) float64 {
	age := min(1, max(0, d.now.Sub(at).Seconds()/d.span.Seconds()))
	return plotRight - age*(plotRight-plotLeft)
}

func percentage(x float64) string { return fmt.Sprintf("%.2f%%", x) }

func (d *drawing) title(e debugapi.Entry) string {
	return e.Time.In(d.now.Location()).Format(timeFormat) + " " + timeline.Describe(e, history.AddressesNamed)
}

// addLanes adds a horizontal lane to the chart for each node. If there are more than lanesShown
// nodes, it prefers the nodes with the most recent entries.
func (d *drawing) addLanes(nodes []uiNode, entries []debugapi.Entry) {
	var names []string
	add := func(name string) {
		if name != "" && len(names) < lanesShown && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	for _, e := range slices.Backward(entries) {
		add(cmp.Or(e.Node, e.From))
		add(e.To)
	}
	for _, n := range nodes {
		add(n.Name)
	}
	slices.Sort(names)
	for i, name := range names {
		d.lanes[name] = i*laneHeight + laneHeight/2
		d.Lanes = append(d.Lanes, uiLane{name, d.lanes[name]})
	}
	d.Axis = len(names) * laneHeight
	d.Height = d.Axis + laneHeight
}

// addTicks adds labels to the chart's time axis, at round times.
func (d *drawing) addTicks() {
	step := time.Minute
	for _, minutes := range []time.Duration{2, 5, 10, 30, 60, 120, 240} {
		if d.span/step > ticksShown {
			step = minutes * time.Minute
		}
	}
	for at := d.now.Truncate(step); d.now.Sub(at) < d.span; at = at.Add(-step) {
		d.Ticks = append(d.Ticks, uiTick{percentage(d.x(at)), at.Format("15:04")})
	}
}

// bandKinds lists the kinds of entry that begin and end a band. Later bands are drawn over earlier
// ones.
var bandKinds = []struct {
	begin debugapi.Kind
	ends  []debugapi.Kind
}{
	{debugapi.Drained, []debugapi.Kind{debugapi.Undrained}},
	{debugapi.SessionDown, []debugapi.Kind{debugapi.SessionUp, debugapi.SessionRemoved}},
	{debugapi.Down, []debugapi.Kind{debugapi.Up}},
}

// addBands adds a shaded band to the chart for each period in which a node was drained, had a BGP
// session down, or was down itself.
func (d *drawing) addBands(entries []debugapi.Entry) {
	for _, kinds := range bandKinds {
		var open []debugapi.Entry
		for _, e := range entries {
			if e.Kind != kinds.begin && !slices.Contains(kinds.ends, e.Kind) {
				continue
			}
			if i := slices.IndexFunc(open, func(o debugapi.Entry) bool { return o.Node == e.Node && o.Peer == e.Peer }); i >= 0 {
				d.addBand(open[i], e.Time)
				open = slices.Delete(open, i, i+1)
			}
			if e.Kind == kinds.begin {
				open = append(open, e)
			}
		}
		for _, e := range open {
			d.addBand(e, d.now)
		}
	}
}

func (d *drawing) addBand(e debugapi.Entry, until time.Time) {
	y, shown := d.lanes[e.Node]
	if !shown || d.now.Sub(until) > d.span {
		return
	}
	class := "out"
	if e.Kind == debugapi.Drained || e.Cause == plan.CauseAnnouncerStopped {
		class = "planned"
	}
	const thinnest = 0.2
	d.Bands = append(d.Bands, uiBand{percentage(d.x(e.Time)), percentage(max(thinnest, d.x(until)-d.x(e.Time))), class, d.title(e), y - laneHeight/3})
}

func (d *drawing) addMark(e debugapi.Entry) {
	from, to := d.lanes[e.From], d.lanes[e.To]
	if from+to == 0 {
		return
	}
	m := uiMark{X: percentage(d.x(e.Time)), Class: "move", Title: d.title(e), From: cmp.Or(from, to), To: cmp.Or(to, from)}
	m.Radius = math.Round(4 + 2*math.Log10(float64(max(1, len(e.Addresses)))))
	if e.To == "" {
		m.Class = "unannounced"
	}
	d.Marks = append(d.Marks, m)
}
