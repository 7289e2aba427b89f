package installed

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/manual"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

const releaseVersion = "v7.8.9"

// registryAccount is the one account of a registry with a login. Its password is "secret".
const registryAccount = "alice:$2b$04$7qg5ChW1hZZ2A8SbDuBtFeBgocAs/bEeRn3LhjXNR.gN3FAShtr5a\n"

// `make release` pushes to Debian's registry. A cluster that never saw the checkout installs
// from there and from the published files, and its node pulls the images. With ARCHITECTURES
// and PLUGINS in the environment, it builds only those.
func TestInstallFromARelease(t *testing.T) {
	suite.Slow(t, "builds a release for every platform")
	c := newCluster(t, lab.Options{Nodes: 1})
	c.runApplication(t)
	for i := range 6 { // enough for a mass change
		_, err := c.CreateService(expect.Bounded(t), lab.LoadBalancer("shop", fmt.Sprint("web", i), "web"))
		expect.Must(t, err)
	}
	for _, name := range []string{"PlainHTTP", "TLSAndLogin"} {
		step(t, name, func(t *testing.T) {
			r := c.startDebianRegistry(t, name == "TLSAndLogin")
			files := r.release(t)
			for _, version := range []string{helm3, helm4} {
				step(t, "Helm"+version, func(t *testing.T) { r.installByHelm(t, version) })
			}
			if r.certificate == "" {
				step(t, "Kubectl", func(t *testing.T) { r.installByKubectl(t, files) })
			}
		})
	}
}

// A debianRegistry has one process on the loopback of this machine and of each host, which
// share a directory. The nodes' have no TLS, because containerd expects none on loopback.
type debianRegistry struct {
	*cluster
	address     string
	certificate string // empty: it has neither TLS nor a login
}

func (r debianRegistry) prefix() string { return r.address + "/platform" }

func (c *cluster) startDebianRegistry(t *testing.T, secure bool) debianRegistry {
	t.Helper()
	program, err := lab.DebianProgram(t.Context(), "docker-registry")
	expect.Must(t, err)
	free, err := net.Listen("tcp", "127.0.0.1:0")
	expect.Must(t, err)
	r := debianRegistry{cluster: c, address: free.Addr().String()}
	expect.Must(t, free.Close())

	plain := fmt.Sprintf("version: 0.1\nstorage: {filesystem: {rootdirectory: %s}}\n", t.TempDir())
	if secure {
		plain += fmt.Sprintf("auth: {htpasswd: {realm: lab, path: %s}}\n", writeFile(t, registryAccount))
	}
	plain += "http:\n  addr: " + r.address + "\n"
	forWorkstations := plain
	if secure {
		r.certificate = loopbackCertificate(t)
		forWorkstations += fmt.Sprintf("  tls: {certificate: %[1]s, key: %[1]s}\n", r.certificate)
	}
	for _, cmd := range []*exec.Cmd{
		exec.Command(program, "serve", writeFile(t, forWorkstations)),
		c.Command(lab.ControlPlane, program, "serve", writeFile(t, forWorkstations)),
		c.Command("n1", program, "serve", writeFile(t, plain)),
	} {
		expect.Must(t, cmd.Start())
		t.Cleanup(func() {
			expect.Must(t, cmd.Process.Kill())
			_ = cmd.Wait() // it was killed
		})
	}
	expect.Eventually(t, "the registry", func(ctx context.Context) error {
		_, err := c.Run(ctx, lab.ControlPlane, "curl", "--silent", "http://"+r.address)
		return err
	})
	return r
}

// loopbackCertificate returns a file with a self-signed certificate for 127.0.0.1, and its key.
func loopbackCertificate(t *testing.T) string {
	t.Helper()
	server := httptest.NewTLSServer(http.NotFoundHandler())
	defer server.Close()
	key, err := x509.MarshalPKCS8PrivateKey(server.TLS.Certificates[0].PrivateKey)
	expect.Must(t, err)
	return writeFile(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))+
		string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})))
}

// loginBlock returns the nth shell block of the manual's section on images, adapted to this
// registry.
func (r debianRegistry) loginBlock(t *testing.T, n int) string {
	return strings.NewReplacer(
		"registry.example", r.address, "USER", "alice", "PASSWORD", "secret",
		"~/.docker/config.json", "$DOCKER_CONFIG/config.json --username alice --password secret",
	).Replace(manual.Blocks(t, "install.md", "Images")[n])
}

