package kube

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

func TestForwardingOffNamesTheSysctlThatCounts(t *testing.T) {
	for settings, want := range map[string]plan.Sysctls{
		"": {},
		"ipv4/ip_forward=0 ipv4/conf/eth0.7/forwarding=0": {IPv4: "net.ipv4.ip_forward"},
		"ipv4/ip_forward=1 ipv4/conf/eth0.7/forwarding=0": {IPv4: "net/ipv4/conf/eth0.7/forwarding"},
		"ipv4/ip_forward=0 ipv4/conf/eth0.7/forwarding=1": {},

		"ipv6/conf/all/forwarding=1 ipv6/conf/eth0.7/forwarding=0":       {},
		"ipv6/conf/all/forwarding=0 ipv6/conf/eth0.7/forwarding=1":       {IPv6: "net.ipv6.conf.all.forwarding"},
		"ipv6/conf/all/forwarding=0 ipv6/conf/eth0.7/force_forwarding=0": {IPv6: "net.ipv6.conf.all.forwarding"},
		"ipv6/conf/all/forwarding=0 ipv6/conf/eth0.7/force_forwarding=1": {},
	} {
		dir := t.TempDir()
		for setting := range strings.FieldsSeq(settings) {
			name, value, _ := strings.Cut(setting, "=")
			path := filepath.Join(dir, name)
			if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte(value+"\n"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if got := forwardingOff(dir, "eth0.7"); got != want {
			t.Errorf("%q: got %+v, want %+v", settings, got, want)
		}
	}
}
