package main

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	coordination "k8s.io/api/coordination/v1"
	v1 "k8s.io/api/core/v1"
	discovery "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/samples"
)

const (
	userPath     = "/api/v1/namespaces/kube-system/configmaps/ccm-baremetal"
	acceptedPath = userPath + "-accepted"
)

// says runs a plugin command, and checks that its output and error contain each of parts. A part
// that starts with "!" must be absent. It returns the output, in which whitespace is collapsed.
func says(t *testing.T, flags []string, line string, parts ...string) string {
	t.Helper()
	out, err := command(t, append(strings.Fields(line), flags...)...)
	out = strings.Join(strings.Fields(fmt.Sprint(out, " error: ", err)), " ")
	for _, part := range parts {
		if text, never := strings.CutPrefix(part, "!"); strings.Contains(out, text) == never {
			t.Errorf("%s, want %q:\n%s", line, part, out)
		}
	}
	return out
}

// Kubernetes has not detected the failure yet: n3 is Ready, has a ready announcer and holds the
// Lease.
func TestCommandsNameADeadNode(t *testing.T) {
	now, a, p := time.Now(), newAPI(t), samples.Plan(t)
	entries := samples.Night(now)
	died := entries[len(entries)-1]
	p.World.Members = p.World.Members[:2]
	p.Outages = []debugapi.Outage{{Node: "n3", Cause: died.Cause, Since: died.Time, Addresses: []netip.Addr{died.Addresses[0].Address}}}
	samples.Redecide(t, &p)
	a.objects[leasePath] = coordination.Lease{Spec: coordination.LeaseSpec{
		HolderIdentity: new("n3_0a"), LeaseDurationSeconds: new(int32(3600)), RenewTime: new(metav1.NowMicro()),
	}}
	a.lastHeartbeat(2, died.Time)
	url := samples.ByNode(t, samples.Frozen(t), samples.PagesOf(p, entries), samples.Frozen(t))
	// A stall of this process would make n2 look unreachable, so the timeout is long. All commands
	// wait for it concurrently; t.Parallel would run only a few at a time.
	flags := []string{"--kubeconfig", a.serve(t), "--announcer-url", url, "--request-timeout", "12s"}
	var commands sync.WaitGroup
	defer commands.Wait()
	first := "n3: machine silent since " + output.Clock(died.Time, now) + "; its 1 address is on n2"
	for line, parts := range map[string][]string{
		"status":                         {"nodes warn " + first, "2 of 3 ready; missing on n3", "the leader was on n3", "!readyz"},
		"doctor":                         {"Something does not work", "ok. warn nodes " + first, "unreachable: n3", "!NTP", "!3 of 3"},
		"members":                        {first},
		"pools":                          {first},
		"check 192.0.2.101":              {first},
		"bgp":                            {first},
		"rebalance":                      {first, "!waiting"},
		"drain n2 --dry-run":             {first},
		"drain n3":                       {first, "node n3: drained, its announcer is gone node n3: may be rebooted error: <nil>"},
		"services -o wide":               {first, "!d announcing"}, // since the move, not for days
		"explain 192.0.2.101":            {first, "last move " + output.Clock(died.Time, now) + ", n3 -> n2, machine silent error: <nil>"},
		"history":                        {first, "n1 -> n3, drained: 192.0.2.101 (shop/s1)", "The journal of n3 could not be read: no answer within 12s"},
		"history s2 -n shop":             {first, "n2 -> nobody, no endpoints", "!drained"},
		"history --node n1":              {first, "n1: drain requested", "!no endpoints"},
		"history 192.0.2.101 --since 1h": {first, "n3 -> n2", "!drained"},
		"history 192.0.2.999":            {"error: ", "neither an address nor a Service"},
		"ui --once":                      {"<!doctype", ">nodes: " + first, "Probed 0 of 2", "<circle", "!readyz"},
		"dump -f " + filepath.Join(t.TempDir(), "dump"): {"", "error: <nil>"},
	} {
		commands.Go(func() {
			if out := says(t, flags, line, parts...); !strings.HasPrefix(out, parts[0]) {
				t.Errorf("%s does not begin with %q:\n%s", line, parts[0], out)
			}
		})
	}
}

func TestStatusDoesNotVouchForFrozenAnnouncers(t *testing.T) {
	a := newAPI(t)
	services := a.objects["/api/v1/services"].(v1.ServiceList)
	a.objects["/api/v1/services"] = v1.ServiceList{Items: services.Items[:1]}
	url := samples.ByNode(t, samples.Frozen(t), samples.Frozen(t), samples.Frozen(t))
	says(t, []string{"--kubeconfig", a.serve(t), "--announcer-url", url}, "status", "nodes unknown", "no answer within 3s", "services unknown")
}

