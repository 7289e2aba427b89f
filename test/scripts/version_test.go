package scripts

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestVersionOfAClone(t *testing.T) {
	if _, err := exec.LookPath("git"); err != nil && os.Getenv("CI") == "" {
		t.Skip("needs git")
	}
	script, err := filepath.Abs("../../scripts/version")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	run := func(commands string) string {
		t.Helper()
		cmd := exec.Command("sh", "-ec", commands, "sh", script)
		cmd.Dir = dir
		cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "GIT_CONFIG_NOSYSTEM=1"}
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v: %s", commands, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	run(`mkdir -p scripts manifests/chart pkg/a/testdata
		touch README.md pkg/a/a.go
		cp "$1" scripts
		echo 'appVersion: v1.2.0' >manifests/chart/Chart.yaml
		git init
		git config user.name test
		git config user.email test@example.test`)

	for _, step := range []struct{ commands, want string }{
		{"git add . && git commit -m first", "v1.2.0-gCOMMIT"},
		{"touch dump.tar.gz pkg/a/a.go.orig pkg/a/._a.go pkg/a/a_test.go pkg/a/testdata/page.html", "v1.2.0-gCOMMIT"},
		{"echo >>README.md", "v1.2.0-gCOMMIT"},
		{"mkdir pkg/b && touch 'pkg/b/new file.go'", "v1.2.0-gCOMMIT-dirty"},
		{"rm -r pkg/b && git mv pkg/a/a.go a.txt", "v1.2.0-gCOMMIT-dirty"},
		{"git mv a.txt pkg/a/a.go", "v1.2.0-gCOMMIT"},
		{"echo >>pkg/a/a.go", "v1.2.0-gCOMMIT-dirty"},
		{"git commit -am second", "v1.2.0-gCOMMIT"},
		{"git tag v1.2.0", "v1.2.0"},
		{"git commit --allow-empty -m third", "v1.2.0-1-gCOMMIT"},
		{"touch go.mod", "v1.2.0-1-gCOMMIT-dirty"},
	} {
		run(step.commands)
		want := strings.ReplaceAll(step.want, "COMMIT", run("git rev-parse --short HEAD"))
		if got := run("scripts/version"); got != want {
			t.Errorf("after %s, the version is %q, want %q", step.commands, got, want)
		}
		commit := run("git rev-parse HEAD")
		if strings.HasSuffix(want, "-dirty") {
			commit += "-dirty"
		}
		if got := run("scripts/version --commit"); got != commit {
			t.Errorf("after %s, the commit is %q, want %q", step.commands, got, commit)
		}
	}

	run("rm go.mod")
	for _, file := range embeddedFiles(t) {
		if got := run("touch pkg/" + file + "; scripts/version; rm pkg/" + file); !strings.HasSuffix(got, "-dirty") {
			t.Errorf("a program embeds %s, but build_inputs in scripts/version omits such files", file)
		}
	}
}

// embeddedFiles returns the base names of the files that the programs embed.
func embeddedFiles(t *testing.T) (names []string) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "go", "-C", "../..", "list", "-f", `{{join .EmbedFiles " "}}`, "./cmd/...", "./internal/...", "./pkg/...").Output()
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range strings.Fields(string(out)) {
		names = append(names, filepath.Base(path))
	}
	return names
}
