package monitoring

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/promql/promqltest"
	"github.com/prometheus/prometheus/rules"
)

const alertsFile = "../../manifests/monitoring/alerts.yaml"

// A scenario is 90 minutes of samples, one per minute, and the expected state of an alert at the end.
type scenario struct {
	what, alert, series string
	fires               []string // the sorted summaries; empty if the alert must not fire
}

var scenarios = []scenario{
	{"nine of ten addresses", "CCMBaremetalPoolAlmostFull", `
		ccm_baremetal_pool_addresses{pool="a",family="IPv4"} 10x90
		ccm_baremetal_pool_addresses_used{pool="a",family="IPv4"} 9x90
		ccm_baremetal_pool_addresses{pool="b",family="IPv4"} 10x90
		ccm_baremetal_pool_addresses_used{pool="b",family="IPv4"} 8x90`, []string{"90 % of the IPv4 addresses of pool a are in use"}},
	{"a pool of one address is full on purpose", "CCMBaremetalPoolAlmostFull", `
		ccm_baremetal_pool_addresses{pool="a",family="IPv4"} 1x90
		ccm_baremetal_pool_addresses_used{pool="a",family="IPv4"} 1x90`, nil},
	{"a pool that is empty by itself", "CCMBaremetalPoolExhausted", `
		ccm_baremetal_pool_addresses{pool="a",family="IPv6"} 0x90
		ccm_baremetal_pool_addresses_used{pool="a",family="IPv6"} 0x90`, nil},
	{"the last address is given out", "CCMBaremetalPoolExhausted", `
		ccm_baremetal_pool_addresses{pool="a",family="IPv4"} 10x90
		ccm_baremetal_pool_addresses_used{pool="a",family="IPv4"} 9x30 10x59`, nil},
	{"a Service waits for one of two full pools", "CCMBaremetalPoolExhausted", `
		ccm_baremetal_pool_addresses{pool="a",family="IPv4"} 10x90
		ccm_baremetal_pool_addresses_used{pool="a",family="IPv4"} 10x90
		ccm_baremetal_pool_addresses{pool="a",family="IPv6"} 256x90
		ccm_baremetal_pool_addresses_used{pool="a",family="IPv6"} 10x90
		ccm_baremetal_pool_addresses{pool="b",family="IPv4"} 1x90
		ccm_baremetal_pool_addresses_used{pool="b",family="IPv4"} 1x90
		ccm_baremetal_pool_services_waiting{pool="a"} _x30 1x59`, []string{"pool a has no IPv4 address left, and a Service waits for one"}},
	{"Services wait", "CCMBaremetalServicesWaiting", `
		ccm_baremetal_services_waiting{reason="PoolExhausted"} 2x90`, []string{"2 Services are waiting for an address: PoolExhausted"}},
	{"Services waited for a moment", "CCMBaremetalServicesWaiting", `
		ccm_baremetal_services_waiting{reason="PoolExhausted"} 0x82 2x5`, nil},
	{"a configuration was refused", "CCMBaremetalConfigurationStale", `
		ccm_baremetal_config_stale{instance="a"} 1x90`, []string{"the configuration was refused, and an older one is active"}},
	{"it was mended", "CCMBaremetalConfigurationStale", `
		ccm_baremetal_config_stale{instance="a"} 1x80 0x9`, nil},
	{"two that do not lead", "CCMBaremetalWithoutLeader", `
		leader_election_master_status{name="ccm-baremetal",instance="a"} 0x90
		leader_election_master_status{name="ccm-baremetal",instance="b"} 0x90`, []string{"ccm-baremetal has no leader: new Services get no address"}},
	{"none at all", "CCMBaremetalWithoutLeader", `
		up 1x90`, []string{"ccm-baremetal has no leader: new Services get no address"}},
	{"one of two leads", "CCMBaremetalWithoutLeader", `
		leader_election_master_status{name="ccm-baremetal",instance="a"} 0x90
		leader_election_master_status{name="ccm-baremetal",instance="b"} 1x90`, nil},
	{"the token has expired", "CCMBaremetalMetal3Unavailable", `
		ccm_baremetal_metal3_up{instance="a"} 1x30 0x59
		ccm_baremetal_metal3_hosts{instance="a"} 5x90`, []string{"the controller cannot read the BareMetalHosts, so it cannot detect hosts that are powered off or removed"}},
	{"the hosts have moved away", "CCMBaremetalMetal3Unavailable", `
		ccm_baremetal_metal3_up{instance="a"} 1x90
		ccm_baremetal_metal3_hosts{instance="a"} 5x30 0x59`, []string{"the controller cannot read the BareMetalHosts, so it cannot detect hosts that are powered off or removed"}},
	{"the management cluster restarts", "CCMBaremetalMetal3Unavailable", `
		ccm_baremetal_metal3_up{instance="a"} 1x84 0x5
		ccm_baremetal_metal3_hosts{instance="a"} 5x90`, nil},
	{"two nodes report one of two addresses", "AnnouncerNobodyAnnounces", `
		announcer_unannounced{address="192.0.2.1",reason="NextHop",instance="a"} 1x90
		announcer_unannounced{address="192.0.2.1",reason="NextHop",instance="b"} 1x90
		announcer_unannounced{address="192.0.2.2",reason="NextHop",instance="b"} 1x90`, []string{"2 addresses are not announced by any node: NextHop"}},
	{"no announcer is ready", "AnnouncerNoneReady", `
		announcer_ready{instance="a"} 0x90`, []string{"no announcer is ready"}},
	{"one of two is ready", "AnnouncerNoneReady", `
		announcer_ready{instance="a"} 0x90
		announcer_ready{instance="b"} 1x90`, nil},
	{"a stranger answers", "AnnouncerAddressConflict", `
		announcer_layer2_conflict{address="192.0.2.1",link="eth0",mac="02:00:00:00:00:01",node="",cause="stranger"} 1x90`,
		[]string{"02:00:00:00:00:01 also responds to ARP or NDP for 192.0.2.1 (stranger)"}},
	{"the stranger has gone", "AnnouncerAddressConflict", `
		announcer_layer2_conflict{address="192.0.2.1",link="eth0",mac="02:00:00:00:00:01",node="",cause="stranger"} 1x80 stale`, nil},
	{"one of three is not a member", "AnnouncerMembersMissing", `
		announcer_members{instance="a"} 2x90
		announcer_members{instance="b"} 2x90
		kube_daemonset_status_desired_number_scheduled{daemonset="announcer"} 3x90`, []string{"an announcer sees 2 gossip members, fewer than the DaemonSet should have"}},
	{"another DaemonSet is larger", "AnnouncerMembersMissing", `
		announcer_members{instance="a"} 3x90
		kube_daemonset_status_desired_number_scheduled{daemonset="announcer"} 3x90
		kube_daemonset_status_desired_number_scheduled{daemonset="other"} 9x90`, nil},
	{"a hardening file", "AnnouncerNodeNotForwarding", `
		announcer_forwarding_fault{cause="net.ipv4.ip_forward",instance="n1"} 1x90
		announcer_forwarding_fault{cause="unanswered",instance="n1"} 0x90`, []string{"n1 does not forward traffic to Services: net.ipv4.ip_forward"}},
	{"a firewall was repaired", "AnnouncerNodeNotForwarding", `
		announcer_forwarding_fault{cause="unanswered",instance="n1"} 1x80 0x9`, nil},
	{"a move each minute for ten addresses", "AnnouncerAddressesWander", `
		announcer_move_causes_total{cause="machine silent",instance="a"} 0+1x90
		announcer_addresses{reason="Owner",instance="a"} 10x90`, []string{"60 address moves in an hour: more than three per address"}},
	{"a drain of a node with everything", "AnnouncerAddressesWander", `
		announcer_move_causes_total{cause="drained",instance="a"} 0x60 10x29
		announcer_addresses{reason="Owner",instance="a"} 10x90`, nil},
	{"nodes have rebooted in turn", "AnnouncerAddressesUneven", `
		announcer_addresses{reason="Owner",instance="n1"} 22x90
		announcer_addresses{reason="NotOwner",instance="n1"} 8x90
		announcer_surplus_addresses{instance="n1"} 12x90
		announcer_addresses{reason="Owner",instance="n2"} 8x90
		announcer_surplus_addresses{instance="n2"} 4x90
		announcer_surplus_addresses{instance="n3"} 0x90`, []string{"one node could give 12 addresses to nodes that have fewer: run kubectl baremetal rebalance"}},
	{"one node has a few more", "AnnouncerAddressesUneven", `
		announcer_addresses{reason="Owner",instance="n1"} 13x90
		announcer_surplus_addresses{instance="n1"} 3x90`, nil},
	{"one node has both addresses", "AnnouncerAddressesUneven", `
		announcer_addresses{reason="Owner",instance="n1"} 2x90
		announcer_surplus_addresses{instance="n1"} 1x90`, nil},
	{"a router is silent", "AnnouncerBGPSessionDown", `
		announcer_bgp_session_up{peer="tor-a",instance="n1"} 0x90
		announcer_bgp_session_up{peer="tor-b",instance="n1"} 1x90`, []string{"n1 has no BGP session with tor-a"}},
	{"a node is drained", "AnnouncerBGPSessionDown", `
		announcer_bgp_session_up{peer="tor-a",instance="n1"} 1x10 stale`, nil},
	{"a session came back", "AnnouncerBGPSessionDown", `
		announcer_bgp_session_up{peer="tor-a",instance="n1"} 0x80 1x9`, nil},
	{"no node has a session", "AnnouncerNoBGPSession", `
		announcer_bgp_unadvertised_addresses{instance="n1"} 0x80 2x9
		announcer_bgp_unadvertised_addresses{instance="n2"} 0x80 2x9`, []string{"2 addresses have no route: none of their nodes has a BGP session"}},
	{"one node has none", "AnnouncerNoBGPSession", `
		announcer_bgp_session_up{peer="tor-a",instance="n1"} 0x90
		announcer_bgp_unadvertised_addresses{instance="n1"} 0x90`, nil},
	{"frr-k8s refuses a node's configuration", "AnnouncerBGPRoutesStuck", `
		announcer_bgp_routes_stuck{peer="tor-a",instance="n1"} 0x80 1x9
		announcer_bgp_routes_stuck{peer="tor-b",instance="n1"} 0x80 1x9
		announcer_bgp_routes_stuck{peer="tor-a",instance="n2"} 0x90`, []string{"routes cannot change on n1: new Services get no route from there, and old routes stay"}},
	{"one reload has failed", "AnnouncerBGPRoutesStuck", `
		announcer_bgp_routes_stuck{peer="tor-a",instance="n1"} 0x88 1 1`, nil},
	{"a router has no BFD", "AnnouncerBFDDown", `
		announcer_bgp_session_up{peer="tor-a",instance="n1"} 1x90
		announcer_bgp_session_up{peer="tor-b",instance="n1"} 1x90
		announcer_bgp_bfd_up{peer="tor-a",instance="n1"} 0x90
		announcer_bgp_bfd_up{peer="tor-b",instance="n1"} 1x90`, []string{"n1 has no BFD with tor-a: if the node dies, its routes stay for the hold time"}},
	{"BGP is down too, or the node is drained", "AnnouncerBFDDown", `
		announcer_bgp_session_up{peer="tor-a",instance="n1"} 0x90
		announcer_bgp_bfd_up{peer="tor-a",instance="n1"} 0x90
		announcer_bgp_bfd_up{peer="tor-a",instance="n2"} 0x90`, nil},
	{"an announcer crashes again and again", "AnnouncerKeepsFailing", `
		announcer_standing_in{owner="n1",instance="n2"} _x69 3 3 stale _ 3 3 stale _ 3 stale
		announcer_standing_in{owner="n1",instance="n3"} _x69 1 1 stale`, []string{"other nodes stood in for the announcer on n1 in 5 of the last 30 minutes"}},
	{"a rollout", "AnnouncerKeepsFailing", `
		announcer_standing_in{owner="n1",instance="n2"} _x79 3 3 stale
		announcer_standing_in{owner="n2",instance="n3"} _x81 3 3 stale
		announcer_standing_in{owner="n3",instance="n1"} _x83 3 3 stale`, nil},
	{"the kernel refuses the table", "AnnouncerTableNotInPlace", `
		announcer_datapath_ok{instance="n1"} 0x90
		announcer_datapath_ok{instance="n2"} 1x90`, []string{"the announcer on n1 cannot apply its nftables rules"}},
	{"an announcer starts", "AnnouncerTableNotInPlace", `
		announcer_datapath_ok{instance="n1"} 1x86 0 0 1`, nil},
	{"a node dies", "CCMBaremetalNodeDied", `
		ccm_baremetal_dead_node_reports_total{verdict="Dead",instance="a"} 0x80 1x9`, []string{"a node has died in the last 15 minutes"}},
	{"one died long ago, and one only seemed to", "CCMBaremetalNodeDied", `
		ccm_baremetal_dead_node_reports_total{verdict="Dead",instance="a"} 0x10 1x79
		ccm_baremetal_dead_node_reports_total{verdict="PortAnswers",instance="a"} 0x80 1x9`, nil},
	{"a firewall hides the nodes from the controller", "CCMBaremetalDeadNodeNotMarked", `
		ccm_baremetal_dead_node_reports_total{verdict="Dead",instance="a"} 0x90
		ccm_baremetal_dead_node_reports_total{verdict="NeverReached",instance="a"} 0x80 1x9`,
		[]string{"announcers reported a dead node, but its pods kept getting requests: NeverReached"}},
	{"the other replica marks them", "CCMBaremetalDeadNodeNotMarked", `
		ccm_baremetal_dead_node_reports_total{verdict="Dead",instance="b"} 0x80 1x9
		ccm_baremetal_dead_node_reports_total{verdict="NeverReached",instance="a"} 0x80 1x9`, nil},
	{"port 7957 is closed", "CCMBaremetalDeadNodesUnwatched", `
		ccm_baremetal_dead_node_witnesses{instance="a"} 0x90
		ccm_baremetal_dead_node_watched_nodes{instance="a"} 4x90
		announcer_ready{instance="n1"} 1x90`, []string{"no announcer reports to the controller, so the pods of a dead node would keep getting requests"}},
	{"marking is off", "CCMBaremetalDeadNodesUnwatched", `
		ccm_baremetal_dead_node_witnesses{instance="a"} 0x90
		ccm_baremetal_dead_node_watched_nodes{instance="a"} 0x90
		announcer_ready{instance="n1"} 1x90`, nil},
	{"there are no announcers", "CCMBaremetalDeadNodesUnwatched", `
		ccm_baremetal_dead_node_witnesses{instance="a"} 0x90
		ccm_baremetal_dead_node_watched_nodes{instance="a"} 4x90`, nil},
	{"others announce a pool", "AnnouncerNobodyAnnounces", `
		announcer_addresses{reason="AnnouncedByOthers",instance="a"} 3x90`, nil},
	{"one has not followed", "AnnouncerConfigurationsDiffer", `
		announcer_config_info{hash="1",instance="a"} 1x90
		announcer_config_info{hash="1",instance="b"} 1x90
		announcer_config_info{hash="2",instance="c"} 1x90`, []string{"announcers have 2 different active configurations"}},
	{"all have the same", "AnnouncerConfigurationsDiffer", `
		announcer_config_info{hash="1",instance="a"} 1x90
		announcer_config_info{hash="1",instance="b"} 1x90`, nil},
}

