// Package installed tests ccm-baremetal as its users install it: its images run in
// pods, on nodes with kubelets and containerd, and kubectl applies manifests/base. It
// has the tests that only such nodes can do: rollouts, evictions, probes, dead nodes.
// What needs no kubelet is tested in package e2e, which is quicker.
//
// All tests share one cluster of three nodes, cluster, and one installation,
// installed; they run one after the other. Each begins with atRest, which waits until
// all is well again after the test before, and mends what it breaks by t.Cleanup. To
// try one:
//
//	cd test/lab && CGO_ENABLED=0 go test -vet=off -v -run TestName ./installed
//
// CCM_KUBERNETES=1.30 has them run on that release, and "oldest" on the oldest to be had.
package installed

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

const document = `apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
pools:
- addresses: [198.51.100.100-198.51.100.159]
`

// kubernetes is the release that the tests run on, empty for the usual one.
var kubernetes = os.Getenv("CCM_KUBERNETES")

// options are those of a lab of the tests' own: releases are tested side by side.
func options(name string, nodes int) lab.Options {
	if kubernetes != "" {
		name += "-" + strings.ReplaceAll(kubernetes, ".", "-")
	}
	return lab.Options{Name: name, Nodes: nodes, Kubernetes: kubernetes, Kubelets: true, Out: os.Stderr}
}

// cluster and installed are what TestMain has made.
var (
	cluster   *lab.Lab
	installed *product.Deployment
)

func TestMain(m *testing.M) {
	code, err := run(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, "installed:", err)
		code = 1
	}
	os.Exit(code)
}

func run(m *testing.M) (code int, err error) {
	if os.Geteuid() != 0 && os.Getenv("CCM_REQUIRE_NETNS") == "" {
		fmt.Println("installed: these tests need root: nothing was tested")
		return 0, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Minute)
	defer cancel()
	installed, err = product.Up(ctx, options("installed", 3), product.Options{Config: document, Out: os.Stderr})
	if err != nil {
		return 1, err
	}
	cluster = installed.Lab
	defer func() { err = errors.Join(err, cluster.Down()) }()
	if code = m.Run(); code != 0 {
		fmt.Fprintln(os.Stderr, installed.LastWords(ctx))
	}
	return code, nil
}
