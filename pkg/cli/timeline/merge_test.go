package timeline

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

var epoch = time.Date(2026, 1, 1, 3, 0, 0, 0, time.UTC)

func at(seconds float64) time.Time { return epoch.Add(time.Duration(seconds * float64(time.Second))) }

func of(seconds float64, kind debugapi.Kind, node string) debugapi.Entry {
	return debugapi.Entry{Time: at(seconds), Kind: kind, Node: node}
}

func down(seconds float64, node string, cause plan.Cause) debugapi.Entry {
	return debugapi.Entry{Time: at(seconds), Kind: debugapi.Down, Node: node, Cause: cause}
}

func move(seconds float64, from, to string, cause plan.Cause) debugapi.Entry {
	ip := debugapi.ServiceAddress{Address: netip.MustParseAddr("192.0.2.1"), Services: []string{"a/b"}}
	return debugapi.Entry{Time: at(seconds), Kind: debugapi.Moved, From: from, To: to, Cause: cause, Addresses: []debugapi.ServiceAddress{ip}}
}

func doubtful(e debugapi.Entry) debugapi.Entry {
	e.Doubtful = true
	return e
}

// journal returns a journal with the given entries, from an announcer on node that started long
// before them. It is read at second 1000, and the node's clock is right.
func journal(node string, entries ...debugapi.Entry) Journal {
	entries = append([]debugapi.Entry{of(-1000, debugapi.Up, node)}, entries...)
	return Journal{History: debugapi.History{Node: node, Now: at(1000), Entries: entries}, Received: at(1000)}
}

// merged merges journals, and formats the entries after epoch on one line, without their IP.
func merged(journals []Journal) string {
	var lines []string
	for _, e := range Merge(journals) {
		if e.Time.After(epoch) {
			lines = append(lines, fmt.Sprintf("%.0f %s", e.Time.Sub(epoch).Seconds(), strings.TrimSuffix(Describe(e, 1), ": 192.0.2.1 (a/b)")))
		}
	}
	return strings.Join(lines, " | ")
}

func TestMerge(t *testing.T) {
	const silent, stopped, up = plan.CauseMachineSilent, plan.CauseAnnouncerStopped, debugapi.Up
	fast := journal("n3", down(3610, "n1", silent))
	fast.Now = fast.Received.Add(time.Hour)
	for name, c := range map[string]struct {
		journals []Journal
		want     string
	}{
		"a power cut is told once, in the new owner's time": {[]Journal{
			journal("n1", of(60, up, "n1")),
			journal("n2", down(10, "n1", silent), move(11, "n1", "n2", silent), of(61, up, "n1")),
			journal("n3", down(10.1, "n1", silent), move(10.2, "n1", "n2", silent), of(62, up, "n1")),
		}, "10 n1: machine silent | 11 n1 -> n2, machine silent | 60 n1: announcer back"},
		"others tell the moves to a node that is lost": {[]Journal{
			journal("n1", move(10, "n1", "n2", plan.CauseDrained)), journal("n3", move(10.3, "n1", "n2", plan.CauseDrained)),
		}, "10 n1 -> n2, drained"},
		"and those that its power cut kept from the disk": {[]Journal{
			journal("n1", move(10, "n1", "n2", plan.CauseDrained)), journal("n2", of(60, up, "n2")),
		}, "10 n1 -> n2, drained | 60 n2: announcer back"},
		"a move that its owner never made is none": {[]Journal{
			journal("n2", move(10.1, "n1", "n2", silent)), journal("n3"),
			journal("n4", move(10, "n1", "n3", silent), move(10.2, "n3", "n2", plan.CauseNodeAvailable)),
		}, "10 n1 -> n2, machine silent"},
		"quick moves back and forth all count": {[]Journal{
			journal("n3", move(1, "n1", "n2", "x"), move(2, "n2", "n1", "y"), move(3, "n1", "n2", "z")),
			journal("n4", move(1, "n1", "n2", "x"), move(2, "n2", "n1", "y"), move(3, "n1", "n2", "z")),
		}, "1 n1 -> n2, x | 2 n2 -> n1, y | 3 n1 -> n2, z"},
		"a node that is cut off buries nobody": {[]Journal{
			journal("n1", of(11, debugapi.CutOff, "n1"), doubtful(down(12, "n2", silent)), doubtful(move(12, "n2", "n1", silent)), of(50, up, "n2")),
			journal("n2", down(10, "n1", silent)),
		}, "10 n1: machine silent | 11 n1: lost contact with the majority of announcers"},
		"nor one that is just rejoining the majority": {[]Journal{
			journal("n1", of(11, debugapi.CutOff, "n1"), doubtful(down(12, "n3", silent))),
			journal("n3", of(10, debugapi.CutOff, "n3"), of(13, debugapi.Rejoined, "n3")),
		}, "10 n3: lost contact with the majority of announcers | 11 n1: lost contact with the majority of announcers | 13 n3: in contact with the majority again"},
		"of two nodes that rejoin together, neither is refuted": {[]Journal{
			journal("n1", of(11, debugapi.CutOff, "n1"), doubtful(down(12, "n2", silent)), of(14, debugapi.Rejoined, "n1")),
			journal("n2", of(10, debugapi.CutOff, "n2"), of(13, debugapi.Rejoined, "n2")),
		}, "10 n2: lost contact with the majority of announcers | 11 n1: lost contact with the majority of announcers | 12 n2: machine silent | " +
			"13 n2: in contact with the majority again | 14 n1: in contact with the majority again"},
		"nodes that do not hear each other move nothing": {[]Journal{
			journal("n1", of(5, debugapi.CutOff, "n1"), doubtful(move(20, "n2", "n3", plan.CauseStandInEnded))),
			journal("n2", of(5, debugapi.CutOff, "n2")),
			journal("n3", of(5, debugapi.CutOff, "n3"), doubtful(move(21, "n2", "", plan.CauseStandInEnded))),
		}, "5 n1: lost contact with the majority of announcers | 5 n2: lost contact with the majority of announcers | 5 n3: lost contact with the majority of announcers"},
		"the survivor of two is believed": {[]Journal{
			journal("n1", of(60, up, "n1")), journal("n2", doubtful(down(10, "n1", silent)), doubtful(move(11, "n1", "n2", silent))),
		}, "10 n1: machine silent | 11 n1 -> n2, machine silent | 60 n1: announcer back"},
		"a restart is one stop and one start": {[]Journal{
			journal("n1", down(11, "n1", stopped), of(12, up, "n1")), journal("n2", down(10, "n1", stopped), of(13, up, "n1")),
		}, "10 n1: announcer stopped | 12 n1: announcer back"},
		"a new process that wins its own address moves nothing": {[]Journal{
			journal("n1", move(1, "n2", "n1", "x"), of(9, up, "n1"), move(10, "", "n1", plan.CauseAnnouncerStarted)),
		}, "1 n2 -> n1, x | 9 n1: announcer back"},
		"a wrong clock is corrected":    {[]Journal{journal("n2", down(10, "n1", silent)), fast}, "10 n1: machine silent"},
		"what is noted late is no news": {[]Journal{journal("n2", of(1, debugapi.Drained, "n1")), journal("n3", of(99, debugapi.Drained, "n1"))}, "1 n1: drain requested"},
		"a later release's kind":        {[]Journal{journal("n2", of(1, "eclipse", "n1"))}, ""},
	} {
		if text := merged(c.journals); text != c.want {
			t.Errorf("%s:\n got %s\nwant %s", name, text, c.want)
		}
	}
}