func TestAlerts(t *testing.T) {
	for _, s := range scenarios {
		t.Run(s.alert+"/"+s.what, func(t *testing.T) {
			if got := play(t, s); !slices.Equal(got, s.fires) {
				t.Errorf("fires %q, want %q", got, s.fires)
			}
		})
	}
}

// Each alert needs a case in which it fires, and one in which it does not.
func TestEveryAlertHasScenarios(t *testing.T) {
	seen := map[string]int{}
	for _, s := range scenarios {
		if len(s.fires) > 0 {
			seen[s.alert] |= 1
		} else {
			seen[s.alert] |= 2
		}
	}
	for _, g := range groups(t, load(t, "")) {
		for _, r := range g.Rules() {
			if seen[r.Name()] != 3 {
				t.Errorf("%s: scenarios %b", r.Name(), seen[r.Name()])
			}
		}
	}
}

func load(t *testing.T, series string) *promqltest.LazyLoader {
	t.Helper()
	loader, err := promqltest.NewLazyLoader("load 1m\n"+strings.TrimLeft(series, "\n")+"\n", promqltest.LazyLoaderOpts{
		EnableAtModifier: true, EnableNegativeOffset: true,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = loader.Close() })
	return loader
}

func groups(t *testing.T, loader *promqltest.LazyLoader) []*rules.Group {
	t.Helper()
	var all map[string]*rules.Group
	loader.WithSamplesTill(time.Unix(0, 0), func(err error) {
		if err != nil {
			t.Fatal(err)
		}
		m := rules.NewManager(&rules.ManagerOptions{
			QueryFunc:  rules.EngineQueryFunc(loader.QueryEngine(), loader.Storage()),
			Appendable: loader.Storage(), Context: context.Background(),
			NotifyFunc: func(context.Context, string, ...*rules.Alert) {},
			Logger:     slog.New(slog.DiscardHandler), Parser: parser.NewParser(parser.Options{}),
		})
		loaded, errs := m.LoadGroups(time.Minute, labels.EmptyLabels(), "", nil, false, alertsFile)
		if len(errs) > 0 {
			t.Fatal(errs)
		}
		all = loaded
	})
	var sorted []*rules.Group
	for _, name := range slices.Sorted(maps.Keys(all)) {
		sorted = append(sorted, all[name])
	}
	return sorted
}

