package monitoring

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/rules"
)

type panel struct {
	ID                 int
	Title, Description string
	Targets            []struct{ Expr string }
}

func panels(t *testing.T) []panel {
	t.Helper()
	var dashboard struct {
		Panels     []panel
		Templating struct{ List []struct{ Name string } }
	}
	if err := json.Unmarshal([]byte(read(t, "../../manifests/monitoring/dashboard.json")), &dashboard); err != nil {
		t.Fatal(err)
	}
	if len(dashboard.Panels) == 0 || !slices.Contains(dashboard.Templating.List, struct{ Name string }{"cluster"}) {
		t.Fatal("the dashboard has no panels, or no variable cluster")
	}
	return dashboard.Panels
}

func TestDashboardUsesMetricsThatExist(t *testing.T) {
	all, ids := metrics(t), map[int]bool{}
	for _, p := range panels(t) {
		if ids[p.ID] || len(p.Targets) == 0 || p.Description == "" {
			t.Errorf("panel %q has the number of another, shows nothing, or has no description", p.Title)
		}
		ids[p.ID] = true
		for _, target := range p.Targets {
			exists(t, all, p.Title, target.Expr)
		}
	}
}

func TestDashboardShowsOneCluster(t *testing.T) {
	isCluster := func(m *labels.Matcher) bool { return m.String() == `cluster="$cluster"` }
	for _, p := range panels(t) {
		for _, target := range p.Targets {
			expr, err := parser.NewParser(parser.Options{}).ParseExpr(target.Expr)
			if err != nil {
				t.Fatal(err)
			}
			for _, matchers := range parser.ExtractSelectors(expr) {
				if !slices.ContainsFunc(matchers, isCluster) {
					t.Errorf("%s mixes clusters: %s", p.Title, target.Expr)
				}
			}
		}
	}
}

func TestDashboardTablesShowWhatIsWhere(t *testing.T) {
	loader := load(t, `
		announcer_announced{address="192.0.2.1",link="eth0",instance="n1"} 1 1 stale
		announcer_announced{address="192.0.2.1",link="eth0",instance="n2"} _ _ 1
		announcer_announced{address="192.0.2.1",link="eth0",instance="n9",cluster="far"} 1x2
		announcer_bgp_advertised_prefixes{peer="tor",family="IPv4",instance="n1"} 2x2
		announcer_bgp_advertised_prefixes{peer="tor",family="IPv6",instance="n1"} 1x2
		announcer_bgp_wanted_prefixes{peer="tor",instance="n1"} 3x2
		announcer_bgp_wanted_prefixes{peer="tor",instance="n2"} 3x2`)
	now := time.Unix(120, 0)
	loader.WithSamplesTill(now, func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	})
	for _, tt := range []struct {
		panel         int
		cluster, want string
	}{
		{0, "", `{address="192.0.2.1", instance="n2", link="eth0"} => 1`},
		{0, "far", `{address="192.0.2.1", instance="n9", link="eth0"} => 1`},
		{1, "", `{instance="n1", peer="tor"} => 3` + "\n" + `{instance="n2", peer="tor"} => 0`},
	} {
		p := panels(t)[tt.panel]
		query := strings.ReplaceAll(p.Targets[0].Expr, "$cluster", tt.cluster)
		rows, err := rules.EngineQueryFunc(loader.QueryEngine(), loader.Storage())(t.Context(), query, now)
		if got := strings.ReplaceAll(rows.String(), " @[120000]", ""); err != nil || got != tt.want {
			t.Errorf("%s in cluster %q: got %s, %v; want %s", p.Title, tt.cluster, got, err, tt.want)
		}
	}
}
