//go:build chromium

package main

import (
	"fmt"
	"testing"
)

func TestChromiumFilterDistinguishesStatesFromNamesAndNotes(t *testing.T) {
	s := stageWith(t, "10.1.0.0/23", "shop/reserved", "shop/pending", "shop/udp", "team/udp", "team/web")
	s.with(refusesPortsOf("shop/reserved")).with(cannotProbe("shop/udp")).with(cannotProbe("team/udp"))
	s.with(controlPlaneOn("n1", "the owner n1 cannot serve 192.0.2.10"))
	p := openTab(t, newLiveCluster(s).page, windowWidth)
	for _, width := range []int{phoneWidth, windowWidth} {
		p.resize(width)
		if problems := p.evaluate(clipped); problems != "" {
			t.Errorf("at %d pixels:\n%s", width, problems)
		}
		p.screenshot(fmt.Sprint(width))
	}
	const shown = `Array.from(document.querySelectorAll("#services tbody tr:not([hidden])"), (row) => row.dataset.key).sort().join(" ")`
	for text, want := range map[string]string{
		"not probed":       "shop/udp team/udp",
		"team, Not probed": "team/udp",
		"no node port":     "shop/udp team/udp",
		"served":           "shop/pending team/web",
		"pending":          "",
		"reserved":         "shop/reserved",
		"shop/pending":     "shop/pending",
	} {
		p.evaluate(fmt.Sprintf(`filter.value = %q; filter.dispatchEvent(new Event("input"))`, text))
		if got := p.evaluate(shown); got != want {
			t.Errorf("%q shows %q, want %q", text, got, want)
		}
	}
}
