// Package installed tests ccm-baremetal as users install it, with its images in pods and its
// manifests applied by kubectl. It contains the tests that need this: rollouts, evictions, kubelet
// probes and dead nodes. Package e2e runs the programs as plain processes instead.
//
// Each test has its own cluster. CI runs the tests named in scripts/test, and make release-check
// runs the others. To run one:
//
//	cd test/lab && CGO_ENABLED=0 GOFLAGS=-trimpath go test -vet=off -v -run TestTwoNodes ./installed
//
// CCM_KUBERNETES selects the Kubernetes version: for example 1.30, "oldest" for the oldest
// supported version, or "newest" for the version that the lab compiles. CCM_PROXY_MODE=iptables
// sets kube-proxy's mode for tests that do not choose one.
package installed

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

const configuration = `apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
pools:
- addresses: [198.51.100.100-198.51.100.159]
`

// secondLinkConfiguration has its pool in the LAN of the second links.
var secondLinkConfiguration = strings.ReplaceAll(configuration, "198.51.100.", "192.0.2.")

// quickConfiguration turns settling off, to speed up rollouts.
const quickConfiguration = configuration + "membership: {settle: 0s}\n"

// recovery is the timeout for a rollout, and for Kubernetes to recover from an injected fault.
const recovery = 8 * time.Minute

// A cluster is a lab with its most recent installation.
type cluster struct {
	*lab.Lab
	installed *product.Deployment
}

// newCluster makes a cluster for a test, which runs beside the others.
func newCluster(t *testing.T, o lab.Options) *cluster {
	t.Helper()
	t.Parallel()
	o.NodeLifecycle, o.Kubernetes = true, os.Getenv("CCM_KUBERNETES")
	o.ProxyMode = cmp.Or(o.ProxyMode, os.Getenv("CCM_PROXY_MODE"))
	c := &cluster{Lab: lab.New(t, o)}
	t.Cleanup(func() {
		if t.Failed() && c.installed != nil {
			t.Log(c.installed.LastWords(expect.Bounded(t)))
		}
	})
	return c
}

// step runs a subtest on which the later ones build: its failure ends the test.
func step(t *testing.T, name string, do func(*testing.T)) {
	t.Helper()
	if !t.Run(name, do) {
		t.FailNow()
	}
}

// deploy applies the product's manifests, and does not wait for its pods.
func (c *cluster) deploy(t *testing.T, o product.Options) {
	t.Helper()
	d, err := product.Deploy(t.Context(), c.Lab, o)
	expect.Must(t, err)
	c.installed = d
}

// deployPrevious applies the previous release's images, and a directory of its manifests.
func (c *cluster) deployPrevious(t *testing.T, overlay, configuration string) {
	t.Helper()
	o := c.previousRelease(t, overlay)
	o.Config = configuration
	c.deploy(t, o)
}

// previousRelease returns the options that install a directory of the previous release's manifests.
func (c *cluster) previousRelease(t *testing.T, overlay string) product.Options {
	t.Helper()
	release, err := lab.FormerRelease(t.Context(), lab.PreviousRelease)
	expect.Must(t, err)
	return product.Options{
		Rendered: writeFile(t, c.kubectl(t, "kustomize", filepath.Join(release, "manifests", overlay))),
		Programs: filepath.Join(release, "bin"),
	}
}

// waitReady waits until every node is Ready, and every pod of the product.
func (c *cluster) waitReady(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), recovery)
	defer cancel()
	for _, n := range c.Nodes() {
		expect.Must(t, c.WaitNode(ctx, n.Name, true))
	}
	expect.Must(t, c.installed.RolledOut(ctx))
}

// upgrade rolls out images with another tag, and checks that all pods run them.
func (c *cluster) upgrade(t *testing.T) {
	t.Helper()
	expect.Must(t, c.installed.Upgrade(t.Context(), "next"))
	c.waitReady(t)
	for program, want := range map[string]int{product.CCM: 2, product.Announcer: len(c.Nodes())} {
		pods, err := c.installed.Pods(expect.Bounded(t), program)
		expect.Must(t, err)
		if len(pods) != want {
			t.Errorf("%d pods of %s, want %d", len(pods), program, want)
		}
		for _, p := range pods {
			if image := p.Spec.Containers[0].Image; image != program+":next" {
				t.Errorf("%s runs %s", p.Name, image)
			}
		}
	}
}

// waitControllers waits two minutes, as promised, for two ready replicas of the
// controller on nodes other than those named.
func (c *cluster) waitControllers(t *testing.T, but ...string) {
	t.Helper()
	begin := time.Now()
	expect.Within(t, 2*time.Minute, fmt.Sprintf("two controllers without %v", but), func(ctx context.Context) error {
		pods, err := c.installed.Pods(ctx, product.CCM)
		if err != nil {
			return err
		}
		ready, all := 0, ""
		for _, p := range pods {
			all += fmt.Sprintf(" %s on %q %s ready=%v", p.Name, p.Spec.NodeName, p.Status.Phase, lab.PodReady(&p))
			if lab.PodReady(&p) && !slices.Contains(but, p.Spec.NodeName) {
				ready++
			}
		}
		if ready != 2 {
			return fmt.Errorf("%d are ready:%s", ready, all)
		}
		return nil
	})
	t.Logf("without %v two controllers are ready after %.0f s", but, time.Since(begin).Seconds())
}

// drain evicts all pods of a node except the test application's, and leaves the node cordoned.
func (c *cluster) drain(t *testing.T, node string) {
	t.Helper()
	c.kubectl(t, "drain", node, "--ignore-daemonsets", "--pod-selector", "app!=web")
}

// kubectl runs kubectl and returns its output. An error stops the test.
func (c *cluster) kubectl(t *testing.T, args ...string) string {
	t.Helper()
	said, err := c.Kubectl(expect.Bounded(t), args...)
	expect.Must(t, err)
	return said
}

// manifests returns the path of a directory in manifests.
func manifests(t *testing.T, name string) string {
	t.Helper()
	root, err := lab.Root(t.Context())
	expect.Must(t, err)
	return filepath.Join(root, "manifests", name)
}

// writeFile returns the path of a new file with a text.
func writeFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file.yaml")
	expect.Must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// waitPrinted waits until kubectl prints a text.
func (c *cluster) waitPrinted(t *testing.T, text string, args ...string) {
	t.Helper()
	expect.Eventually(t, fmt.Sprintf("kubectl %v to print %q", args, text), func(ctx context.Context) error {
		time.Sleep(time.Second) // each attempt starts a program
		said, err := c.Kubectl(ctx, args...)
		if err == nil && !strings.Contains(said, text) {
			err = fmt.Errorf("it prints:\n%s", said)
		}
		return err
	})
}
