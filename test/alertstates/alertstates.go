// Package alertstates records the real metrics of a program before and after a change of the
// cluster, in the golden file testdata/alert_states.txt. TestAlertsOnRealMetrics in tools/monitoring
// evaluates the shipped rules on these files. It is in another module, because it needs Prometheus.
package alertstates

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/golden"
)

// Samples contains the value of each series at one time.
type Samples map[string]string

// Scrape adds the series that handler serves, with the label instance.
func (s Samples) Scrape(t testing.TB, instance string, handler http.Handler) {
	t.Helper()
	page := httptest.NewRecorder()
	request := httptest.NewRequest(http.MethodGet, "/metrics", nil)
	request.RemoteAddr = "127.0.0.1:1024" // needs no token
	handler.ServeHTTP(page, request)
	if page.Code != http.StatusOK {
		t.Fatalf("scrape %s: %s", instance, page.Body)
	}
	for _, m := range sampleLine.FindAllStringSubmatch(page.Body.String(), -1) {
		labels := strings.TrimSuffix(fmt.Sprintf("instance=%q,%s", instance, m[2]), ",")
		s[m[1]+"{"+labels+"}"] = m[3]
	}
}

var (
	sampleLine = regexp.MustCompile(`(?m)^(\w+)(?:\{(.*)\})? (\S+)$`)
	word       = regexp.MustCompile(`\w+`)
)

// State is a cluster that has been in one state for a while, and then in another.
type State struct {
	Name          string
	Before, After Samples

	// Alerts lists all alerts that must fire in the end, sorted and separated by spaces. An alert
	// with the label reason is written as NAME/REASON.
	Alerts string
}

// Check compares states with the golden file. To keep that file short, it omits the metrics that
// rulesFile does not mention, and counters that stay at 0.
func Check(t testing.TB, rulesFile string, states []State) {
	t.Helper()
	rules, err := os.ReadFile(rulesFile)
	if err != nil {
		t.Fatal(err)
	}
	mentioned := word.FindAllString(string(rules), -1)
	var sections []string
	for _, s := range states {
		lines := []string{"state: " + s.Name, "alerts: " + cmp.Or(s.Alerts, "none")}
		all := Samples{}
		maps.Copy(all, s.Before)
		maps.Copy(all, s.After)
		for _, series := range slices.Sorted(maps.Keys(all)) {
			name, _, _ := strings.Cut(series, "{")
			idleCounter := strings.HasSuffix(name, "_total") && all[series] == "0"
			if slices.Contains(mentioned, name) && !idleCounter {
				// This is the notation of promtool: one sample per minute, and _ for none.
				lines = append(lines, fmt.Sprintf("%s %sx60 %sx30", series, cmp.Or(s.Before[series], "_"), cmp.Or(s.After[series], "_")))
			}
		}
		sections = append(sections, strings.Join(lines, "\n")+"\n")
	}
	golden.Check(t, "testdata/alert_states.txt", strings.Join(sections, "\n"))
}
