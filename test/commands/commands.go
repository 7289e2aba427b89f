// Package commands checks that the command lines in the documentation use only subcommands and
// flags that exist, and that a command's YAML output matches its JSON.
package commands

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

var (
	code      = regexp.MustCompile("`[^`\n]+`")
	continued = regexp.MustCompile(`\\\n\s*`)
	ends      = regexp.MustCompile(`\s+#.*|[|;&>]|\$\(|\s-\s`)
)

// Check scans docs, the README and the CHANGELOG under root for invocations of a program, and fails
// the test for each unknown subcommand or flag. pattern matches the text before the arguments.
// Check also fails if it finds fewer than atLeast invocations.
func Check(t *testing.T, root, pattern string, atLeast int, program func() *cobra.Command) {
	t.Helper()
	before := regexp.MustCompile(pattern)
	seen := 0
	for _, page := range pages(t, root) {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, shown := range shown(string(text)) {
			at := before.FindStringIndex(shown)
			if at == nil {
				continue
			}
			call := shown[at[1]:]
			if end := ends.FindStringIndex(call); end != nil {
				call = call[:end[0]]
			}
			seen++
			if why := refused(program(), strings.Fields(strings.Trim(call, "`"))); why != "" {
				t.Errorf("%s: %s: %s", page, strings.TrimSpace(shown), why)
			}
		}
	}
	if seen < atLeast {
		t.Errorf("only %d calls match %s", seen, pattern)
	}
}

func pages(t *testing.T, root string) []string {
	t.Helper()
	found := []string{filepath.Join(root, "README.md"), filepath.Join(root, "CHANGELOG.md")}
	err := filepath.WalkDir(filepath.Join(root, "docs"), func(path string, d fs.DirEntry, err error) error {
		if err == nil && strings.HasSuffix(path, ".md") {
			found = append(found, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

// shown returns the lines of a page's code blocks, and its inline code spans.
func shown(page string) []string {
	var out []string
	inside := false
	for line := range strings.Lines(continued.ReplaceAllString(page, " ")) {
		switch {
		case strings.HasPrefix(strings.TrimSpace(line), "```"):
			inside = !inside
		case inside:
			out = append(out, line)
		default:
			out = append(out, code.FindAllString(line, -1)...)
		}
	}
	return out
}

// refused describes the first unknown subcommand or flag in args, or returns "". It does not
// validate values.
func refused(program *cobra.Command, args []string) string {
	cmd, rest, err := program.Find(args)
	if err != nil {
		return err.Error()
	}
	cmd.InitDefaultHelpFlag()
	cmd.InitDefaultVersionFlag()
	for _, word := range rest {
		name, long := strings.CutPrefix(strings.Trim(word, "[]"), "--")
		name, _, _ = strings.Cut(name, "=")
		switch {
		case long && name == "":
		case long && cmd.Flag(name) == nil:
			return cmd.CommandPath() + " has no flag --" + name
		case long:
		case len(word) > 1 && word[0] == '-':
			flags := cmd.Flags()
			flags.AddFlagSet(cmd.InheritedFlags())
			if flags.ShorthandLookup(word[1:2]) == nil {
				return cmd.CommandPath() + " has no flag " + word
			}
		// A word after a flag may be its value.
		case word != "" && word[0] != '-' && cmd == program && program.HasSubCommands() && !strings.Contains(strings.Join(args, " "), "--"):
			return "there is no command " + word
		}
	}
	return ""
}
