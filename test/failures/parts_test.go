package failures

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// fakeGo stands in for the go command. Each call of go test has one test, which is named
// after the group or the last package. The one that FAILING names fails, as does a call that may
// use the test cache. The one that SKIPPING names is skipped, and the one that INTERRUPTING names
// stops its process group.
const fakeGo = `#!/bin/sh
case "$*" in
*"list ./...") printf 'x/own\nx/controlplane\nx/e2e\nx/scale\n'; exit ;;
build* | run* | -C*) exit ;;
esac
case "$1 $GOFLAGS $*" in
test*-count=1*) ;;
test*) echo 'the result may come from the test cache'; exit 1 ;;
esac
name=Test_${CCM_E2E_GROUP:-of_$(echo "$*" | sed 's/.* //; s,.*/,,')}
printf '=== RUN   %s\n    a_test.go:1: got 1\n' "$name"
if [ "$name" = "$FAILING" ]; then
	printf -- '--- FAIL: %s (3.25s)\nFAIL\nFAIL\tx/e2e\t4s\nFAIL\n' "$name"
	exit 1
fi
if [ "$name" = "$INTERRUPTING" ]; then
	kill -TERM 0
fi
if [ "$name" = "$SKIPPING" ]; then
	printf -- '--- SKIP: %s (0.00s)\nPASS\nok  \tx/e2e\t1s\n' "$name"
	exit
fi
if [ "$name" = Test_of_simulator ]; then
	printf '    c_test.go:4: 1 of 9 seeds from 5 on failed by a rare combination: [7]\n'
fi
if [ "$name" = Test_of_bootstrap ]; then
	printf '=== RUN   TestJoin\n    b_test.go:2: no kubeadm\n--- SKIP: TestJoin (0.00s)\n'
	printf '=== RUN   TestSlow\n    b_test.go:3: only make soak runs it\n--- SKIP: TestSlow (0.00s)\n'
fi
if [ "$name" = Test_of_installed ] && [ -n "$BUSY" ]; then
	(ulimit -t 2; while :; do :; done) 2>/dev/null
fi
printf -- '--- PASS: %s (1.00s)\nPASS\nok  \tx/e2e\t1s\n' "$name"
`

// runScript runs scripts/test with fakeGo, as a workflow does, and returns its output.
func runScript(t *testing.T, arguments string, env ...string) (string, error) {
	t.Helper()
	bin := t.TempDir()
	if err := os.WriteFile(filepath.Join(bin, "go"), []byte(fakeGo), 0o700); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("../../scripts/test", strings.Fields(arguments)...)
	cmd.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "TMPDIR="+t.TempDir(), "CI=true", "CCM_SOAK=", "CCM_CILIUM=", "CCM_CALICO=", "GOFLAGS=")
	cmd.Env = append(cmd.Env, env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // an interrupted script signals its whole group
	text, err := cmd.CombinedOutput()
	return string(text), err
}

