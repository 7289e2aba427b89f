package failures

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// fakeGo stands in for the go command: each group has one test, that of nodes fails.
const fakeGo = `#!/bin/sh
case "$*" in
"list ./...") printf 'x/own\nx/controlplane\nx/e2e\nx/scale\n'; exit ;;
*" -c "* | build* | run*) exit ;;
esac
name=Test_${CCM_E2E_GROUP:-of_$(echo "$*" | sed 's/.* //; s,.*/,,')}
printf '=== RUN   %s\n    a_test.go:1: got 1\n' "$name"
if [ "$name" = Test_nodes ]; then
	printf -- '--- FAIL: %s (3.25s)\nFAIL\nFAIL\tx/e2e\t4s\nFAIL\n' "$name"
	exit 1
fi
if [ "$name" = Test_of_bootstrap ]; then
	printf '=== RUN   TestJoin\n    b_test.go:2: no kubeadm\n--- SKIP: TestJoin (0.00s)\n'
fi
printf -- '--- PASS: %s (1.00s)\nPASS\nok  \tx/e2e\t1s\n' "$name"
`

// TestAFailureOfOneGroupIsTold runs scripts/test, whose groups run side by side.
func TestAFailureOfOneGroupIsTold(t *testing.T) {
	bin := t.TempDir()
	if err := os.WriteFile(filepath.Join(bin, "go"), []byte(fakeGo), 0o700); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("../../scripts/test", "lab")
	cmd.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "TMPDIR="+t.TempDir(), "CI=true")
	text, err := cmd.CombinedOutput()
	said := string(text)
	if err == nil {
		t.Error("it succeeds")
	}
	for _, want := range []string{
		`(?m)^lab-nodes: --- FAIL: Test_nodes`,                    // as it runs
		`(?s)==> failed:\n    Test_nodes of x/e2e\n\nThe slowest`, // and at the end
		`in seconds:\n3\.25 +Test_nodes\n`,
		`(?m)^lab-nodes +FAILED `, `(?m)^lab-takeovers +ok `, `--- PASS: Test_of_scale`, `--- PASS: Test_of_own`,
		`(?m)^lab +LEFT OUT +TestJoin: no kubeadm$`,
	} {
		if !regexp.MustCompile(want).MatchString(said) {
			t.Errorf("it does not say %s", want)
		}
	}
	if n := strings.Count(said, "--- PASS: Test_"); n != 13 {
		t.Errorf("%d tests have passed, want those of seven groups, of three packages, and of one in three parts", n)
	}
	if t.Failed() {
		t.Logf("%s", said)
	}
}
