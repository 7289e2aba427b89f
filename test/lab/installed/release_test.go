package installed

import (
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/registry"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/netns"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

const (
	releaseVersion = "v7.8.9"
	helmVersion    = "4.2"
)

// `make release` pushes to a registry. A cluster that never saw the checkout installs
// from there and from the published files, and its node pulls the images.
func TestInstallFromARelease(t *testing.T) {
	c := newCluster(t, lab.Options{Nodes: 1})
	c.runApplication(t)
	from := c.startRegistry(t) + "/platform"
	files := makeRelease(t, from)
	plugin := unpackPlugin(t, files)
	c.kubectl(t, "-n", product.Namespace, "create", "configmap", "ccm-baremetal", "--from-file=config.yaml="+writeFile(t, quickConfiguration))

	serves := func(t *testing.T, name string) {
		c.kubectl(t, "-n", product.Namespace, "rollout", "status", "deployment/"+product.CCM, "daemonset/"+product.Announcer)
		web := c.expose(t, name)
		web.waitServed(t)
		c.waitPrinted(t, from+"/announcer@sha256:", "-n", product.Namespace, "get", "pods", "-o", "jsonpath={..imageID}")
		said, err := c.Run(expect.Bounded(t), lab.Client, plugin, "services", "-n", "shop", "--request-timeout", "30s", "--kubeconfig", c.AdminKubeconfig())
		if err != nil || !strings.Contains(said, web.address.String()) {
			t.Errorf("the plugin does not list %s: %v\n%s", web.address, err, said)
		}
	}
	t.Run("Helm", func(t *testing.T) {
		helm := c.helm(t)
		helm("install", "ccm-baremetal", "oci://"+from+"/charts/ccm-baremetal", "--set", "datapath=true", "--plain-http")
		serves(t, "by-helm")
		helm("uninstall", "ccm-baremetal", "--cascade", "foreground", "--wait")
	})
	t.Run("Kubectl", func(t *testing.T) {
		c.kubectl(t, "apply", "-f", filepath.Join(files, "install.yaml"))
		serves(t, "by-kubectl")
	})
}

// startRegistry serves one registry on the loopback of this machine and of every host,
// where clients expect no certificate. It returns the address.
func (c *cluster) startRegistry(t *testing.T) string {
	t.Helper()
	server := &http.Server{Handler: registry.New(registry.Logger(log.New(io.Discard, "", 0)))}
	t.Cleanup(func() { expect.Must(t, server.Close()) })
	serve := func(l net.Listener, err error) string {
		expect.Must(t, err)
		go func() { _ = server.Serve(l) }() // a failure shows in the clients
		return l.Addr().String()
	}
	address := serve(net.Listen("tcp", "127.0.0.1:0"))
	for _, h := range c.Hosts() {
		if h.IsNode() || h.Name == lab.Client {
			serve(netns.Listen(h.Namespace, "tcp", address))
		}
	}
	return address
}

// makeRelease returns the directory of the files to publish. Outside a soak it builds
// only for this machine: each other platform compiles for minutes.
func makeRelease(t *testing.T, registry string) string {
	t.Helper()
	root, err := lab.Root(t.Context())
	expect.Must(t, err)
	dist := t.TempDir()
	args := []string{"release", "VERSION=" + releaseVersion, "REGISTRY=" + registry, "DIST=" + dist}
	if os.Getenv("CCM_SOAK") == "" {
		args = append(args, "ARCHITECTURES="+runtime.GOARCH, "PLUGINS=linux-"+runtime.GOARCH)
	}
	t.Log(runIn(t, root, "make", args...))
	files := filepath.Join(dist, "release")
	checked := runIn(t, files, "sha256sum", "--check", "SHA256SUMS")
	for _, name := range []string{"announcer-" + runtime.GOARCH + ".cdx.json", "kubectl-baremetal-linux-" + runtime.GOARCH + ".cdx.json", "baremetal.yaml"} {
		if !strings.Contains(checked, name+": OK") {
			t.Errorf("%s has no checksum:\n%s", name, checked)
		}
	}
	return files
}

func unpackPlugin(t *testing.T, files string) string {
	t.Helper()
	dir := t.TempDir()
	runIn(t, dir, "tar", "xzf", filepath.Join(files, "kubectl-baremetal-linux-"+runtime.GOARCH+".tar.gz"))
	return filepath.Join(dir, "kubectl-baremetal")
}

func runIn(t *testing.T, dir, program string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir = dir
	said, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, said)
	}
	return string(said)
}

// helm returns a function that runs Helm on the client, for the product's namespace.
func (c *cluster) helm(t *testing.T) func(args ...string) {
	t.Helper()
	packaged, err := lab.PackagedProgram(t.Context(), "kubernetes-helm", helmVersion)
	if errors.Is(err, lab.ErrNoPackageClient) {
		t.Skip(err)
	}
	expect.Must(t, err)
	home := t.TempDir()
	return func(args ...string) {
		t.Helper()
		argv := []string{"env", "HOME=" + home, filepath.Join(filepath.Dir(packaged), "helm"), "--kubeconfig", c.AdminKubeconfig(), "-n", product.Namespace}
		_, err := c.Run(expect.Bounded(t), lab.Client, append(argv, args...)...)
		expect.Must(t, err)
	}
}
