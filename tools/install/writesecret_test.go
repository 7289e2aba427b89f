package main

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// fakeKubectl prints the objects that it gets. A new kubeconfig works only if it has $NEEDED_PROXY.
const fakeKubectl = `#!/bin/sh
case "$*" in
*proxy-url*) echo http://proxy.test ;;
--kubeconfig*) grep -q "proxy-url: \"$NEEDED_PROXY\"" "$2" ;;
*--filename*) cat ;;
esac
`

// releaseFiles returns a directory with the files of a release.
func releaseFiles(t *testing.T) string {
	dir := t.TempDir()
	if err := run([]string{"-version", "v7.8.9", "-out", dir}, &bytes.Buffer{}); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestReleaseHasTheAlerts(t *testing.T) {
	if alerts := must[[]byte](t)(os.ReadFile(filepath.Join(releaseFiles(t), "alerts.yaml"))); !bytes.Contains(alerts, []byte("- alert: ")) {
		t.Errorf("alerts.yaml has no alert:\n%s", alerts)
	}
}

func TestWriteSecretOfARelease(t *testing.T) {
	dir, bin := releaseFiles(t), t.TempDir()
	if err := os.WriteFile(filepath.Join(bin, "kubectl"), []byte(fakeKubectl), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	writeSecret := func(neededProxy string) (string, error) {
		t.Setenv("NEEDED_PROXY", neededProxy)
		out, err := exec.Command(filepath.Join(dir, "write-secret"), "management", "hosts").CombinedOutput()
		return string(out), err
	}

	out, err := writeSecret("http://proxy.test")
	if err != nil || !strings.Contains(out, "kind: RoleBinding") || !strings.Contains(out, "kind: Secret") || strings.Contains(out, "proxy.test") {
		t.Errorf("want the permissions, and a Secret without the proxy: %v\n%s", err, out)
	}
	if out, err := writeSecret("http://another.test"); err == nil || strings.Contains(out, "kind: Secret") {
		t.Errorf("a kubeconfig that does not work was stored: %v\n%s", err, out)
	}
	if err := os.Remove(filepath.Join(dir, "management-rbac.yaml")); err != nil {
		t.Fatal(err)
	}
	if out, err := writeSecret("http://proxy.test"); err == nil || !strings.Contains(out, "management-rbac.yaml") {
		t.Errorf("without the permissions: %v\n%s", err, out)
	}
}
