package query

import (
	"slices"
	"strings"
	"testing"
)

func TestPrintSpecs(t *testing.T) {
	tcp, udp := Port{53, "TCP", "5353"}, Port{53, "UDP", "dns"}
	for name, c := range map[string]struct {
		specs []ServiceSpec
		lines int
		want  string
	}{
		"DNS without UDP": {
			[]ServiceSpec{{Service: "a/dns", Ports: []Port{tcp}}},
			1, "a/dns: 53/TCP, targetPort 5353 (most DNS clients also need a port with protocol: UDP)\n",
		},
		"DNS with UDP in a Service that shares the IP": {
			[]ServiceSpec{{Service: "a/tcp", Ports: []Port{tcp}}, {Service: "a/udp", Ports: []Port{udp}}},
			2, "a/tcp: 53/TCP, targetPort 5353\n",
		},
		"many ports": {
			[]ServiceSpec{{Service: "a/media", Ports: slices.Repeat([]Port{udp}, 100)}},
			13, "and 88 more, which -o json lists\n",
		},
	} {
		var out strings.Builder
		Explanation{Specs: c.specs}.printSpecs(&out)
		if got := out.String(); strings.Count(got, "\n") != c.lines || !strings.Contains(got, c.want) {
			t.Errorf("%s: want %d lines with %q, got:\n%s", name, c.lines, c.want, got)
		}
	}
}
