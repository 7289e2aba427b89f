package service

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestControllerAndPreviewFindTheSameRouteLeaks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const active = `pools:
- {name: lan, addresses: [192.0.2.10-192.0.2.11], onMismatch: reassign}
- {name: public, addresses: [198.51.100.1], autoAssign: false}
advertisements:
- {name: lan, pools: [lan], layer2: {}}
- {name: public, pools: [public], bgp: {}}
bgp: {localASN: 64500, peers: [{name: upstream, address: 192.0.2.1, asn: 64501}]}
`
		api := newAPIServer()
		if err := api.Tracker().Add(machine("n1")); err != nil {
			t.Fatal(err)
		}
		api.create(lb("a"))
		api.create(lb("b"))
		l := lead(t, api, active)
		time.Sleep(time.Minute)

		// The new range has a replacement for only one of the two IPs.
		edit := strings.Replace(active, "192.0.2.10-192.0.2.11", "192.0.2.20", 1)
		impact, err := l.Impact(t.Context(), load(t, edit))
		if err != nil || len(impact.Leaks) != 1 || impact.Refusal(load(t, edit)) == nil {
			t.Fatalf("the leaks are %v, with the error %v; want one, and a refusal", impact.Leaks, err)
		}
		if previewed := api.preview(t, active, edit).Leaks; !slices.Equal(previewed, impact.Leaks) {
			t.Errorf("the preview finds %v, and the controller %v", previewed, impact.Leaks)
		}
		l.edit(t, edit)
		time.Sleep(settleTime)
		if leak, now := impact.Leaks[0], api.ingresses(); !slices.Contains(now[string(leak.Service)], leak.Address) {
			t.Errorf("%v was predicted, but the Services have %v", leak, now)
		}
	})
}
