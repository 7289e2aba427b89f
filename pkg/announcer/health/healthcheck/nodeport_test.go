package healthcheck

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

var clusterIP = netip.MustParseAddrPort("10.96.0.7:80")

// restrictedOwner is like suspectedOwner, but the Service has source ranges, and a pod on each node.
// Only its second port has a node port.
func restrictedOwner(t *testing.T) plan.Snapshot {
	s := suspectedOwner(t, plan.ReportSuspected, "n1 n2 n3")
	svc := &s.Services[0]
	svc.Restricted = true
	svc.Ports = slices.Insert(svc.Ports, 0, plan.Port{Protocol: plan.TCP, Number: 25})
	svc.Bypass = &plan.Bypass{NodePorts: map[uint16]uint16{80: 30080}, ClusterIPs: []netip.Addr{netip.MustParseAddr("fd00::7"), clusterIP.Addr()}}
	for i := range s.Members {
		s.Members[i].Proxy = plan.ProxyAnswers
		s.Nodes[i].Addresses = []netip.Addr{netip.MustParseAddr("2001:db8::1"), address(i + 1), address(i + 51)}
	}
	return s
}

func TestRestrictedServiceIsProbedAtEachNodesNodePort(t *testing.T) {
	s := restrictedOwner(t)
	verdicts := plan.Decide(s)
	to := netip.AddrPortFrom(address(100), 80)
	is := func(got Target, node int, clusterIP netip.AddrPort) bool {
		return got.To == to && got.MAC == s.Members[node-1].Links[0].MAC && got.Detour == Detour{netip.AddrPortFrom(address(node), 30080), clusterIP}
	}
	if o := Owners(s, verdicts)[0]; len(o.Targets) != 1 || !is(o.Targets[0], 1, clusterIP) || o.Evidence.To != to {
		t.Errorf("the owner is %+v", o)
	}
	sus := Suspects(s, verdicts)[0]
	if !is(sus.Targets[0], 1, clusterIP) || len(sus.Controls) != 1 || !is(sus.Controls[0].Target, 3, netip.AddrPort{}) {
		t.Errorf("the suspect is %+v", sus)
	}
	if port := SYNPorts(s, verdicts)[0]; port != 0 {
		t.Errorf("a new IP would be probed at port %d", port)
	}
	s.Members[2].Proxy = ""
	if sus := Suspects(s, verdicts)[0]; len(sus.Controls) > 0 {
		t.Errorf("a node without kube-proxy is a control: %+v", sus.Controls)
	}
}

func TestRestrictedServicesThatAreNotProbed(t *testing.T) {
	for want, change := range map[string]func(*plan.Snapshot, *plan.Service){
		"no node port":         func(_ *plan.Snapshot, svc *plan.Service) { svc.Bypass = nil },
		"admit no IPv4 client": func(_ *plan.Snapshot, svc *plan.Service) { svc.Closed = svc.Addresses },
		"never answered on n1": func(s *plan.Snapshot, _ *plan.Service) { s.Members[0].Proxy = "" },
		"n1 has no IPv4":       func(s *plan.Snapshot, _ *plan.Service) { s.Nodes[0].Addresses = s.Nodes[0].Addresses[:1] },
		"no IPv4 cluster IP":   func(_ *plan.Snapshot, svc *plan.Service) { svc.Bypass.ClusterIPs = svc.Bypass.ClusterIPs[:1] },
		"no pod on n1": func(_ *plan.Snapshot, svc *plan.Service) {
			svc.Bypass.InternalLocal, svc.Endpoints.Ready = true, []string{"n2", "n3"}
		},
	} {
		s := restrictedOwner(t)
		change(&s, &s.Services[0])
		verdicts, to := plan.Decide(s), netip.AddrPortFrom(address(100), 80)
		if _, why := DetourThrough(s, &s.Services[0], to, "n1"); !strings.Contains(why, want) {
			t.Errorf("the reason is %q, want %q", why, want)
		}
		if o, suspects := Owners(s, verdicts)[0], Suspects(s, verdicts); len(o.Targets)+len(suspects) > 0 || o.Evidence.To.IsValid() {
			t.Errorf("%s: n2 probes %+v and %+v", want, o, suspects)
		}
		s.Node = "n1"
		if _, accepts := Evidence(s, verdicts, to); accepts || CanClear(s, verdicts) {
			t.Errorf("%s: n1 would accept a failure report, or wait to be cleared", want)
		}
	}
}

func TestNodePortsAreProbedOnlyIfNoOpenServiceCanProveAFault(t *testing.T) {
	for name, test := range map[string]struct {
		address  int // of the open Service
		affinity bool
		want     []int // the probed IPs; negative at a node port
	}{
		"it can prove a fault": {address: 101, want: []int{101}},
		"it cannot":            {address: 101, affinity: true, want: []int{-100, 101}},
		"it shares the IP":     {address: 100, want: []int{100}},
	} {
		s := restrictedOwner(t)
		open := s.Services[0]
		open.Name, open.Restricted, open.Bypass, open.Affinity = "www", false, nil, test.affinity
		open.Ports = []plan.Port{{Protocol: plan.TCP, Number: 443}}
		open.Addresses, open.Homes = []netip.Addr{address(test.address)}, config.Homes{{Address: address(test.address), Node: "n1"}}
		s.Services = append(s.Services, open)
		verdicts := plan.Decide(s)
		for _, targets := range [][]Target{Owners(s, verdicts)[0].Targets, Suspects(s, verdicts)[0].Targets} {
			var got []int
			for _, target := range targets {
				last := int(target.To.Addr().As4()[3])
				if target.NodePort.IsValid() {
					last = -last
				}
				got = append(got, last)
			}
			if slices.Sort(got); !slices.Equal(got, test.want) {
				t.Errorf("%s: n2 probes %v, want %v", name, got, test.want)
			}
		}
	}
}

