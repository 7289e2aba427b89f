package wire

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
)

// ReloadRuleset saves the host's nftables rules and loads them again, as happens when an
// administrator saves them for the next boot. It saves with the nft of each Debian release, loads
// with that and each later release, and calls check after each load.
func (h *Host) ReloadRuleset(check func()) {
	h.T.Helper()
	programs := []string{"/opt/nft-bookworm/nft", "/opt/nft-trixie/nft"} // scripts/need unpacks them
	Need(h.T, programs...)
	for i, saves := range programs {
		file := filepath.Join(h.T.TempDir(), "nftables.conf")
		h.Must(os.WriteFile(file, []byte("flush ruleset\n"+h.Sh(saves+" list ruleset")), 0o600))
		for _, loads := range programs[i:] { // a host is upgraded, and never downgraded
			h.Sh(loads + " -f " + file)
			check()
		}
	}
}

// InUserNamespace reruns the test in a user namespace, as in an unprivileged container, relays its
// result, and returns true. Inside that namespace it returns false, and the caller continues.
func InUserNamespace(t *testing.T) bool {
	t.Helper()
	const inside = "CCM_IN_USER_NAMESPACE"
	if os.Getenv(inside) != "" {
		return false
	}
	Need(t)
	root := []syscall.SysProcIDMap{{Size: 1}}
	cmd := exec.CommandContext(t.Context(), "/proc/self/exe", "-test.v", "-test.timeout=5m", "-test.run=^"+regexp.QuoteMeta(t.Name())+"$")
	cmd.Env = append(os.Environ(), inside+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET, UidMappings: root, GidMappings: root}
	out, err := cmd.CombinedOutput()
	if t.Logf("in a user namespace:\n%s", out); err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()+" (") {
		t.Errorf("the test has not passed there: %v", err)
	}
	return true
}

// RefusesRewriting reports whether the kernel rejects nftables rules that modify packets on this
// host, as newer kernels do in a user namespace.
func (h *Host) RefusesRewriting() bool {
	h.T.Helper()
	return strings.Contains(h.Sh("LC_ALL=C nft --check 'table ip try { chain try { ip ttl set 1; }; }' 2>&1 || true"), "not permitted")
}
