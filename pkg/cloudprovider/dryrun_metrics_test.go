package cloudprovider

import (
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"k8s.io/component-base/metrics"
	"k8s.io/component-base/metrics/testutil"

	"github.com/ccm-baremetal/ccm-baremetal/internal/dryrun"
)

func TestBlockedWritesAreCounted(t *testing.T) {
	filter := dryrun.New(slog.New(slog.DiscardHandler))
	for range 2 {
		r, err := http.NewRequest(http.MethodPatch, "https://api/api/v1/namespaces/a/services/b/status", http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := filter.Wrap(http.DefaultTransport).RoundTrip(r); err == nil {
			t.Fatal("it was sent")
		}
	}
	registry := metrics.NewKubeRegistry()
	registry.CustomMustRegister(&dryRunCollector{filter: filter})
	const want = `# HELP ccm_baremetal_withheld_writes_total [ALPHA] Writes skipped in a dry run; absent otherwise.
# TYPE ccm_baremetal_withheld_writes_total counter
ccm_baremetal_withheld_writes_total{resource="services/status",verb="patch"} 2
`
	if err := testutil.GatherAndCompare(registry, strings.NewReader(want)); err != nil {
		t.Error(err)
	}
}
