package diagnose

import (
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
)

func TestGatewaysWithCiliumPointToTheirReplacement(t *testing.T) {
	s := healthy(t)
	s.replaceKubeProxy()
	s.runProgram()
	s.configure("advertisements: [{layer2: {interfaces: [eth1], gateways: [198.51.100.1]}}]\n")
	if got := find(Doctor(s.read()), "datapath"); got.Verdict != finding.Warn || !strings.Contains(got.Do, "docs/vlans.md#with-cilium") {
		t.Errorf("got %+v, want a warning that points to vlans.md", got)
	}
}
