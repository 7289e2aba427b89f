package gather

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
)

// outcome is the result of a probe, as a fake announcer reports it.
type outcome string

const (
	opens     outcome = "opens"
	refused   outcome = "refused"
	timesOut  outcome = "times out"
	notProbed outcome = "not probed"
	tooSlow   outcome = "too slow"
	httpErr   outcome = "the request fails"
)

// fakeResult returns the result of nine attempts.
func fakeResult(service string, o outcome) debugapi.CheckedPort {
	p := debugapi.CheckedPort{Service: service, Port: 80, State: debugapi.PortSilent, Sent: 9}
	switch o {
	case opens:
		p.State, p.Opened = debugapi.PortOpen, p.Sent
	case refused:
		p.State, p.Refused = debugapi.PortClosed, p.Sent
	case notProbed:
		return p.NotTried("it has source ranges, and no node port")
	case tooSlow:
		return p.NotTried(debugapi.TooSlow)
	case timesOut, httpErr:
	}
	return p
}

// fakeCheck returns a result for q in which every probe has the outcome o.
func fakeCheck(q debugapi.Question, o outcome) debugapi.Check {
	c := debugapi.Check{Address: q.Address}
	result := fakeResult("shop/"+q.Address.String(), o)
	if q.AsClient {
		l := debugapi.CheckedLink{Name: "eth0", OwnerMAC: "m", Ports: []debugapi.CheckedPort{result}}
		if o != timesOut {
			l.Answers = []debugapi.Responder{{MAC: "m"}}
		}
		c.Owner, c.Links = "n1", []debugapi.CheckedLink{l}
	}
	for _, node := range q.Through {
		c.Through = append(c.Through, debugapi.CheckedNode{Node: node, Heard: true, Ports: []debugapi.CheckedPort{result}})
	}
	for _, node := range q.PodsOn {
		c.Pods = append(c.Pods, debugapi.CheckedPod{
			Service: result.Service, Port: 80, Node: node, Why: result.Why, Sent: result.Sent, Opened: result.Opened, Refused: result.Refused,
		})
	}
	return c
}

// outcomesOf returns the distinct outcomes in the stored answers.
func outcomesOf(probes []model.Probe) string {
	var all []string
	add := func(sent, opened, reset int) {
		switch {
		case sent == 0:
			all = append(all, string(notProbed))
		case opened == sent:
			all = append(all, string(opens))
		case reset == sent:
			all = append(all, string(refused))
		default:
			all = append(all, string(timesOut))
		}
	}
	for _, probe := range probes {
		c := probe.Compared["n2"]
		for _, p := range c.AddressPorts() {
			add(p.Sent, p.Opened, p.Refused)
		}
		for _, p := range c.Pods {
			add(p.Sent, p.Opened, p.Refused)
		}
		if slices.ContainsFunc(probe.Check.Value.Links, debugapi.CheckedLink.QueryTimedOut) {
			all = append(all, string(timesOut))
		}
	}
	slices.Sort(all)
	return strings.Join(slices.Compact(all), ", ")
}

// probeTenAddresses has n2 probe ten IPs and their pods. outcomes has one element per HTTP request,
// and the last one repeats. The second result lists the requests: "10a" probes ten addresses, and
// "4ap" four addresses and their pods.
func probeTenAddresses(t *testing.T, rd reading, edit func(*plan.Service), outcomes []outcome) ([]model.Probe, string) {
	var requests []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		questions, err := debugapi.ParseCheckQuery(r.URL.Query())
		if err != nil {
			t.Error(err)
			return
		}
		o := outcomes[min(len(requests), len(outcomes)-1)]
		request := fmt.Sprint(len(questions))
		if questions[0].AsClient {
			request += "a"
		}
		if len(questions[0].PodsOn) > 0 {
			request += "p"
		}
		requests = append(requests, request)
		if o == httpErr {
			http.Error(w, "restarting", http.StatusInternalServerError)
			return
		}
		var checks []debugapi.Check
		for _, q := range questions {
			checks = append(checks, fakeCheck(q, o))
		}
		_ = json.NewEncoder(w).Encode(checks)
	}))

	probes := make([]model.Probe, 10)
	var questions []*probeSet
	for i := range probes {
		address := netip.AddrFrom4([4]byte{192, 0, 2, byte(100 + i)})
		svc := plan.Service{Namespace: "shop", Name: address.String(), Addresses: []netip.Addr{address}}
		svc.Ports = []plan.Port{{Protocol: plan.TCP, Number: 80}}
		svc.Endpoints.Ready = []string{"n3"}
		if edit != nil {
			edit(&svc)
		}
		rd.m.Reports.Snapshot.Services = append(rd.m.Reports.Snapshot.Services, svc)
		probes[i].Compared = map[string]debugapi.Check{}
		q := debugapi.Question{Address: address, AsClient: true, Through: []string{"n3"}, PodsOn: []string{"n3"}}
		questions = append(questions, &probeSet{Question: q, probe: &probes[i]})
	}
	rd.runProbes(t.Context(), cluster.AnnouncerAt(server.URL, time.Minute), map[string][]*probeSet{"n2": questions})
	server.Close()
	return probes, strings.Join(requests, " ")
}

