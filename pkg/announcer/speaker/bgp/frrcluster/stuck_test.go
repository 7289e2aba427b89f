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
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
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

func TestStuckSessionLosesTheFamiliesOfWhichNoWantedRouteRuns(t *testing.T) {
	const (
		v4, otherV4, v6 = "198.51.100.1/32", "198.51.100.2/32", "2001:db8:1::1/128"
		rejected        = "failed: multiple asns specified"
	)
	running := func(prefixes ...string) string {
		text := "router bgp 64500\n"
		for _, p := range prefixes {
			text += "  network " + p + "\n"
		}
		return text
	}
	dualStack := func(p *config.Peer) { p.Families = []config.Family{config.IPv4, config.IPv6} }
	all := []string{v4, otherV4, v6}
	for name, c := range map[string]struct {
		refuseWrites bool
		state        map[string]any // nil if there is no FRRNodeState
		wanted       []string
		lost         string
	}{
		"a rejected object":          {false, state(rejected, running()), all, "[{r1 IPv4} {r1 IPv6}]"},
		"refused writes":             {true, state("success", running()), all, "[{r1 IPv4} {r1 IPv6}]"},
		"only an old route runs":     {true, state("success", running(otherV4)), []string{v4}, "[{r1 IPv4}]"},
		"one IPv4 route runs":        {true, state("success", running(v4)), all, "[{r1 IPv6}]"},
		"each family has a route":    {false, state(rejected, running(v4, v6)), all, "[]"},
		"no route is wanted":         {false, state(rejected, running()), nil, "[]"},
		"reports only lag":           {false, state("success", running()), all, "[]"},
		"the routes are not visible": {true, nil, all, "[]"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				api := newAPI(true)
				api.put(sessionPath, session("Established", "N/A"))
				if c.state != nil {
					api.put(statePath, c.state)
				}
				if c.refuseWrites {
					api.refuse = errors.New("multiple hold times specified")
				}
				s := newSpeaker(t, api)
				defer s.Close()
				want := []plan.Peering{peering(dualStack, c.wanted...)}
				s.Set(want)
				var outage bgp.Outage
				wantLostAfter := func(seconds int, lost string) {
					t.Helper()
					for range seconds {
						time.Sleep(time.Second)
						if outage.Step(time.Now(), want, s.Sessions()) {
							t.Fatal("NoSession is set")
						}
					}
					if got := fmt.Sprint(outage.Lost(time.Now())); got != lost {
						t.Fatalf("after %d s more, %s is lost, want %s: %+v", seconds, got, lost, s.Sessions())
					}
				}
				wantLostAfter(170, "[]")
				wantLostAfter(10, c.lost)
				wantLostAfter(300, c.lost)

				api.set(func() { api.refuse = nil })
				api.put(statePath, state("success", running(all...)))
				wantLostAfter(5, "[]")
			})
		})
	}
}
