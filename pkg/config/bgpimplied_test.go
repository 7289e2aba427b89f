package config

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func loadOnePeer(backend Backend, detection Detection, keys string) (Config, error) {
	return Load(fmt.Appendf(nil, `apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
pools: [{addresses: [198.51.100.0/24]}]
bgp: {backend: %s, localASN: 64500, bfdProfiles: [{name: fast}], peers: [{address: 192.0.2.1, asn: 64501, %s}]}
membership: {detection: %s}
`, backend, keys, detection))
}

func TestExplicitTimersOverrideImpliedTimes(t *testing.T) {
	const hold, restart, redial = 9 * time.Second, 30 * time.Second, 2 * time.Second
	for _, tt := range []struct {
		backend   Backend
		detection Detection
		keys      string
		want      ImpliedTimes
	}{
		{Embedded, Fast, "", ImpliedTimes{hold, restart, redial}},
		{Embedded, Rapid, "", ImpliedTimes{hold, restart, redial}},
		{Embedded, VM, "", ImpliedTimes{0, restart, redial}},
		{Embedded, LAN, "", ImpliedTimes{0, restart, redial}},
		{Embedded, WAN, "", ImpliedTimes{0, restart, redial}},
		{Embedded, Fast, "holdTime: 90s", ImpliedTimes{0, restart, redial}},
		{Embedded, Fast, "keepaliveTime: 2s", ImpliedTimes{0, restart, redial}},
		{Embedded, Fast, "gracefulRestart: 30s", ImpliedTimes{hold, 0, redial}},
		{Embedded, Fast, "disableGracefulRestart: true", ImpliedTimes{hold, 0, redial}},
		{Embedded, Fast, "connectTime: 30s", ImpliedTimes{hold, restart, 0}},
		{Embedded, Fast, "bfdProfile: fast", ImpliedTimes{0, 0, redial}},
		{Embedded, Fast, "bfdProfile: fast, connectTime: 30s", ImpliedTimes{}},
		{FRR, Fast, "connectTime: 30s", ImpliedTimes{}},
		{FRRK8s, Fast, "", ImpliedTimes{}},
	} {
		c, err := loadOnePeer(tt.backend, tt.detection, tt.keys)
		if err != nil {
			t.Fatal(err)
		}
		if p := c.BGP.Peers[0]; p.Implied != tt.want || p.HoldTime != 90*time.Second || p.ConnectTime != 30*time.Second {
			t.Errorf("%+v: got %+v", tt, p)
		}
	}
}

func TestConnectTimeDefaultsTo5sOnlyWithFRR(t *testing.T) {
	for backend, want := range map[Backend]time.Duration{Embedded: 30 * time.Second, FRR: 5 * time.Second, FRRK8s: 30 * time.Second} {
		c, err := loadOnePeer(backend, Fast, "")
		if err != nil {
			t.Fatal(err)
		}
		if got := c.BGP.Peers[0].ConnectTime; got != want {
			t.Errorf("%s: got %s, want %s", backend, got, want)
		}
	}
}

func TestOnlyAnImpliedRestartTimeIsShorterForUnplannedEnds(t *testing.T) {
	for keys, want := range map[string][2]time.Duration{
		"":                             {30 * time.Second, 8 * time.Second},
		"gracefulRestart: 30s":         {30 * time.Second, 30 * time.Second},
		"disableGracefulRestart: true": {},
	} {
		c, err := loadOnePeer(Embedded, Fast, keys)
		if err != nil {
			t.Fatal(err)
		}
		p := c.BGP.Peers[0]
		if got := [2]time.Duration{p.RestartTime(), p.UnplannedRestartTime()}; got != want {
			t.Errorf("%q: got %v, want %v", keys, got, want)
		}
	}
}

func TestGracefulRestartCannotBeSetAndDisabled(t *testing.T) {
	_, err := loadOnePeer(Embedded, Fast, "gracefulRestart: 30s, disableGracefulRestart: true")
	if err == nil || !strings.Contains(err.Error(), "gracefulRestart: cannot be combined with disableGracefulRestart") {
		t.Errorf("got %v", err)
	}
}
