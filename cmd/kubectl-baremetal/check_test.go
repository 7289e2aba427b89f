package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"regexp"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/test/samples"
)

// checking starts a fake announcer and returns its URL. found adjusts the probe result for each
// interface.
func checking(t *testing.T, p debugapi.Plan, found func(*debugapi.CheckedLink)) string {
	server := httptest.NewServer(probing(p, found))
	t.Cleanup(server.Close)
	return server.URL
}

// probing returns a fake announcer that serves p and the results of probing as a client. found
// adjusts the result for each interface. It can probe no pod, and through no other node.
func probing(p debugapi.Plan, found func(*debugapi.CheckedLink)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		questions, err := debugapi.ParseCheckQuery(r.URL.Query())
		if err != nil {
			samples.PagesOf(p, nil)(w, r)
			return
		}
		var checks []debugapi.Check
		for _, q := range questions {
			c := debugapi.Check{Address: q.Address}
			if v := (plan.Outcome{Verdicts: p.Verdicts}).Verdict(q.Address); q.AsClient && len(v.Services) > 0 {
				l := debugapi.CheckedLink{
					Name: "eth0", OwnerMAC: "own", Answers: []debugapi.Responder{{MAC: "own", Node: v.Owner}}, Hello: true,
					Ports: []debugapi.CheckedPort{{Service: v.Services[0], Port: 80, State: debugapi.PortOpen}},
				}
				found(&l)
				addCounts(l.Ports)
				c.Owner, c.Links = v.Owner, []debugapi.CheckedLink{l}
			}
			checks = append(checks, c)
		}
		_ = json.NewEncoder(w).Encode(checks)
	}
}

// addCounts sets the counts of each port that has none, as if all its SYNs had ended in its State.
func addCounts(ports []debugapi.CheckedPort) {
	const syns = 9
	for i, p := range ports {
		if p.Sent > 0 || p.State == debugapi.PortNotTried {
			continue
		}
		ports[i].Sent = syns
		switch p.State {
		case debugapi.PortOpen:
			ports[i].Opened = syns
		case debugapi.PortClosed:
			ports[i].Refused = syns
		}
	}
}

func TestCheckNamesTheStepAndTheCause(t *testing.T) {
	type link = debugapi.CheckedLink
	kubeconfig := newAPI(t).serve(t)
	for name, test := range map[string]struct {
		found        func(*link)
		says, doctor string
		fails        bool
	}{
		"served":        {func(*link) {}, `ok +owner +n\d announces it on eth0\nok +arp .*\nok +tcp/80 +shop/s1 opens`, "ok", false},
		"no data path":  {func(l *link) { l.Ports[0].State = debugapi.PortSilent }, `fail +tcp/80 .*no reply.*\n.*not be located.*\n.*service proxy`, "warn", true},
		"closed":        {func(l *link) { l.Ports[0].State = debugapi.PortClosed }, `refused.*\n.*not be located.*\n.*targetPort`, "warn", true},
		"ARP filtered":  {func(l *link) { l.Answers = nil }, `fail +arp .*\n.*not known\n.*ARP inspection`, "warn", true},
		"second holder": {func(l *link) { l.Answers = append(l.Answers, debugapi.Responder{MAC: "x"}) }, `fail +arp +x \(no node\)`, "warn", true},
		"proxy ARP":     {func(l *link) { l.Answers[0] = debugapi.Responder{MAC: "x"} }, `warn +arp .*\n.*proxy ARP`, "warn", false},
		"isolated": {func(l *link) { l.Answers, l.Hello, l.Ports[0].State = nil, false, debugapi.PortSilent },
			`warn +arp .*\n.*not known(?s:.*isolated.*)\nunknown +tcp/80`, "warn", false},
		"only UDP": {func(l *link) {
			l.Ports[0] = debugapi.CheckedPort{Service: "shop/s1", State: debugapi.PortNotTried, Why: "it has no TCP port"}
		}, `unknown +tcp +shop/s1 is not probed: it has no TCP port`, "unknown", false},
	} {
		flags := []string{"--kubeconfig", kubeconfig, "--announcer-url", checking(t, samples.Plan(t), test.found)}
		out, err := command(t, append(flags, "check", "s1", "-n", "shop")...)
		if !regexp.MustCompile(`^192.0.2.101  shop/s1\n(?s:.*)`+test.says).MatchString(out) || (err != nil) != test.fails {
			t.Errorf("%s: %v\n%s", name, err, out)
		}
		if out, _ := command(t, append(flags, "doctor")...); !regexp.MustCompile(test.doctor + ` +clients`).MatchString(out) {
			t.Errorf("%s: doctor says\n%s", name, out)
		}
	}
}

func TestCheckChoosesAddresses(t *testing.T) {
	flags := []string{"check", "--kubeconfig", newAPI(t).serve(t), "--announcer-url", checking(t, samples.Plan(t), func(*debugapi.CheckedLink) {})}
	for _, test := range []struct {
		args []string
		want int // the number of IPs; negative for an error
	}{{nil, 4}, {[]string{"-n", "web"}, 0}, {[]string{"192.0.2.102"}, 1}, {[]string{"shop/s0"}, 1}, {[]string{"s0"}, -1}, {[]string{"192.0.2.9"}, -1}} {
		out, err := command(t, append(flags, test.args...)...)
		if got := len(regexp.MustCompile(`(?m)^192`).FindAllString(out, -1)); got != max(test.want, 0) || (err != nil) != (test.want < 0) {
			t.Errorf("%v: %v\n%s", test.args, err, out)
		}
	}
}

func TestCheckReportsThatNoProbeWasSent(t *testing.T) {
	p := samples.Plan(t)
	out, err := command(t, "check", "shop/s1", "--kubeconfig", newAPI(t).serve(t), "--announcer-url", samples.Announcer(t, func(int) debugapi.Plan { return p }))
	if !regexp.MustCompile(`unknown +ask +n\d sent no probe`).MatchString(out) || err == nil {
		t.Errorf("%v\n%s", err, out)
	}
}
