package simulator

import (
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// A backup pauses one virtual machine after the other. The manual advises the preset lan for that.
func TestMachinesThatPauseInTurnKeepTheirAddressesWithThePresetLAN(t *testing.T) {
	runScenario(t, layout{workers: 3, detection: config.LAN}, func(s *scenario) {
		s.movesOnce(func() {
			for _, n := range s.nodes {
				f := pause(s.cluster, n, nil)
				s.change(f.begin)
				time.Sleep(3 * sec)
				s.change(f.end)
				time.Sleep(2 * sec)
			}
			time.Sleep(leaveTimeout)
		})
	})
}
