package controlplane

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/kernel"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

func TestSavedRulesetLoadsAgain(t *testing.T) {
	l, a, _, _ := newLAN(t)
	l.only(a)
	a.flags.ExtraPort = 6443 // so that both ports are rewritten, and one has a relay
	l.boot()
	l.reaches(l.client, a)
	a.ReloadRuleset(func() { l.reaches(l.client, a) })
}

func TestAnotherPortIsServedInAUserNamespace(t *testing.T) {
	if wire.InUserNamespace(t) {
		return
	}
	l, a, _, _ := newLAN(t)
	l.only(a)
	a.flags.Port = 443
	a.listen("[::]:22")
	l.boot()
	l.reaches(l.client, a)
	l.reaches(a.Host, a)
	for _, address := range a.flags.Addresses {
		if _, err := get(l.client, "https://"+hostPort(address, 22)); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("port 22 of %s: %v, want a refusal", address, err)
		}
	}
	if a.RefusesRewriting() {
		l.reportsProblem(a, "in a user namespace, so the host's firewall rules apply to port 443")
	} else {
		l.reportsNoProblem(a)
	}
}

func TestRealKernelWithoutNFTablesTakesNoAddress(t *testing.T) {
	if kernel.EmulateWithout(t, "nf_tables") {
		return
	}
	l, a, _, _ := buildLAN(t)
	l.only(a)
	a.startAPI()
	a.start()
	const cause = "the kernel cannot load the module nf_tables"
	if err := a.process.Wait(); err == nil || !strings.Contains(a.log.String(), cause) {
		t.Errorf("exited with %v, want a failure and the cause %q", err, cause)
	}
	l.hasNoAddress(a)
}
