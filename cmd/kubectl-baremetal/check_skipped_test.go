package main

import (
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/test/samples"
)

func TestCheckSumsUpThePortsOverItsLimit(t *testing.T) {
	const why = "the limit is 8 ports per address"
	kubeconfig := newAPI(t).serve(t)
	for skipped, want := range map[int]string{
		1:   "unknown  tcp/1000     shop/s1 is not probed: " + why + "\n",
		2:   "unknown  tcp          shop/s1 is not probed: " + why + " (ports 1000 and 1001)\n",
		392: "unknown  tcp          shop/s1 is not probed: " + why + " (ports 1000, 1001, 1002, 1003 and 388 more)\n",
	} {
		url := checking(t, samples.Plan(t), func(l *debugapi.CheckedLink) {
			l.Ports = append(l.Ports, debugapi.CheckedPort{Service: "shop/s1", Port: 443, State: debugapi.PortOpen})
			for i := range skipped {
				l.Ports = append(l.Ports, debugapi.CheckedPort{Service: "shop/s1", Port: uint16(1000 + i), State: debugapi.PortNotTried, Why: why})
			}
			l.Ports = append(l.Ports, debugapi.CheckedPort{Service: "shop/other", Port: 25, State: debugapi.PortNotTried, Why: why})
		})
		args := []string{"check", "shop/s1", "--kubeconfig", kubeconfig, "--announcer-url", url}
		out, err := command(t, args...)
		othersStay := strings.Contains(out, "tcp/80 ") && strings.Contains(out, "tcp/443 ") && strings.Contains(out, "tcp/25 ")
		if err != nil || !strings.Contains(out, want) || strings.Count(out, why) != 2 || !othersStay {
			t.Errorf("with %d skipped ports: %v\n%s", skipped, err, out)
		}
		if out, _ := command(t, append(args, "-o", "json")...); strings.Count(out, why) != skipped+1 {
			t.Errorf("the JSON does not have a step for each of %d skipped ports:\n%s", skipped, out)
		}
	}
}