// workstation returns a terminal that is logged in.
func (r debianRegistry) workstation(t *testing.T, helmVersion string) terminal {
	t.Helper()
	term := r.newWorkstation(t, helmVersion)
	if r.certificate != "" {
		term.Env = append(term.Env, "SSL_CERT_FILE="+r.certificate)
		term.Enter(t, t.TempDir(), r.loginBlock(t, 0))
	}
	return term
}

// release returns the directory of the files to publish. It runs outside the lab, where Go
// can download modules.
func (r debianRegistry) release(t *testing.T) string {
	t.Helper()
	dist := t.TempDir()
	argv := append(r.workstation(t, helm4).Env, "make", "release", "VERSION="+releaseVersion, "REGISTRY="+r.prefix(), "DIST="+dist)
	t.Log(runIn(t, checkout(t), "env", argv...))
	if r.certificate == "" { // pushing a version again succeeds only if the build is reproducible
		runIn(t, checkout(t), "env", argv...)
	} else {
		r.newTerminal(t).Enter(t, dist, r.loginBlock(t, 1))
	}
	files := filepath.Join(dist, "release")
	checked := runIn(t, files, "sha256sum", "--check", "SHA256SUMS")
	for _, name := range []string{"announcer-" + runtime.GOARCH + ".cdx.json", "kubectl-baremetal-linux-" + runtime.GOARCH + ".cdx.json", "baremetal.yaml"} {
		if !strings.Contains(checked, name+": OK") {
			t.Errorf("%s has no checksum:\n%s", name, checked)
		}
	}
	return files
}

// installByHelm installs, upgrades and removes the published chart with a version of Helm. It sets
// pullPolicy Always, so that the pull Secret is really used.
func (r debianRegistry) installByHelm(t *testing.T, version string) {
	term, dir := r.workstation(t, version), t.TempDir()
	chart := "ccm-baremetal oci://" + r.prefix() + "/charts/ccm-baremetal --set image.pullPolicy=Always"
	if r.certificate == "" {
		chart += " --plain-http"
	} else {
		chart += " --set 'image.pullSecrets={registry}'"
	}
	term.Enter(t, dir, "helm -n kube-system install "+chart+" -f "+configValues(t, quickConfiguration+"synCheck: off\n"))
	r.serves(t)
	term.refuses(t, "upgrade "+chart, quickConfiguration+"advertisements: [{nodeSelector: rack=none, layer2: {}}]\n", "allowMassChange")
	term.Enter(t, dir, "helm -n kube-system upgrade "+chart+" -f "+configValues(t, quickConfiguration))
	term.Enter(t, dir, "helm -n kube-system uninstall ccm-baremetal\nkubectl baremetal cleanup --yes --wait 2m")
}

func (r debianRegistry) installByKubectl(t *testing.T, files string) {
	expect.Must(t, product.Configure(expect.Bounded(t), r.Lab, product.Namespace, quickConfiguration))
	r.kubectl(t, "apply", "-f", filepath.Join(files, "install.yaml"))
	web := r.serves(t)
	output, err := r.Run(expect.Bounded(t), lab.Client, unpackPlugin(t, files), "services", "-n", "shop", "--request-timeout", "30s")
	if err != nil || !strings.Contains(output, web.address.String()) {
		t.Errorf("the plugin does not list %s: %v\n%s", web.address, err, output)
	}
	r.kubectl(t, "delete", "-f", filepath.Join(files, "install.yaml"), "--cascade=foreground")
	r.kubectl(t, "-n", product.Namespace, "delete", "configmap", product.ConfigMap)
}

// serves checks that the images from the registry serve a new Service.
func (r debianRegistry) serves(t *testing.T) service {
	t.Helper()
	r.kubectl(t, "-n", product.Namespace, "rollout", "status", "deployment/"+product.CCM, "daemonset/"+product.Announcer)
	r.waitPrinted(t, r.prefix()+"/announcer:"+releaseVersion, "-n", product.Namespace, "get", "pods", "-o", "jsonpath={..spec..image}")
	r.kubectl(t, "-n", "shop", "delete", "service", "web", "--ignore-not-found")
	web := r.expose(t, "web")
	web.waitServed(t)
	return web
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
	output, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, output)
	}
	return string(output)
}
