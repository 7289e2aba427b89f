// Package e2e tests the controller and the announcers together on a real control plane, with the
// service accounts and permissions from their manifests.
//
// The tests share one lab and one installation, and run sequentially. Each begins with atRest, and
// must delete the objects that it creates and repair the faults that it injects. CCM_E2E_GROUP=NAME
// runs one group of tests, so that groups can run in parallel. CCM_SOAK=once adds the group's
// slow tests: see test/suite.
package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// nodes is the size of the shared lab.
const nodes = 4

// document is the configuration of the shared installation. The pool wide is outside the lab's
// subnets, so it is announced on the default route's interface. Settling is off, because nodes
// restart all the time. Tests that need it turn it on.
var document = `apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
membership: {settle: 0s}
` + sharedPlacement() + `pools:
- name: lan
  addresses: [198.51.100.100-198.51.100.159]
- name: wide
  addresses: [203.0.113.0/24]
  autoAssign: false
`

// cluster and installed are set by TestMain.
var (
	cluster   *lab.Lab
	installed *product.Product
)

func TestMain(m *testing.M) {
	code, err := run(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, "e2e:", err)
		code = 1
	}
	os.Exit(code)
}

func run(m *testing.M) (code int, err error) {
	if os.Geteuid() != 0 && os.Getenv("CCM_REQUIRE_NETNS") == "" {
		fmt.Println("e2e: these tests need root: nothing was tested")
		return 0, nil
	}
	if err := choose(); err != nil {
		return 1, err
	}
	withRules, err := selectsOnlyTestsWithRules()
	if err != nil {
		return 1, err
	}
	ctx, cancel := context.WithCancel(context.Background()) // go test bounds all of it
	defer cancel()
	cluster, err = lab.Up(ctx, lab.Options{Name: strings.TrimSuffix("e2e-"+chosenGroup, "-"), Nodes: nodes, Out: os.Stderr})
	if err != nil {
		return 1, err
	}
	defer func() { err = errors.Join(err, cluster.Down()) }()
	installed, err = product.Install(ctx, cluster, product.Options{Manifests: "bgp", WithoutRules: !withRules, Config: document, CCMs: 2, Out: os.Stderr})
	if err != nil {
		return 1, err
	}
	if err := installed.Ready(ctx); err != nil {
		return 1, err
	}
	if code = m.Run(); code != 0 {
		printLastLogs(os.Stderr)
	}
	return code, nil
}

// printLastLogs prints the end of the CCMs' and announcers' logs, which are deleted with the lab.
func printLastLogs(w io.Writer) {
	for _, p := range cluster.Processes() {
		if !strings.HasPrefix(p.Name, product.CCM) && p.Name != product.Announcer {
			continue
		}
		fmt.Fprintf(w, "%s on %s (running: %v) said last:\n%s\n", p.Name, p.Host, p.Running(), lastWords(p, 40))
	}
}

// times is how often to repeat something: few in a normal run, many in a soak.
func times(few, many int) int { return suite.Length(few, many) }
