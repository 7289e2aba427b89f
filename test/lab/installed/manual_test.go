package installed

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// A terminal is an administrator's shell, with the programs that the manual names.
type terminal struct {
	*cluster
	bin    string // its PATH begins with that
	plugin string // without the patience of the one in bin
}

// newTerminal needs the product to be deployed. Its ssh does nothing.
func (c *cluster) newTerminal(t *testing.T) terminal {
	t.Helper()
	term := terminal{cluster: c, bin: t.TempDir(), plugin: filepath.Join(t.TempDir(), "kubectl-baremetal")}
	expect.Must(t, product.BuildPlugin(t.Context(), term.plugin))
	for name, script := range map[string]string{
		"kubectl":           `exec ` + c.KubectlPath() + ` "$@"`,
		"kubectl-baremetal": `exec ` + term.plugin + ` --request-timeout 30s "$@"`, // the machine may be busy
		product.CCM:         `exec ` + filepath.Join(c.Dir(), "product", product.CCM) + ` "$@"`,
		"ssh":               "true",
	} {
		expect.Must(t, os.WriteFile(filepath.Join(term.bin, name), []byte("#!/bin/sh\n"+script+"\n"), 0o700))
	}
	return term
}

// run runs commands in a directory, and ends the test at the first that fails.
func (term terminal) run(t *testing.T, dir, commands string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), recovery)
	defer cancel()
	said, err := term.Run(ctx, lab.ControlPlane, "sh", "-ec", fmt.Sprintf("cd %s; PATH=%s:$PATH\n%s", dir, term.bin, commands))
	expect.Must(t, err)
	t.Logf("$ %s\n%s", commands, said)
	return said
}

// checkout returns the root of the repository.
func checkout(t *testing.T) string { return filepath.Dir(manifests(t, "")) }

// blocks returns the shell blocks of a section of the manual.
func blocks(t *testing.T, page, heading string) (found []string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(checkout(t), "docs", page))
	expect.Must(t, err)
	_, section, _ := strings.Cut(string(text), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, match := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(section, -1) {
		found = append(found, match[1])
	}
	if len(found) == 0 {
		t.Fatalf("%s has no commands under %q", page, heading)
	}
	return found
}

// wantInOrder checks that a text matches the patterns one after the other.
func wantInOrder(t *testing.T, text string, patterns ...string) {
	t.Helper()
	rest := text
	for _, pattern := range patterns {
		at := regexp.MustCompile(pattern).FindStringIndex(rest)
		if at == nil {
			t.Errorf("%q is missing or out of order in:\n%s", pattern, text)
			return
		}
		rest = rest[at[1]:]
	}
}
