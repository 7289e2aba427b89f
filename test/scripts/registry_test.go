// Package scripts tests the workflows, and the parts of the build scripts that need no cluster.
package scripts

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// runScript runs a script with fake go and make commands, which only print their arguments and
// SSL_CERT_FILE. Nothing is built or pushed.
func runScript(t *testing.T, name string, env ...string) (string, error) {
	t.Helper()
	bin := t.TempDir()
	for _, program := range []string{"go", "make"} {
		if err := os.WriteFile(filepath.Join(bin, program), []byte("#!/bin/sh\necho \"$@\" \"CA=$SSL_CERT_FILE\"\n"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.CommandContext(t.Context(), "../../scripts/"+name)
	cmd.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "VERSION=v7.8.9", "ARCHITECTURES=amd64", "PLAIN_HTTP=false")
	cmd.Env = append(cmd.Env, env...)
	output, err := cmd.CombinedOutput()
	return string(output), err
}

func TestRegistryIsQualifiedOnlyIfItIsAnAccount(t *testing.T) {
	for registry, want := range map[string]string{
		"alice":             "docker.io/alice",
		"docker.io/alice":   "docker.io/alice",
		"registry.test":     "registry.test",
		"registry.test/a/b": "registry.test/a/b",
		"nas:5000":          "nas:5000",
		"nas/platform":      "nas/platform", // tools/images rejects this, and suggests a port
		"localhost":         "localhost",
		"":                  "",
	} {
		dist := t.TempDir()
		if output, err := runScript(t, "prepare", "REGISTRY="+registry, "DIST="+dist); err != nil {
			t.Fatalf("REGISTRY=%s: %v\n%s", registry, err, output)
		}
		values, err := os.ReadFile(filepath.Join(dist, "chart", "values.yaml"))
		if err != nil || !strings.Contains(string(values), `registry: "`+want+`"`) {
			t.Errorf("REGISTRY=%s: want the registry %q in the chart: %v\n%s", registry, want, err, values)
		}
	}
}

func TestPushFindsACertificateByItsRelativePath(t *testing.T) {
	inClone, err := filepath.Abs("../../ca.pem")
	if err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]string{"ca.pem": inClone, "/etc/ca.pem": "/etc/ca.pem", "": ""} {
		output, err := runScript(t, "prepare", "REGISTRY=registry.test", "DIST="+t.TempDir(), "SSL_CERT_FILE="+file)
		if err != nil || !strings.Contains(output, "-plain-http=false CA="+want+"\n") {
			t.Errorf("SSL_CERT_FILE=%s: want a push with %q: %v\n%s", file, want, err, output)
		}
	}
}

func TestReleaseQualifiesAnAccount(t *testing.T) {
	// The script fails later, when it copies the files that were not built.
	output, _ := runScript(t, "release", "REGISTRY=alice", "DIST="+t.TempDir())
	for _, want := range []string{"-push docker.io/alice ", "-registry docker.io/alice "} {
		if !strings.Contains(output, want) {
			t.Errorf("%q is missing in:\n%s", want, output)
		}
	}
}