// play returns the sorted summaries of the scenario's alert that fire at the end.
func play(t *testing.T, s scenario) (summaries []string) {
	t.Helper()
	for _, a := range firing(t, s.series) {
		if a.Labels.Get("alertname") == s.alert {
			summaries = append(summaries, a.Annotations.Get("summary"))
		}
	}
	slices.Sort(summaries)
	return summaries
}

// firing evaluates the rules on series each minute, and returns the alerts that fire at the end.
func firing(t *testing.T, series string) []*rules.Alert {
	t.Helper()
	loader := load(t, series)
	all := groups(t, loader)
	for _, g := range all {
		for _, r := range g.Rules() {
			r.(*rules.AlertingRule).SetRestored(true)
		}
	}
	for at := time.Unix(0, 0).UTC(); !at.After(time.Unix(0, 0).Add(88 * time.Minute)); at = at.Add(time.Minute) {
		loader.WithSamplesTill(at, func(err error) {
			if err != nil {
				t.Fatal(err)
			}
			for _, g := range all {
				g.Eval(loader.Context(), at)
			}
		})
	}
	var fire []*rules.Alert
	for _, g := range all {
		for _, r := range g.Rules() {
			if r.LastError() != nil {
				t.Error(fmt.Errorf("%s: %w", r.Name(), r.LastError()))
			}
			for _, a := range r.(*rules.AlertingRule).ActiveAlerts() {
				if a.State == rules.StateFiring {
					fire = append(fire, a)
				}
			}
		}
	}
	return fire
}
