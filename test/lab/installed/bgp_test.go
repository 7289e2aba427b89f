package installed

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

const routerPassword = "not-a-secret"

// routedConfiguration has one address, 203.0.113.host, which clients reach by the
// router alone. With an address of its own a test cannot pass by a stale route.
func routedConfiguration(backend string, host int) string {
	return fmt.Sprintf(`apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
membership: {settle: 0s}
pools: [{addresses: [203.0.113.%d]}]
advertisements: [{name: tor, bgp: {}}]
bgp:
  backend: %s
  localASN: 64500
  leavePause: 1s
  peers: [{name: tor, address: 198.51.100.1, asn: 64501, connectTime: 1s, passwordSecret: bgp-tor}]
`, host, backend)
}

// startRouter runs BIRD on the lab's router, which forwards by the routes of the
// first node.
func (c *cluster) startRouter(t *testing.T) {
	t.Helper()
	file := writeFile(t, fmt.Sprintf(`log stderr all;
protocol device {}
protocol kernel { ipv4 { export all; }; }
protocol bgp {
  local as 64501;
  neighbor %s as 64500;
  password %q;
  passive;
  error wait time 1, 1;
  ipv4 { import all; export none; };
}
`, c.Nodes()[0].IPv4, routerPassword))
	_, err := c.Start(lab.Router, "bird", []string{"bird", "-f", "-c", file, "-s", filepath.Join(c.Dir(), "bird.ctl")}, nil)
	expect.Must(t, err)
}

// withSidecar loads the FRR of a Debian release on the nodes, and returns the path of the manifests
// that run it as the sidecar.
func (c *cluster) withSidecar(t *testing.T, release string, withoutRules bool) string {
	t.Helper()
	expect.Must(t, c.LoadImages(t.Context(), frrImage(t, release)))
	dir, err := product.Options{Manifests: "bgp-frr", WithoutRules: withoutRules}.Kustomization(t.Context(), c.Lab)
	expect.Must(t, err)
	return writeFile(t, strings.ReplaceAll(c.kubectl(t, "kustomize", dir), "frr:8.4.4", "frr:"+release))
}

// frrImage returns the path of a `docker save` archive of the image frr:RELEASE. Its only layer
// contains the files that scripts/frr unpacked for that Debian release.
func frrImage(t *testing.T, release string) string {
	t.Helper()
	dir := t.TempDir()
	layer := tar(t, filepath.Join("/opt", "frr-"+release, "root"))
	for name, content := range map[string][]byte{
		"layer.tar":     layer,
		"manifest.json": fmt.Appendf(nil, `[{"Config": "config.json", "RepoTags": ["frr:%s"], "Layers": ["layer.tar"]}]`, release),
		"config.json": fmt.Appendf(nil, `{"os": "linux", "architecture": %q, "rootfs": {"type": "layers", "diff_ids": ["sha256:%x"]}}`,
			runtime.GOARCH, sha256.Sum256(layer)),
	} {
		expect.Must(t, os.WriteFile(filepath.Join(dir, name), content, 0o600))
	}
	archive := filepath.Join(t.TempDir(), "frr.tar")
	expect.Must(t, os.WriteFile(archive, tar(t, dir), 0o600))
	return archive
}

func tar(t *testing.T, dir string) []byte {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "tar", "-c", "-C", dir, ".")
	cmd.Stderr = t.Output()
	archive, err := cmd.Output()
	expect.Must(t, err)
	return archive
}
