package diagnose

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
)

func TestIngressBackendsHint(t *testing.T) {
	ours, foreign := netip.MustParseAddr("192.0.2.101"), netip.MustParseAddr("203.0.113.1")
	for _, tt := range []struct {
		name   string
		change func(*scenario)
		shown  bool
	}{
		{"an Ingress publishes our IP", func(*scenario) {}, true},
		{"the key is set", func(s *scenario) { s.configure("nodes: {markPodsOf: allServices}\n") }, false},
		{"marking is off", func(s *scenario) { s.configure("nodes: {deadAfter: 0s}\n") }, false},
		{"the configuration is unknown", func(s *scenario) { s.Accepted = model.Known[model.Configuration]{Why: readError} }, false},
		{"one node", func(s *scenario) { s.Nodes.Value = s.Nodes.Value[:1] }, false},
		{"only another load balancer's IP", func(s *scenario) { delete(s.Ingresses, ours) }, false},
		{"Ingresses were not read", func(s *scenario) { s.Ingresses = nil }, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := healthy(t)
			s.Ingresses = map[netip.Addr][]string{ours: {"shop/www"}, foreign: {"shop/other"}}
			tt.change(s)
			checks := Doctor(s.read())
			hint := find(checks, "ingress-backends")
			if shown := hint != (finding.Finding{}); shown != tt.shown {
				t.Fatalf("shown is %t, want %t: %+v", shown, tt.shown, hint)
			}
			if !tt.shown {
				return
			}
			if !strings.Contains(hint.Seen, ": shop/www.") || !strings.Contains(hint.Seen, "markPodsOf: allServices") {
				t.Errorf("the hint is %+v", hint)
			}
			if verdict := Overall(checks); verdict != finding.OK {
				t.Errorf("the hint changes the overall verdict to %s", verdict)
			}
			wantInHelp(t, checks)
		})
	}
}
