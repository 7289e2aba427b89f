package main

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

// Runs the preview command of docs/gitops.md on each example. The chart's hook cannot query the
// announcers, so only this preview finds a wrong interface.
func TestGitOpsPreviewsWarnOfAWrongInterface(t *testing.T) {
	needYQ(t)
	page := readPage(t, "gitops.md")
	pools := regexp.MustCompile(`(?m)^( +)pools:`)
	for _, tool := range []string{"Argo CD", "Flux"} {
		t.Run(tool, func(t *testing.T) {
			example := regexp.MustCompile("(?s)## " + tool + "\n\n```yaml\n(.*?)```").FindStringSubmatch(page)
			preview := regexp.MustCompile("```sh\n(yq .*\n +(\\S+) .*\n)```").FindStringSubmatch(page)
			if example == nil || preview == nil {
				t.Fatalf("the page has the example %q and the preview %q", example, preview)
			}
			script, file, object := preview[1], preview[2], example[1]
			wrong := pools.ReplaceAllString(object, "${1}advertisements: [{layer2: {interfaces: [eno1]}}]\n$0")
			for name, c := range map[string]struct {
				object, want string
				code         int
			}{
				"the example":       {object, "0 would change", 0},
				"a wrong interface": {wrong, "needs eno1", 4},
				"config as text":    {strings.Replace(wrong, " config:\n", " config: |\n", 1), "needs eno1", 4},
				"an unchecked key":  {pools.ReplaceAllString(object, "${1}membership: {quorum: majority}\n$0"), "not checked: membership.quorum", 5},
			} {
				if out, code := runWithPlugin(t, fakeapi.File(t, file, c.object), script); code != c.code || !strings.Contains(out, c.want) {
					t.Errorf("%s: exit code %d, want %d and %q:\n%s", name, code, c.code, c.want, out)
				}
			}
		})
	}
}

// needYQ skips the test if yq is missing, except in make check, which installs it.
func needYQ(t *testing.T) {
	t.Helper()
	_, err := exec.LookPath("yq")
	switch {
	case err == nil:
	case os.Getenv("CCM_REQUIRE_NETNS") == "1" && !testing.Short():
		t.Fatalf("CCM_REQUIRE_NETNS is 1, and yq is missing (scripts/need installs it): %v", err)
	default:
		t.Skip("needs yq, which make check installs")
	}
}

func TestBlockOfConfigureAppliesOnlyAHarmlessEdit(t *testing.T) {
	page := readPage(t, "configure.md")
	example := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindStringSubmatch(page)
	block := regexp.MustCompile("(?s)## With kubectl\n.*?```sh\n(.*?)```").FindStringSubmatch(page)
	if example == nil || block == nil {
		t.Fatalf("the page has the example %q and the block %q", example, block)
	}
	harmful := example[1] + "advertisements: [{layer2: {interfaces: [eno1]}}]\n"
	for name, c := range map[string]struct {
		script, document string
		code             int
	}{
		"the example":       {block[1], example[1], 0},
		"a wrong interface": {block[1], harmful, 4},
		"an unchecked key":  {block[1], example[1] + "membership: {quorum: majority}\n", 5},
		"going ahead":       {strings.Replace(block[1], "--exit-code", "", 1), harmful, 0},
	} {
		out, code := runWithPlugin(t, fakeapi.File(t, "config.yaml", c.document), c.script)
		if applied := strings.Contains(out, "applied:\n"+c.document); code != c.code || applied != (c.code == 0) {
			t.Errorf("%s: exit code %d, want %d; applied: %t\n%s", name, code, c.code, applied, out)
		}
	}
}

func readPage(t *testing.T, name string) string {
	t.Helper()
	page, err := os.ReadFile(filepath.Join("../../docs", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}

// fakeKubectl runs the plugin. It imitates creating a ConfigMap from config.yaml, and applying it.
const fakeKubectl = `kubectl() {
	case $* in
	baremetal*) shift; ./kubectl-baremetal "$@" $FLAGS ;;
	*--dry-run=client*) cat config.yaml ;;
	apply*) echo applied:; cat ;;
	*) return 127 ;;
	esac
}
`

// runWithPlugin runs a shell script in the directory of file, and returns its output and exit code.
// In the script, kubectl baremetal reads a fake cluster with the configuration of a first make deploy.
func runWithPlugin(t *testing.T, file, script string) (string, int) {
	t.Helper()
	dir := filepath.Dir(file)
	self, err := os.Executable()
	if err := errors.Join(err, os.Symlink(self, filepath.Join(dir, "kubectl-baremetal"))); err != nil {
		t.Fatal(err)
	}
	s := newStage(t)
	s.configure("pools: [{addresses: [192.0.2.100-192.0.2.150]}]\nnodes: {markPodsOf: allServices}\n")
	cmd := exec.CommandContext(t.Context(), "sh", "-c", fakeKubectl+script)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "FLAGS="+strings.Join(s.serve(), " "))
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatalf("%s: %v", script, err)
	}
	return string(out), cmd.ProcessState.ExitCode()
}