func TestScriptReportsOnItsParts(t *testing.T) {
	for _, c := range []struct {
		name, argument, failing string
		skipping                string
		busy                    string // not empty: the part lab-main uses 2 s of CPU time
		passed                  int    // tests
		want, wantNot           []string
	}{
		{
			name: "one lab fails beside the others", argument: "lab", failing: "Test_routes", passed: 13,
			want: []string{
				`(?m)^lab-routes: --- FAIL: Test_routes`,                   // as it runs
				`(?s)==> failed:\n    Test_routes of x/e2e\n\nThe slowest`, // and at the end
				`in seconds:\n +3\.25 +Test_routes\n`,
				`(?m)^lab-routes +FAILED `, `(?m)^lab-machines +ok `, `(?m)^lab-scale +ok `,
				`(?m)^ +LEFT OUT +TestJoin: no kubeadm$`,
			},
			wantNot: []string{`LEFT OUT +TestSlow`, `lab-overlays`},
		},
		{
			name: "a red stage ends the run", argument: "basic", failing: "Test_of_simulator",
			want:    []string{`(?m)^unit +ok `, `(?m)^simulator-alone +FAILED `, `(?m)^lab-main +NOT RUN `, `(?m)^FAILED after `},
			wantNot: []string{`make check would add`},
		},
		{
			name: "all passes", argument: "basic", passed: 1, busy: "yes",
			want: []string{
				`(?m)^lab-main +ok .*\n\nPassed in .*\nmake check would add`, `1 of 9 seeds from 5 on`,
				`(?m)^PART +RESULT +WALL +CPU`, `(?m)^quick +ok +\d+s +0s `, `(?m)^lab-main +ok +\d+s +2s `,
			},
		},
		{
			name: "a named part lacks Cilium", argument: "lab-cilium",
			want: []string{`(?m)^lab-cilium +FAILED .*: needs CCM_CILIUM$`},
		},
		{
			name: "a named part lacks Calico", argument: "lab-calico",
			want: []string{`(?m)^lab-calico +FAILED .*: needs CCM_CALICO$`},
		},
		{
			name: "a named part skips every test", argument: "lab-scale", skipping: "Test_of_scale",
			want: []string{`lab-scale: every test was skipped`, `(?m)^lab-scale +FAILED `},
		},
		{
			name: "the release check names what it has not run", argument: "release lab", passed: 20,
			want: []string{
				`(?m)^lab-cilium +LEFT OUT .*: needs CCM_CILIUM$`, `(?m)^lab-calico +LEFT OUT .*: needs CCM_CALICO$`,
				`(?m)^lab-stock +SOAK +TestStockSystem$`,
				`(?m)^ +LEFT OUT +TestJoin: no kubeadm$`, `(?m)^ +SOAK +TestSlow: `,
			},
			wantNot: []string{`To continue`},
		},
		{
			name: "the release check goes on after a failure", argument: "release lab-routes lab-installed lab-bgp", failing: "Test_routes", passed: 7,
			want:    []string{`(?m)^lab-installed-u-z +ok `, `(?m)^lab-bgp +ok `, `To continue: make release-check PARTS="lab-routes"\n`},
			wantNot: []string{`lab-machines`},
		},
		{
			name: "a part of the soak is not in the release check", argument: "release lab-newest",
			want: []string{`there is no part "lab-newest"`},
		},
		{name: "a tool's tests do not use the cache", argument: "install", passed: 1},
		{
			name: "no such part", argument: "lab-route",
			want: []string{`there is no part "lab-route"`, `(?m)^lab-routes `},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			said, err := runScript(t, c.argument, "FAILING="+c.failing, "SKIPPING="+c.skipping, "BUSY="+c.busy)
			if green := c.failing == "" && c.passed > 0; green != (err == nil) {
				t.Errorf("it ends with %v", err)
			}
			for _, pattern := range c.want {
				if !regexp.MustCompile(pattern).MatchString(said) {
					t.Errorf("it does not say %s", pattern)
				}
			}
			for _, pattern := range c.wantNot {
				if regexp.MustCompile(pattern).MatchString(said) {
					t.Errorf("it says %s", pattern)
				}
			}
			if n := strings.Count(said, "--- PASS: Test_"); n != c.passed {
				t.Errorf("it shows %d tests that have passed, want %d", n, c.passed)
			}
			if t.Failed() {
				t.Logf("%s", said)
			}
		})
	}
}

func TestInterruptedReleaseCheckNamesTheRemainingParts(t *testing.T) {
	said, err := runScript(t, "release lab", "INTERRUPTING=Test_of_scale")
	const want = `To continue: make release-check PARTS="lab-scale lab-main lab-marking lab-bgp lab-datapath"`
	if err == nil || !strings.Contains(said, want) {
		t.Errorf("it ends with %v, and should print %s:\n%s", err, want, said)
	}
}

func TestWeeklySoakListsExactlyTheLabsThatItCanRun(t *testing.T) {
	list, err := runScript(t, "list")
	if err != nil {
		t.Fatal(err)
	}
	labs := regexp.MustCompile(`(?m)^lab-\S+`).FindAllString(list, -1)
	if len(labs) == 0 {
		t.Fatalf("scripts/test lists no lab:\n%s", list)
	}
	var listed []string
	for _, match := range regexp.MustCompile(`parts: (lab-.*) }`).FindAllStringSubmatch(readWorkflow(t, "soak"), -1) {
		listed = append(listed, strings.Fields(match[1])...)
	}
	want := slices.DeleteFunc(labs, func(part string) bool { return part == "lab-cilium" || part == "lab-calico" }) // no runner has these CNIs
	slices.Sort(want)
	slices.Sort(listed)
	if !slices.Equal(listed, want) {
		t.Errorf("the matrix of .github/workflows/soak.yaml has\n%v, want\n%v", listed, want)
	}
}

func TestWorkflowOfEachChangeNamesPartsThatRun(t *testing.T) {
	match := regexp.MustCompile(`\.ci/run && scripts/test (.*)'`).FindStringSubmatch(readWorkflow(t, "test"))
	if match == nil {
		t.Fatal(".github/workflows/test.yaml runs no parts after .ci/run")
	}
	said, err := runScript(t, match[1])
	if err != nil {
		t.Fatalf("%v:\n%s", err, said)
	}
	for _, part := range []string{"race-client-go", "kernel", "images-reproducible", "lab-cgroup2"} {
		if !regexp.MustCompile(`(?m)^` + part + ` +ok `).MatchString(said) {
			t.Errorf("it does not run %s:\n%s", part, said)
		}
	}
}

func readWorkflow(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile("../../.github/workflows/" + name + ".yaml")
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
