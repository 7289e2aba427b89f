// Package manual extracts commands from the manual and runs them verbatim in a lab.
package manual

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// patience bounds a block of commands, which may wait for a rollout.
const patience = 8 * time.Minute

// A Terminal is an administrator's shell, with the programs that the manual names.
type Terminal struct {
	Bin    string // the first directory on its PATH
	Plugin string // the plugin itself; the wrapper in Bin adds a longer timeout

	Env []string // more variables, as NAME=VALUE

	lab *lab.Lab
}

// NewTerminal needs the product's programs in the directory "product" of the lab, where
// product.Deploy builds them.
func NewTerminal(t *testing.T, l *lab.Lab) Terminal {
	t.Helper()
	term := Terminal{lab: l, Bin: t.TempDir(), Plugin: filepath.Join(t.TempDir(), "kubectl-baremetal")}
	expect.Must(t, product.BuildPlugin(t.Context(), term.Plugin))
	for name, script := range map[string]string{
		"kubectl":           `exec ` + l.KubectlPath() + ` "$@"`,
		"kubectl-baremetal": `exec ` + term.Plugin + ` --request-timeout 30s "$@"`, // the machine may be busy
		product.CCM:         `exec ` + filepath.Join(l.Dir(), "product", product.CCM) + ` "$@"`,
	} {
		expect.Must(t, os.WriteFile(filepath.Join(term.Bin, name), []byte("#!/bin/sh\n"+script+"\n"), 0o700))
	}
	return term
}

// Enter runs shell commands in dir, and returns their output. The first failing command stops the
// test.
func (term Terminal) Enter(t *testing.T, dir, commands string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	script := fmt.Sprintf("cd %s; PATH=%s:$PATH\n%s", dir, term.Bin, commands)
	said, err := term.lab.Run(ctx, lab.ControlPlane, slices.Concat([]string{"env"}, term.Env, []string{"sh", "-ec", script})...)
	expect.Must(t, err)
	t.Logf("$ %s\n%s", commands, said)
	return said
}

// Blocks returns the shell blocks of a section of a page in docs. There is at least one.
func Blocks(t *testing.T, page, heading string) []string {
	t.Helper()
	return codeBlocks(t, page, heading, "sh")
}

// YAMLBlocks is like Blocks, for the section's YAML.
func YAMLBlocks(t *testing.T, page, heading string) []string {
	t.Helper()
	return codeBlocks(t, page, heading, "yaml")
}

// TextBlocks is like Blocks, for the section's plain text, such as a router's settings.
func TextBlocks(t *testing.T, page, heading string) []string {
	t.Helper()
	return codeBlocks(t, page, heading, "text")
}

// InlineCommands returns the commands in a section's sentences that begin with one of the prefixes,
// in the section's order. There is at least one.
func InlineCommands(t *testing.T, page, heading string, prefixes ...string) []string {
	t.Helper()
	return extract(t, page, heading, "`((?:"+strings.Join(prefixes, "|")+") [^`]+)`")
}

func codeBlocks(t *testing.T, page, heading, language string) []string {
	t.Helper()
	return extract(t, page, heading, "(?s)```"+language+"\n(.*?)```")
}

// extract returns the first group of each match of pattern in a section. It fails the test if there
// is no match.
func extract(t *testing.T, page, heading, pattern string) (found []string) {
	t.Helper()
	root, err := lab.Root(t.Context())
	expect.Must(t, err)
	text, err := os.ReadFile(filepath.Join(root, "docs", page))
	expect.Must(t, err)
	_, section, _ := strings.Cut(string(text), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(section, -1) {
		found = append(found, match[1])
	}
	if len(found) == 0 {
		t.Fatalf("%s has nothing like %q under %q", page, pattern, heading)
	}
	return found
}
