package timeline

import (
	"slices"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

func TestCorrectedTimes(t *testing.T) {
	start := func(seconds float64) debugapi.Entry { return of(seconds, debugapi.Up, "n1") }
	event := func(seconds float64) debugapi.Entry { return of(seconds, debugapi.Drained, "n1") }
	type entries = []debugapi.Entry
	for name, c := range map[string]struct {
		written entries
		now     float64 // the node's clock at second 1000
		want    []float64
	}{
		"always slow":               {entries{start(-490), event(-480), start(-470)}, 500, []float64{10, 20, 30}},
		"always fast":               {entries{start(5010), event(5020), start(5030)}, 6000, []float64{10, 20, 30}},
		"slow, a backdated entry":   {entries{start(-490), event(-400), event(-450)}, 500, []float64{10, 50, 100}},
		"slow since a boot":         {entries{start(10), event(700), start(-4200), event(-4100)}, -4000, []float64{10, 700, 800, 900}},
		"slow since a boot, by 200": {entries{start(10), event(300), start(200), start(700)}, 800, []float64{10, 300, 400, 900}},
		"set back while running":    {entries{start(10), event(700), event(-4100)}, -4000, []float64{10, 700, 900}},
		"slow at a boot, then set":  {entries{start(10), event(700), start(-4200), event(900)}, 1000, []float64{-4200, 10, 700, 900}},
		"fast at a boot, then set":  {entries{start(10), start(5800), event(900)}, 1000, []float64{10, 900, 900}},
		"fast until after the last": {entries{start(10), start(5800)}, 1000, []float64{10, 1000}},
		"less fast since a boot":    {entries{start(5110), start(5050)}, 6000, []float64{50, 110}},
		"fast by a second":          {entries{start(10), event(1001)}, 1001, []float64{10, 1000}},
	} {
		j := Journal{History: debugapi.History{Node: "n1", Now: at(c.now), Entries: c.written}, Received: at(1000)}
		var got []float64
		for _, e := range j.corrected() {
			got = append(got, e.Time.Sub(epoch).Seconds())
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: the times are %v, want %v", name, got, c.want)
		}
	}
}
