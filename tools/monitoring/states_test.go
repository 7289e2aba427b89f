package monitoring

import (
	"cmp"
	"path"
	"slices"
	"strings"
	"testing"
)

// The programs' own tests record these states, with package test/alertstates.
func TestAlertsOnRealMetrics(t *testing.T) {
	const leader = `leader_election_master_status{name="ccm-baremetal"} 1x90` + "\n" // comes from client-go
	for _, dir := range []string{"announcer/report/status", "cloudprovider/service"} {
		for section := range strings.SplitSeq(read(t, "../../pkg/"+dir+"/testdata/alert_states.txt"), "\n\n") {
			name, rest, _ := strings.Cut(strings.TrimPrefix(section, "state: "), "\nalerts: ")
			want, series, _ := strings.Cut(rest, "\n")
			t.Run(name, func(t *testing.T) {
				var names []string
				for _, a := range firing(t, leader+series) {
					names = append(names, path.Join(a.Labels.Get("alertname"), a.Labels.Get("reason")))
				}
				slices.Sort(names)
				if got := cmp.Or(strings.Join(names, " "), "none"); got != want {
					t.Errorf("alerts: %s, want %s", got, want)
				}
			})
		}
	}
}
