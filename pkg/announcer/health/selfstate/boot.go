package selfstate

import (
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/settling"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// bootInputs builds the input for the wait after a boot.
func (s *step) bootInputs() settling.BootInputs {
	w := &s.Cluster
	return settling.BootInputs{
		Boot:        s.Boot,
		Settle:      w.Config.Membership.Settle,
		Preceded:    w.Arrival.Preceded,
		Resumed:     s.resumed(),
		OlderMember: slices.ContainsFunc(w.Members, func(m plan.Member) bool { return m.Name != w.Node && !m.SupportsBooted() }),
	}
}

func (s *step) waitsAfterBoot() bool { return s.self.BootWait.Waiting() }