func TestPeerCheckAtANodePort(t *testing.T) {
	for name, test := range map[string]struct {
		nodePort, clusterIP, control PortResult // Silent unless given
		onHost, rankedDown           bool
		want                         plan.ReportKind
	}{
		"both fail":                     {control: Open, want: plan.ReportAccused},
		"no node port answers":          {},
		"the node port is closed":       {clusterIP: Open, control: Open},
		"a firewall rejects it":         {nodePort: Rejected, clusterIP: Open, control: Open},
		"the cluster IP's pod refuses":  {clusterIP: Closed, control: Open},
		"the node port's pod refuses":   {nodePort: Closed, control: Open},
		"a firewall rejects both":       {nodePort: Rejected, clusterIP: Rejected, control: Open, want: plan.ReportAccused},
		"a pod on the host refuses":     {nodePort: Rejected, clusterIP: Rejected, control: Open, onHost: true},
		"no rules, and pod on the host": {nodePort: Rejected, control: Open, onHost: true, want: plan.ReportAccused},
		"still no rules":                {nodePort: Rejected, onHost: true, rankedDown: true},
		"the cluster IP is back":        {clusterIP: Open, rankedDown: true, want: plan.ReportCleared},
	} {
		s := restrictedOwner(t)
		s.Services[0].Local, s.Services[0].HostNetwork = true, test.onHost
		suspect := Suspects(s, plan.Decide(s))[0]
		suspect.RankedDown = test.rankedDown
		var w PeerCheck
		w.Update(suspect)
		now := time.Unix(0, 0)
		for range slowThreshold {
			now = now.Add(maxBaselineInterval)
			round, _ := w.Next(now)
			targets := slices.Repeat([]PortResult{DetourResult(test.nodePort, test.clusterIP)}, len(round.Targets))
			w.Record(now, round, append(targets, slices.Repeat([]PortResult{test.control}, len(round.Controls))...), true)
		}
		if r, _ := w.Report(); r.Kind != test.want || (r.Kind == plan.ReportAccused && r.Target.Addr() != address(100)) {
			t.Errorf("%s: got %+v, want %q", name, r, test.want)
		}
	}
}

func TestForwardingCheckAtANodePort(t *testing.T) {
	type results struct{ nodePort, clusterIP, control PortResult }
	for name, test := range map[string]struct {
		before, now     results
		suspicion       plan.ReportKind // while the announcer runs
		endsHold        bool            // otherwise, while the kubelet responds
		probesClusterIP bool
	}{
		"healthy":                         {before: results{nodePort: Open}, now: results{Open, Open, Open}},
		"both fail":                       {results{nodePort: Open}, results{control: Open}, plan.ReportSuspected, true, true},
		"no node port answers any more":   {results{nodePort: Open}, results{}, plan.ReportSuspected, false, true},
		"the node port closes":            {results{nodePort: Open}, results{clusterIP: Open, control: Open}, "", false, true},
		"only the node's own pod refuses": {results{nodePort: Open}, results{Closed, Open, Open}, "", false, true},
		"the cluster IP is no baseline":   {results{clusterIP: Open}, results{control: Open}, plan.ReportUnanswered, false, true},
	} {
		for _, away := range []bool{false, true} {
			s := restrictedOwner(t)
			o := Owners(s, plan.Decide(s))[0]
			var c ForwardingCheck
			var now time.Time
			var ended, probedClusterIP bool
			run := func(r results) {
				for range 2 * failureThreshold {
					now = now.Add(maxBaselineInterval)
					syns, _ := c.Next(now, o)
					round := PeerRound{syns, c.Controls(o)}
					outcome := r.nodePort
					probedClusterIP = syns[0].ClusterIP.IsValid()
					if probedClusterIP {
						outcome = DetourResult(r.nodePort, r.clusterIP)
					}
					targets := slices.Repeat([]PortResult{outcome}, len(syns))
					result := round.ForwardingResult(append(targets, slices.Repeat([]PortResult{r.control}, len(round.Controls))...))
					result.Kubernetes = Open
					_, ended = c.Record(now, o, result)
				}
			}
			run(test.before)
			if away {
				o.Away, o.Controls = true, Suspects(s, plan.Decide(s))[0].Controls
			}
			run(test.now)
			if away && ended != test.endsHold {
				t.Errorf("%s: the hold ends: %t", name, ended)
			}
			if r, _ := c.Report(o); !away && (r.Kind != test.suspicion || probedClusterIP != test.probesClusterIP) {
				t.Errorf("%s: the report is %+v, and the cluster IP is probed: %t", name, r, probedClusterIP)
			}
		}
	}
}
