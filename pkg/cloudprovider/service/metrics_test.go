package service

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/component-base/metrics"

	"github.com/ccm-baremetal/ccm-baremetal/internal/lbrequest"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
)

var stable = []string{"ccm_baremetal_pool_addresses", "ccm_baremetal_pool_addresses_used", "ccm_baremetal_pool_addresses_cooling",
	"ccm_baremetal_pool_services_waiting", "ccm_baremetal_services_waiting", "ccm_baremetal_services_moving", "ccm_baremetal_service_patches_total",
	"ccm_baremetal_duplicate_addresses_total", "ccm_baremetal_status_repairs_total", "ccm_baremetal_restored_services",
	"ccm_baremetal_services_single_stack_fallback"}

// The two metrics whose values depend on timing.
const (
	latencyText = `# HELP ccm_baremetal_allocation_latency_seconds [ALPHA] Time from a Service becoming a LoadBalancer to its first address.
# TYPE ccm_baremetal_allocation_latency_seconds histogram
`
	decisionsText = `# HELP ccm_baremetal_decisions_total [ALPHA] Allocation decisions, by reason.
# TYPE ccm_baremetal_decisions_total counter
`
)

// described fails the test unless registry has a metric with the HELP and TYPE lines in want.
func described(t *testing.T, registry metrics.KubeRegistry, want string) {
	t.Helper()
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, f := range families {
		all = append(all, fmt.Sprintf("# HELP %s %s\n# TYPE %[1]s %[3]s\n", f.GetName(), f.GetHelp(), strings.ToLower(f.GetType().String())))
	}
	if !slices.Contains(all, want) {
		t.Errorf("no\n%samong\n%s", want, strings.Join(all, ""))
	}
}

// tools/monitoring checks that the counters in its rules and panels appear in this golden file.
func TestMetricsAtStart(t *testing.T) {
	registry := metrics.NewKubeRegistry()
	registry.MustRegister(lead(t, newAPIServer(), pool(3)).Latency())
	page, err := os.Open("testdata/metrics_at_start.txt")
	if err != nil {
		t.Fatal(err)
	}
	defer page.Close()
	if err := testutil.GatherAndCompare(registry, page); err != nil {
		t.Error(err)
	}
}

func TestLatencyIsThatOfTheFirstAddress(t *testing.T) {
	api := newAPIServer()
	created := func(ago time.Duration) func(*v1.Service) {
		return func(svc *v1.Service) {
			svc.CreationTimestamp = metav1.NewTime(time.Now().Add(-ago).Truncate(time.Second))
		}
	}
	api.create(lb("old", created(time.Hour))) // before there was a leader
	api.create(lb("served", given(time.Hour, "192.0.2.12")))
	l := lead(t, api, pool(3))
	registry := metrics.NewKubeRegistry()
	registry.MustRegister(l.Latency())
	api.awaitAddress(t, "web/old")
	api.create(lb("new", created(0)))
	api.awaitAddress(t, "web/new")
	l.settle(t)
	l.stop() // a sample is counted after its write, and Run waits for the writers
	families, err := registry.Gather()
	if err != nil || len(families) != 1 {
		t.Fatalf("%v, %v", families, err)
	}
	h := families[0].GetMetric()[0].GetHistogram()
	if n, sum := h.GetSampleCount(), h.GetSampleSum(); n != 2 || sum < 3598 || sum > 3600+patience.Seconds() {
		t.Errorf("an hour and next to nothing: %d samples make %v s", n, sum)
	}
	described(t, registry, latencyText)
	if problems, err := testutil.GatherAndLint(registry); err != nil || len(problems) > 0 {
		t.Errorf("promlint: %v, %v", problems, err)
	}
}

func TestMetrics(t *testing.T) {
	api := newAPIServer()
	api.create(lb("restored", given(time.Hour, "192.0.2.10")))
	api.create(lb("late", given(time.Minute, "192.0.2.10")))
	l := lead(t, api, "pools:\n- name: public\n  addresses: [192.0.2.10-192.0.2.11]\n- name: six\n  addresses: [\"2001:db8::/64\"]\n")
	eventually(t, "web/late has moved", func() bool { return api.address(t, "web/late") == "192.0.2.11" })
	api.create(lb("waiting"))
	api.awaitReason(t, "web/waiting", "PoolExhausted")
	// Until web/late has released its old IP, the next refusal would name it and be rewritten later.
	eventually(t, "all work is done", func() bool { return l.unfinished.Load() == 0 })
	api.create(lb("picky", func(svc *v1.Service) { svc.Spec.LoadBalancerIP = "192.0.2.10" }))
	api.awaitReason(t, "web/picky", "AddressInUse")
	api.create(lb("astray", func(svc *v1.Service) { svc.Annotations = map[string]string{lbrequest.AnnotationPool: "six"} }))
	api.awaitReason(t, "web/astray", "FamilyUnavailable")
	eventually(t, "all is counted", func() bool { return l.counts.patched(written) == 4 && l.counts.duplicates.Load() == 1 })
	registry := metrics.NewKubeRegistry()
	registry.CustomMustRegister(l.Collector())
	golden, err := os.Open("testdata/metrics.txt")
	if err != nil {
		t.Fatal(err)
	}
	defer golden.Close()
	// The number of decisions depends on how events were batched.
	if err := testutil.GatherAndCompare(registry, golden, stable...); err != nil {
		t.Error(err)
	}
	described(t, registry, decisionsText)
	decided := l.counts.decisionsByReason()
	if decided[ipam.Allocated] < 2 || decided[ipam.PoolExhausted] < 1 || decided[ipam.FamilyUnavailable] < 1 || len(decided) != 4 {
		t.Errorf("decisions: %v", decided)
	}
	if problems, err := testutil.GatherAndLint(registry); err != nil || len(problems) > 0 {
		t.Errorf("promlint: %v, %v", problems, err)
	}
}
