package frrhost_test

import (
	"crypto/sha256"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

// sidecarReport is the content of the files that a fake reload.py writes. It does not write the
// file of an empty field.
type sidecarReport struct {
	session string // FRR's state of the session with tor
	result  string // "ok", or the error of the reload
}

func (sh *shared) report(r sidecarReport) {
	files := map[string]string{}
	if r.session != "" {
		files["state.json"] = fmt.Sprintf(`{"at": %d, "bgp": {"default": {"192.0.2.1": {"bgpState": %q}}}}`, time.Now().Unix(), r.session)
	}
	if r.result != "" {
		files["result.json"] = fmt.Sprintf(`{"hash": "%x", "error": %q}`, sha256.Sum256([]byte(sh.conf())), strings.TrimPrefix(r.result, "ok"))
	}
	for name, text := range files {
		if err := os.WriteFile(sh.path(name), []byte(text), 0o644); err != nil {
			sh.t.Fatal(err)
		}
	}
}

func TestOnlyLastingFailuresMakeRoutesStuck(t *testing.T) {
	working := sidecarReport{"Established", "ok"}
	for name, c := range map[string]struct {
		before, during sidecarReport
		seconds        int
		want           string // part of the reason; empty if the routes are never stuck
	}{
		"failed reloads":         {working, sidecarReport{"Established", "FRR differs"}, 120, "FRR could not apply its configuration: FRR differs"},
		"one failed reload":      {working, sidecarReport{"Established", "FRR differs"}, 5, ""},
		"reload.py has exited":   {working, sidecarReport{}, 120, "does reload.py run"},
		"the sidecar restarts":   {working, sidecarReport{}, 40, ""},
		"the sidecar starts":     {sidecarReport{}, sidecarReport{}, 120, ""},
		"FRR's daemons start":    {sidecarReport{}, sidecarReport{"Idle", "FRR is not ready"}, 120, ""},
		"FRR applies each route": {working, working, 120, ""},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, d *shared) {
				s := d.speaker(given)
				s.Set(peerings(nil))
				pass(time.Second)
				d.report(c.before)
				for i := range c.seconds {
					if i%10 == 0 { // new routes do not restart the wait
						s.Set(peerings(routes(fmt.Sprintf("203.0.113.%d/32", i))))
					}
					pass(time.Second)
					d.report(c.during)
					got := session(s, "tor")
					if stuck := got.Stuck != ""; stuck && c.want == "" || !stuck && c.want != "" && i > 65 {
						t.Fatalf("after %d s: %+v", i, got)
					}
				}
				if got := session(s, "tor"); !strings.Contains(got.Stuck, c.want) {
					t.Errorf("got %+v", got)
				}

				d.report(working)
				pass(time.Second)
				if got := session(s, "tor"); got.Stuck != "" {
					t.Errorf("after the cure: %+v", got)
				}
			})
		})
	}
}