func TestTimeoutsAreRepeatedAFewAtATime(t *testing.T) {
	for name, test := range map[string]struct {
		outcomes []outcome
		deadNode string
		requests string
		want     outcome
	}{
		"all is well":                        {[]outcome{opens}, "", "10ap", opens},
		"a refusal is no timeout":            {[]outcome{refused}, "", "10ap", refused},
		"the timeouts were temporary":        {[]outcome{timesOut, opens}, "", "10ap 4ap 4ap 2ap", opens},
		"the announcer was too slow at once": {[]outcome{tooSlow, opens}, "", "10ap 4ap 4ap 2ap", opens},
		"the announcer stays too slow":       {[]outcome{timesOut, tooSlow}, "", "10ap 4ap 4ap 2ap 1ap", notProbed},
		"it is fast enough for one IP":       {[]outcome{tooSlow, tooSlow, tooSlow, tooSlow, timesOut}, "", "10ap 4ap 4ap 2ap 1ap", notProbed + ", " + timesOut},
		"too slow, and the node is dead":     {[]outcome{tooSlow}, "n3", "10ap", notProbed},
		"the fault is real":                  {[]outcome{timesOut}, "", "10ap 4ap 6ap", timesOut},
		"the repetition fails":               {[]outcome{timesOut, httpErr}, "", "10ap 4ap", notProbed},
		"the pods are on a dead node":        {[]outcome{timesOut}, "n3", "10ap", timesOut},
		"an unrelated node is dead":          {[]outcome{timesOut, opens}, "n4", "10ap 4ap 4ap 2ap", opens},
	} {
		t.Run(name, func(t *testing.T) {
			rd := reading{m: &model.Cluster{}}
			if test.deadNode != "" {
				rd.m.Reports.Plan.Outages = []debugapi.Outage{{Node: test.deadNode, Cause: plan.CauseMachineSilent}}
			}
			probes, requests := probeTenAddresses(t, rd, nil, test.outcomes)
			if got := outcomesOf(probes); got != string(test.want) || requests != test.requests {
				t.Errorf("got %q after the requests %q, want %q after %q", got, requests, test.want, test.requests)
			}
		})
	}
}

func TestPodsAreProbedOnlyIfTheirAddressLeavesDoubt(t *testing.T) {
	for name, test := range map[string]struct {
		edit     func(*plan.Service)
		outcomes []outcome
		requests string
		pods     int
	}{
		"the address works":       {nil, []outcome{opens}, "10a", 0},
		"the address refuses":     {nil, []outcome{refused}, "10a 10p", 1},
		"the address times out":   {nil, []outcome{timesOut}, "10a 10p 4ap 6ap", 1},
		"source ranges":           {nil, []outcome{notProbed, opens}, "10a 10p", 1},
		"affinity":                {func(svc *plan.Service) { svc.Affinity = true }, []outcome{opens}, "10a 10p", 1},
		"only UDP":                {func(svc *plan.Service) { svc.Ports = nil }, []outcome{notProbed}, "10a", 0},
		"the announcer is broken": {nil, []outcome{httpErr}, "10a", 0},
	} {
		t.Run(name, func(t *testing.T) {
			rd := reading{scope: Scope{PodsAfterFailure: true}, m: &model.Cluster{}}
			probes, requests := probeTenAddresses(t, rd, test.edit, test.outcomes)
			if pods := probes[0].Compared["n2"].Pods; requests != test.requests || len(pods) != test.pods {
				t.Errorf("got %d pods after the requests %q, want %d after %q", len(pods), requests, test.pods, test.requests)
			}
		})
	}
}

// Two pods share a node, so the repetition probes both. The healthy one then times out for the
// first time.
func TestRepetitionChangesOnlyTimeouts(t *testing.T) {
	pod := func(target string, opened int) debugapi.CheckedPod {
		return debugapi.CheckedPod{Node: "n1", Target: netip.MustParseAddrPort(target), Sent: 5, Opened: opened}
	}
	c := debugapi.Check{Pods: []debugapi.CheckedPod{pod("10.244.1.2:80", 5), pod("10.244.1.3:80", 0)}}
	again := debugapi.Check{Pods: []debugapi.CheckedPod{pod("10.244.1.2:80", 0), pod("10.244.1.3:80", 5)}}
	replaceTimeouts(&c, model.KnownIf(again, nil))
	if slices.ContainsFunc(c.Pods, debugapi.CheckedPod.TimedOut) {
		t.Errorf("got %+v, want no timeout", c.Pods)
	}
}