func TestStatusSaysWhatIsAmiss(t *testing.T) {
	text := func(text string) v1.ConfigMap {
		return v1.ConfigMap{Data: map[string]string{config.ConfigMapKey: text}}
	}
	both := func(more string) func(*api, *debugapi.Plan) {
		return func(a *api, _ *debugapi.Plan) {
			a.objects[userPath], a.objects[acceptedPath] = text(samples.Document+more), text(samples.Document+more)
		}
	}
	web := func(a *api) *v1.Service { return &a.objects["/api/v1/services"].(v1.ServiceList).Items[0] }
	noEndpoints := func(endpoints ...discovery.Endpoint) func(*api, *debugapi.Plan) {
		return func(a *api, _ *debugapi.Plan) {
			c := &web(a).Status.Conditions[1]
			c.Status, c.Reason = metav1.ConditionFalse, string(plan.NoEndpoints)
			slice := discovery.EndpointSlice{ObjectMeta: meta("shop", "web-1"), Endpoints: endpoints}
			slice.Labels = map[string]string{discovery.LabelServiceName: "web"}
			a.objects["/apis/discovery.k8s.io/v1/endpointslices"] = discovery.EndpointSliceList{Items: []discovery.EndpointSlice{slice}}
		}
	}
	for _, c := range []struct {
		line, want string
		edit       func(*api, *debugapi.Plan)
	}{
		{"status", "has no key config.yaml; its keys: my.yaml", func(a *api, _ *debugapi.Plan) {
			a.objects[userPath] = v1.ConfigMap{Data: map[string]string{"my.yaml": samples.Document}}
		}},
		{"status", "was refused as a mass change", func(a *api, _ *debugapi.Plan) {
			refused, _ := config.Load([]byte(samples.Document + "# more\n"))
			accepted := text(samples.Document)
			accepted.Annotations = map[string]string{config.AnnotationRefused: refused.Hash}
			a.objects[userPath], a.objects[acceptedPath] = text(samples.Document+"# more\n"), accepted
		}},
		{"status", "services.allowMassChange is on", both("services: {allowMassChange: true}\n")},
		{"status", "without these keys of a later release: services.magic", both("services: {magic: true}\n")},
		{"status", "2 of ours, 1 not served, 1 without pods; probed 0 of 2", noEndpoints()},
		{"status", "2 of ours, 2 not served", noEndpoints(discovery.Endpoint{})},
		{"status --install-namespace kube-system", "but in lb -> use --install-namespace lb services fail no installation was read; not served", func(a *api, _ *debugapi.Plan) {
			delete(a.objects, "/apis/apps/v1/namespaces/kube-system/daemonsets/announcer")
			a.objects["/apis/apps/v1/daemonsets"] = appsv1.DaemonSetList{Items: []appsv1.DaemonSet{{ObjectMeta: meta("lb", "announcer")}}}
		}},
		{"services", "NOT OURS ADDRESSES WHY shop/web - its loadBalancerClass is example.com/lb", func(a *api, _ *debugapi.Plan) {
			web(a).Spec.LoadBalancerClass, web(a).Status = new("example.com/lb"), v1.ServiceStatus{}
		}},
		{"status", "kubectl baremetal undrain n2", func(a *api, _ *debugapi.Plan) {
			a.objects["/api/v1/nodes"].(v1.NodeList).Items[1].Annotations = map[string]string{config.AnnotationDrain: "true"}
		}},
		{"status", "n3 has 4 addresses, n2 has 0 -> kubectl baremetal rebalance moves 2 addresses", func(_ *api, p *debugapi.Plan) { *p = planWithHomes(t, 0) }},
		{"status", "versions warn announcers v1 on n1, v2 on n2; plugin", func(a *api, _ *debugapi.Plan) {
			pods := []v1.Pod{announcerPod("n1"), announcerPod("n2")}
			for i, image := range []string{"registry.test:5000/announcer:v1", "announcer:v2@sha256:00"} {
				pods[i].Spec.Containers = []v1.Container{{Name: "announcer", Image: image}}
			}
			a.objects["/api/v1/namespaces/kube-system/pods"] = v1.PodList{Items: pods}
		}},
		{"services", "from n2, eth0; 192.0.2.101 has just moved to n3", func(_ *api, p *debugapi.Plan) { *p = planWithHomes(t, 0) }},
		{"status", "its kubelet is back, but no announcer answers at its Node's InternalIP 192.0.2.13", func(_ *api, p *debugapi.Plan) {
			p.Outages = []debugapi.Outage{{Node: "n3", Cause: plan.CauseMachineSilent, Since: time.Now().Add(-time.Hour)}}
		}},
		{"members", "n3: LinkDown (its interface for the address is down)", func(_ *api, p *debugapi.Plan) {
			p.World.Members[2].Links[0].Up = false
			samples.Redecide(t, p)
		}},
		{"doctor", "does not work with BGP if a router hashes on ports: shop/web", func(a *api, _ *debugapi.Plan) {
			web(a).Spec.SessionAffinity, web(a).Status.Conditions[1].Reason = v1.ServiceAffinityClientIP, "BGP"
		}},
		{"drain n2", "node n2: drained, except for 192.0.2.101 (shop/s1)", func(_ *api, p *debugapi.Plan) {
			p.World.Services[1].Local, p.World.Members[1].Draining = true, true
			samples.Redecide(t, p)
		}},
		{"drain n2", "node n2: drained, it announces nothing", func(_ *api, p *debugapi.Plan) {
			p.World.Members[1].Draining, p.Answering = true, nil
		}},
	} {
		a, p := newAPI(t), samples.Plan(t)
		c.edit(a, &p)
		says(t, []string{"--kubeconfig", a.serve(t), "--announcer-url", samples.Announcer(t, func(int) debugapi.Plan { return p })}, c.line, c.want)
	}
}

func TestRebalanceWaitsForANodeThatSettles(t *testing.T) {
	a := newAPI(t)
	url := samples.Announcer(t, func(int) debugapi.Plan {
		p := planWithHomes(t, 0)
		p.World.Members[0].Settling, p.World.Nodes[0].Labels = true, nil
		return p
	})
	says(t, []string{"--kubeconfig", a.serve(t), "--announcer-url", url}, "rebalance --settle-timeout 1s", "waiting: node n1 is still settling", "so nothing was moved")
	if writes := a.writes(); len(writes) > 0 {
		t.Errorf("it wrote %v", writes)
	}
}
