package docs

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// pasted returns the text of a page's blocks that readers paste into a shell.
func pasted(page string) string {
	var commands strings.Builder
	_, blocks := split(page)
	for _, b := range blocks {
		if slices.Contains([]string{"sh", "bash", "shell", "zsh"}, b.language) {
			commands.WriteString(b.text)
		}
	}
	return commands.String()
}

// commentOrQuote matches a comment, in its group, or quoted text in which a # starts no comment.
var commentOrQuote = regexp.MustCompile(`(?m)(?:^|[\s;&|(])(#.*)|\\.|'[^']*'|"(?:\\.|[^"\\])*"`)

func comments(commands string) []string {
	var found []string
	for _, m := range commentOrQuote.FindAllStringSubmatch(commands, -1) {
		if m[1] != "" {
			found = append(found, m[1])
		}
	}
	return found
}

// At the prompt of zsh, the default shell of macOS, # is an ordinary word.
func TestPastedBlocksHaveNoComments(t *testing.T) {
	for page, text := range pages(t) {
		for _, comment := range comments(pasted(text)) {
			t.Errorf("%s: zsh would run %q. Move it into the text.", page, comment)
		}
	}
}

func TestCommentsAreFound(t *testing.T) {
	for page, want := range map[string][]string{
		"```sh\nmake    # it's one\n# two\nmake;# three\n```\n": {"# it's one", "# two", "# three"},
		"1. Run:\n\n   ```sh\n   make # in a list\n   ```\n":    {"# in a list"},
		"```sh\necho ' # a' \"\\\" # b\" \\# c#d $# ${#e}\n```": nil,
		"```yaml\nkey: value    # no shell reads this\n```\n":   nil,
	} {
		if got := comments(pasted(page)); !slices.Equal(got, want) {
			t.Errorf("%q has the comments %q, want %q", page, got, want)
		}
	}
}

// A page's blocks run in one shell, because later blocks use the functions and variables of earlier
// ones.
func TestPastedBlocksDoTheSameInBashAndZsh(t *testing.T) {
	needZsh(t)
	for page, text := range pages(t) {
		commands := pasted(text)
		if commands == "" {
			continue
		}
		if diff := compareShells(t, commands); diff != "" {
			t.Errorf("%s: -bash +zsh\n%s", page, diff)
		}
	}
}

func TestDifferencesBetweenShellsAreFound(t *testing.T) {
	needZsh(t)
	for commands, differs := range map[string]bool{
		"make deploy # comment":              true,
		"kubectl get -o jsonpath={.a[0]}":    true,
		"curl http://host/?query":            true,
		"nodes=$(kubectl get); drain $nodes": true,
		`echo "done!now"`:                    true,
		"image=a/b; pull $image:tag":         true,
		"test a == b; run =b":                true,
		"status=1; run $status":              true,
		`echo 'a\tb'`:                        true,
		`nodes=$(kubectl get); run "$nodes"`: false,
		"while ip rule delete; do :; done":   false,
	} {
		if diff := compareShells(t, commands+"\n"); (diff != "") != differs {
			t.Errorf("%s: want a difference: %t, got:\n%s", commands, differs, diff)
		}
	}
}

// needZsh skips the test if zsh is missing, except in make check, which installs it.
func needZsh(t *testing.T) {
	t.Helper()
	_, err := exec.LookPath("zsh")
	switch {
	case err == nil:
	case os.Getenv("CCM_REQUIRE_NETNS") == "1" && !testing.Short():
		t.Fatalf("CCM_REQUIRE_NETNS is 1, and zsh is missing (scripts/need installs it): %v", err)
	default:
		t.Skip("needs zsh, which make check installs")
	}
}

// stubs replaces every program with a function that records its arguments. The function prints
// several words, which shows word splitting. It fails if a call repeats, which ends loops.
const stubs = `stub() {
  local call="$(printf '[%s]' "$@")" before="$(<"$HOME/calls")"
  printf '%s\n' "$call" >>"$HOME/calls"
  printf 'one two three four\n'
  [[ $'\n'$before$'\n' != *$'\n'"$call"$'\n'* ]]
}
command_not_found_handle() { stub "$@"; }
command_not_found_handler() { stub "$@"; }
cd() { stub cd "$@"; }
`

var absolutePath = regexp.MustCompile(`(?m)(^|[\s<>=:("'])/[\w./-]*`)

// compareShells returns the difference between what commands do in a bash script and at zsh's
// prompt. No program runs, and absolute paths become names in a temporary directory.
func compareShells(t *testing.T, commands string) string {
	t.Helper()
	confined := absolutePath.ReplaceAllStringFunc(commands, strings.NewReplacer("/", "_").Replace)
	return cmp.Diff(record(t, confined, "bash"), record(t, confined, "zsh", "-f", "-i"))
}

// record types commands into a shell. It returns the stubs' calls and the lines of the output. They
// are sorted, because the commands of a pipeline start in any order.
func record(t *testing.T, commands, shell string, flags ...string) []string {
	t.Helper()
	dir := t.TempDir()
	log := filepath.Join(dir, "calls")
	if err := os.WriteFile(log, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, shell, flags...)
	cmd.Dir = dir
	cmd.Env = []string{"HOME=" + dir, "PWD=" + dir, "PATH=" + filepath.Join(dir, "empty")}
	cmd.Stdin = strings.NewReader(stubs + commands + "exit 0\n")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // or zsh would read the developer's terminal
	output, err := cmd.Output()
	if err != nil {
		t.Errorf("%s does not reach the end of these commands: %v\n%s", shell, err, commands)
	}
	calls, err := os.ReadFile(log)
	if err != nil {
		t.Fatal(err)
	}
	text := strings.ReplaceAll(string(calls)+string(output), dir, "DIR")
	return slices.Sorted(strings.Lines(text))
}
