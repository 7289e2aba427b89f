package gossip

import (
	"testing"

	"github.com/hashicorp/memberlist"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// A short timeout makes a late answer cost indirect probes and a connection, however rare probes
// are.
func TestLargeClusterProbesAsPatientlyAsMemberlistRecommends(t *testing.T) {
	lan, wan := memberlist.DefaultLANConfig(), memberlist.DefaultWANConfig()
	probes := func(c *memberlist.Config) [3]any { return [3]any{c.ProbeInterval, c.ProbeTimeout, c.SuspicionMult} }
	for detection, want := range map[config.Detection]*memberlist.Config{
		config.Rapid: lan, config.Fast: lan, config.VM: lan, config.LAN: lan, config.WAN: wan,
	} {
		got, err := memberlistConfig(Options{Detection: detection, LargeCluster: true})
		if err != nil {
			t.Fatal(err)
		}
		if probes(got) != probes(want) {
			t.Errorf("%s: interval, timeout and suspicion are %v, want %v", detection, probes(got), probes(want))
		}
	}
}
