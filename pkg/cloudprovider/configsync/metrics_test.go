package configsync

import (
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"k8s.io/component-base/metrics"

	"github.com/ccm-baremetal/ccm-baremetal/internal/subnet"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const info = `# HELP ccm_baremetal_config_info [ALPHA] Hash of the active configuration; absent without one.
# TYPE ccm_baremetal_config_info gauge
ccm_baremetal_config_info{hash="0123456789ab"} 1
`

const stale = `# HELP ccm_baremetal_config_stale [ALPHA] Whether the newest configuration was refused and an older one applies.
# TYPE ccm_baremetal_config_stale gauge
ccm_baremetal_config_stale `

const waiting = `# HELP ccm_baremetal_pool_subnet_waiting [ALPHA] Whether a pool with host parts has no subnet, or the choice of subnet is ambiguous.
# TYPE ccm_baremetal_pool_subnet_waiting gauge
ccm_baremetal_pool_subnet_waiting{family="IPv4",pool="lan"} 0
ccm_baremetal_pool_subnet_waiting{family="IPv6",pool="lan"} 1
`

func TestMetrics(t *testing.T) {
	states := []subnet.State{{Pool: "lan", Family: config.IPv4, Verdict: subnet.InUse}, {Pool: "lan", Family: config.IPv6, Verdict: subnet.SecondPrefix}}
	k := NewReconciler(&File{}, &target{}, slog.New(slog.DiscardHandler))
	registry := metrics.NewKubeRegistry()
	registry.CustomMustRegister(k.Collector())
	for _, step := range []struct {
		do   func()
		want string
	}{
		{func() {}, stale + "0\n"},
		{func() { k.apply(subnet.Resolution{Config: config.Config{Hash: "0123456789ab"}}) }, info + stale + "0\n"},
		{func() { k.markRefused(errors.New("no")) }, info + stale + "1\n"},
		{func() { k.markCurrent() }, info + stale + "0\n"},
		{func() { k.update(subnet.Resolution{States: states}) }, stale + "0\n" + waiting},
	} {
		step.do()
		if err := testutil.GatherAndCompare(registry, strings.NewReader(step.want)); err != nil {
			t.Error(err)
		}
		if problems, err := testutil.GatherAndLint(registry); err != nil || len(problems) > 0 {
			t.Errorf("promlint: %v, %v", problems, err)
		}
	}
}
