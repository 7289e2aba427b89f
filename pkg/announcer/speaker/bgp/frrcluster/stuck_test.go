package frrcluster_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
)

func TestOnlyLastingFailuresMakeRoutesStuck(t *testing.T) {
	refuse := func(a *fakeAPI) { a.set(func() { a.refuse = errors.New("multiple hold times specified") }) }
	report := func(conversion, reload, running string) func(*fakeAPI) {
		return func(a *fakeAPI) {
			o := state(conversion, running)
			o["status"].(map[string]any)["lastReloadResult"] = reload
			a.put(statePath, o)
		}
	}
	const running = "router bgp 64500\n"
	for name, c := range map[string]struct {
		fault   func(*fakeAPI)
		seconds int
		want    string // part of the reason; empty if the routes are never stuck
	}{
		"refused writes":          {refuse, 300, "multiple hold times specified"},
		"one refused write":       {refuse, 1, ""},
		"a webhook restarts":      {refuse, 20, ""},
		"a rejected object":       {report("failed: multiple asns specified", "success", running), 300, "multiple asns specified"},
		"failed reloads":          {report("success", "line 7: unknown command", running), 300, "line 7: unknown command"},
		"failures without a text": {report("success", "", running), 300, "no reason given"},
		"one failed reload":       {report("success", "line 7: unknown command", running), 31, ""},
		"lagging reports":         {report("success", "success", running), 300, ""},
		"frr-k8s starts slowly":   {report("success", "", ""), 90, ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				api := newAPI(true)
				api.put(sessionPath, session("Established", "N/A"))
				c.fault(api)
				s := newSpeaker(t, api)
				defer s.Close()
				var got bgp.Session
				for i := range c.seconds {
					if i%20 == 0 { // new routes do not restart the wait
						s.Set([]plan.Peering{peering(nil, fmt.Sprintf("198.51.100.%d/32", i/20))})
					}
					time.Sleep(time.Second)
					got = s.Sessions()[0]
					if stuck := got.Stuck != ""; stuck && c.want == "" || !stuck && c.want != "" && i > 60 {
						t.Fatalf("after %d s: %+v", i, got)
					}
				}
				if !strings.Contains(got.Stuck, c.want) || got.State != bgp.Established {
					t.Errorf("got %+v", got)
				}

				api.set(func() { api.refuse = nil })
				report("success", "success", running)(api)
				for i := range 120 {
					time.Sleep(time.Second)
					if got := s.Sessions()[0]; got.Stuck != "" && (c.want == "" || i > 60) {
						t.Fatalf("%d s after the cure: %+v", i, got)
					}
				}
			})
		})
	}
}
