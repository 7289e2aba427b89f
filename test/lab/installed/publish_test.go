package installed

import (
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/manual"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// fakeRunnerPrograms replace the two programs with which the workflow contacts GitHub. gh copies
// the notes and the release's files to $DOWNLOADS. TestPublish in tools/images covers the login.
var fakeRunnerPrograms = map[string]string{
	"docker": "cat >/dev/null",
	"gh":     `while [ "$1" != --notes-file ]; do shift; done; shift; mkdir -p "$DOWNLOADS"; cp "$@" "$DOWNLOADS"`,
}

// The release workflow's command publishes the changelog's newest version to a local registry and
// web server. A user without the source then follows the release notes.
func TestReleaseWorkflowPublishesAnInstallableRelease(t *testing.T) {
	suite.SoakOnly(t, "builds a release for every platform")
	c := newCluster(t, lab.Options{Nodes: 1})
	c.runApplication(t)
	registry := c.startDebianRegistry(t, false).address
	site, bin := t.TempDir(), t.TempDir()
	for program, script := range fakeRunnerPrograms {
		expect.Must(t, os.WriteFile(filepath.Join(bin, program), []byte("#!/bin/sh -e\n"+script+"\n"), 0o700))
	}

	source := manual.CommitCheckout(t)
	tag := findInFile(t, filepath.Join(source, "CHANGELOG.md"), `(?m)^## (v\S+)`)
	command := findInFile(t, filepath.Join(source, ".github/workflows/release.yaml"), `- run: (.+)`)
	downloads := filepath.Join(site, "Team/LB/releases/download", tag)
	t.Log(runIn(t, source, "env", "PATH="+bin+":"+os.Getenv("PATH"), "DOWNLOADS="+downloads, "MAKEFLAGS=",
		"GITHUB_SERVER_URL=http://"+c.serveOnLoopback(t, http.FileServer(http.Dir(site))),
		"GITHUB_REPOSITORY=Team/LB", "GITHUB_REF_NAME="+tag, "GITHUB_ACTOR=job", "GH_TOKEN=token",
		"SITE_REGISTRY="+registry, "REGISTRY=", "bash", "-ec", command))
	expect.Must(t, os.RemoveAll(source))
	t.Log(runIn(t, downloads, "sha256sum", "--check", "SHA256SUMS"))

	term, notes := c.newWorkstation(t, helm4), filepath.Join(downloads, "notes.md")
	wantServed := func(t *testing.T, name string) {
		c.kubectl(t, "-n", product.Namespace, "rollout", "status", "deployment/"+product.CCM, "daemonset/"+product.Announcer)
		c.waitPrinted(t, registry+"/team/lb/announcer:"+tag, "-n", product.Namespace, "get", "daemonsets", "-o", "wide")
		web := c.expose(t, name)
		web.waitServed(t)
		wantInOrder(t, term.Enter(t, t.TempDir(), unpackPlugin(t, downloads)+" services -n shop --request-timeout 30s"), web.address.String())
	}
	step(t, "Helm", func(t *testing.T) {
		install := findInFile(t, notes, "(?s)```sh\n(.*?)```")
		term.Enter(t, t.TempDir(), strings.ReplaceAll(install, "192.0.2.100-192.0.2.150", labPool))
		wantServed(t, "by-helm")
		term.Enter(t, t.TempDir(), findInFile(t, notes, "`(helm .* upgrade .*?)`"))
		term.Enter(t, t.TempDir(), "helm -n kube-system uninstall ccm-baremetal\nkubectl baremetal cleanup --yes --wait 2m")
	})
	step(t, "Kubectl", func(t *testing.T) {
		term.Enter(t, t.TempDir(), findInFile(t, notes, "`(kubectl apply .*?)`"))
		wantServed(t, "by-kubectl")
	})
}

// findInFile returns the first group of the first match of pattern in a file.
func findInFile(t *testing.T, path, pattern string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	expect.Must(t, err)
	match := regexp.MustCompile(pattern).FindSubmatch(text)
	if match == nil {
		t.Fatalf("%s has no match for %q", path, pattern)
	}
	return string(match[1])
}
