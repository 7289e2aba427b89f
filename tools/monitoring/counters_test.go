package monitoring

import (
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
)

// Prometheus computes no increase for a series that first appears with a non-zero count. So each
// counter that a rule or panel reads must be exported as 0 at startup, with every label value that
// occurs in any test.
func TestCountersOfRulesAndPanelsStartAtZero(t *testing.T) {
	all, atStart := metrics(t), seriesOf(t, "metrics_at_start.txt")
	later := seriesOf(t, "metrics.txt")
	checked := map[string]bool{}
	for _, expression := range expressions(t) {
		expr, err := parser.NewParser(parser.Options{}).ParseExpr(expression)
		if err != nil {
			t.Fatal(err)
		}
		for _, matchers := range parser.ExtractSelectors(expr) {
			name := matchers[slices.IndexFunc(matchers, func(m *labels.Matcher) bool { return m.Name == "__name__" })].Value
			if kind := all[strings.TrimSuffix(name, "_bucket")].kind; kind == "counter" || kind == "histogram" {
				checked[name] = true
			}
		}
	}
	for name := range checked {
		if strings.HasPrefix(name, "announcer_traffic_") {
			continue // one series per address and node would be too many: see docs/monitoring.md
		}
		if len(atStart[name]) == 0 {
			t.Errorf("%s is missing when its program starts", name)
		}
		for _, series := range slices.Concat(slices.Collect(maps.Keys(atStart[name])), slices.Collect(maps.Keys(later[name]))) {
			if value := atStart[name][series]; value != "0" {
				t.Errorf("%s starts at %q, want 0", series, value)
			}
		}
	}
	if len(checked) == 0 {
		t.Error("no rule or panel reads a counter")
	}
}

// expressions returns the PromQL expressions of all alert rules and dashboard panels.
func expressions(t *testing.T) (all []string) {
	t.Helper()
	for _, g := range groups(t, load(t, "")) {
		for _, r := range g.Rules() {
			all = append(all, r.Query().String())
		}
	}
	for _, p := range panels(t) {
		for _, target := range p.Targets {
			all = append(all, target.Expr)
		}
	}
	return all
}

// seriesOf reads the golden metrics pages with the given file name below pkg. It returns the values
// by metric and series.
func seriesOf(t *testing.T, file string) map[string]map[string]string {
	t.Helper()
	values := map[string]map[string]string{}
	err := filepath.WalkDir("../../pkg", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.Name() != file {
			return err
		}
		for line := range strings.Lines(read(t, path)) {
			if strings.HasPrefix(line, "#") {
				continue
			}
			space := strings.LastIndex(line, " ")
			series := line[:space]
			name, _, _ := strings.Cut(series, "{")
			if values[name] == nil {
				values[name] = map[string]string{}
			}
			values[name][series] = strings.TrimSpace(line[space:])
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return values
}
