package diagnose

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/probecheck"
)

func TestDoctorAdvisesOnTheIPWhoseClientsFail(t *testing.T) {
	const (
		first, second = "192.0.2.101", "192.0.2.102"

		// Probe results, and a part of the advice for each.
		standbyFails, standbyAdvice = "*>n3=0", "the firewall on n3"
		ownerFails, ownerAdvice     = "*>n1=0", "net.bridge.bridge-nf-call-iptables=1"
		allFail, allAdvice          = "*>n?=0", "what all nodes share"
		onePacketLost               = "n2>n1=8"
	)
	for name, c := range map[string]struct{ first, second, address, advice string }{
		"a standby, then the owner":       {standbyFails, ownerFails, second, ownerAdvice},
		"the owner, then a standby":       {ownerFails, standbyFails, first, ownerAdvice},
		"a lost packet, then the owner":   {onePacketLost, ownerFails, second, ownerAdvice},
		"a standby, then a suspicion":     {standbyFails, allFail, second, allAdvice},
		"a suspicion, then the owner":     {allFail, ownerFails, second, ownerAdvice},
		"only a standby, for both IPs":    {standbyFails, standbyFails, first, standbyAdvice},
		"only a standby, for a later one": {"", standbyFails, second, standbyAdvice},
	} {
		s, _ := probed(t, c.first)
		_, other := probed(t, c.second)
		other.Verdict.Address = netip.MustParseAddr(second)
		s.Probes.Value = append(s.Probes.Value, *other)
		for i := range s.Probes.Value {
			s.Probes.Value[i].Verdict.OwnerLinks = []string{"eth0"}
		}
		owner := &s.pages[0]
		owner.World.Services[0].Addresses = []netip.Addr{s.Probes.Value[0].Verdict.Address, other.Verdict.Address}
		owner.Answering = append(owner.Answering, plan.Announcement{Address: other.Verdict.Address})
		owner.Host[0].Sysctls = map[debugapi.Sysctl]int{debugapi.BridgeFilterOf(other.Verdict.Address): 1}

		got := probecheck.Clients(observed.New(s.read()))
		if !strings.HasPrefix(got.Seen, c.address) || !strings.Contains(got.Do, c.advice) || !strings.Contains(got.Do, "check "+c.address) {
			t.Errorf("%s: got %+v, want %s first, and the advice %q", name, got, c.address, c.advice)
		}
	}
}
