package main

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

func TestManifestLeadsToAProgramThatRuns(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	t.Chdir(t.TempDir())
	must(os.WriteFile("kubectl-baremetal-darwin-arm64", []byte("#!/bin/sh\ncat LICENSE\n"), 0o600))
	must(os.WriteFile("terms", []byte("free"), 0o600))
	must(run([]string{"-dir", ".", "-license", "terms", "-version", "1.2.3", "-url", "https://files.test/", "darwin-arm64"}))
	var manifest struct {
		Spec struct {
			Version   string
			Platforms []struct {
				Selector         struct{ MatchLabels struct{ OS, Arch string } }
				URI, SHA256, Bin string
			}
		}
	}
	text, err := os.ReadFile("baremetal.yaml")
	must(err)
	must(yaml.Unmarshal(text, &manifest))
	p := manifest.Spec.Platforms[0]
	name := strings.TrimPrefix(p.URI, "https://files.test/")
	archive, err := os.ReadFile(name)
	must(err)
	if manifest.Spec.Version != "v1.2.3" || fmt.Sprint(p.Selector.MatchLabels) != "{darwin arm64}" || p.SHA256 != fmt.Sprintf("%x", sha256.Sum256(archive)) {
		t.Errorf("the manifest:\n%s", text)
	}
	must(exec.Command("tar", "xzf", name).Run())
	if out, err := exec.Command("./" + p.Bin).Output(); err != nil || string(out) != "free" {
		t.Errorf("%v: %s", err, out)
	}
}

func TestVersionsAreSemantic(t *testing.T) {
	for version, want := range map[string]string{"v0.1.0-3-gabc": "v0.1.0-3-gabc", "0123456": "v0.0.0-g0123456"} {
		if got := semantic(version); got != want {
			t.Errorf("%s: %s, want %s", version, got, want)
		}
	}
}
