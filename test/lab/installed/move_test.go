package installed

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/manual"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

const helmUpgrade = "helm -n kube-system upgrade ccm-baremetal dist/chart --reset-then-reuse-values"

var newTag = regexp.MustCompile(`newTag: "[^"]*"`)

func TestMoveFromKustomizeToHelm(t *testing.T) {
	c := newCluster(t, lab.Options{Nodes: 2})
	r := c.newReader(t, helm4)
	r.Enter(t, r.home, r.block(t, "install.md", "Step by step with Helm", 0))
	move := r.block(t, "install.md", "Move from kustomize to Helm", 0)

	r.installWithKustomize(t, "commonLabels: {env: prod}\n") // these labels are in the immutable selectors
	r.Enter(t, r.clone(), "kubectl -n kube-system rollout status deployment/ccm-baremetal daemonset/announcer; rm -r dist")
	c.runApplication(t)
	web := c.expose(t, "web")
	step(t, "Move", func(t *testing.T) {
		web.unnoticed(t, func(t *testing.T) {
			r.Enter(t, r.clone(), move+"kubectl -n kube-system rollout status deployment/ccm-baremetal daemonset/announcer")
		})
		r.wantWorkloads(t, "{..containers[0].image}", r.registry+"/ccm-baremetal:.* "+r.registry+"/announcer:")
	})
	step(t, "ValueRemovesAField", r.removeHostNetwork)
	step(t, "ForceConflictsIsRefused", func(t *testing.T) {
		wantInOrder(t, r.Enter(t, r.clone(), "helm -n kube-system get metadata ccm-baremetal; ! "+helmUpgrade+" --force-conflicts"),
			"client-side apply", "(?i)force.?conflicts")
	})
	step(t, "AfterAMoveWithServerSideApply", func(t *testing.T) {
		r.Enter(t, r.clone(), "helm -n kube-system uninstall ccm-baremetal --wait=legacy")
		r.installWithKustomize(t, "")
		r.Enter(t, r.clone(), "helm -n kube-system upgrade --install ccm-baremetal dist/chart --take-ownership --force-conflicts")
		r.Enter(t, r.clone(), helmUpgrade+" --server-side=false")
		r.removeHostNetwork(t)
	})
}

// installWithKustomize applies the manual's kustomization with the extra keys. It generates the
// ConfigMap as manifests/example does.
func (r reader) installWithKustomize(t *testing.T, extra string) {
	t.Helper()
	version := strings.TrimSpace(runIn(t, r.clone(), "bash", "scripts/version"))
	text := strings.ReplaceAll(manual.YAMLBlocks(t, "install.md", "With kustomize")[0], "registry.example/platform", r.registry)
	text = newTag.ReplaceAllString(text, `newTag: "`+version+`"`) + extra +
		"configMapGenerator: [{name: ccm-baremetal, namespace: kube-system, files: [config.yaml]}]\n" +
		"generatorOptions: {disableNameSuffixHash: true}\n"
	dir := filepath.Join(r.clone(), "my-cluster")
	expect.Must(t, os.MkdirAll(dir, 0o700))
	expect.Must(t, os.WriteFile(filepath.Join(dir, "kustomization.yaml"), []byte(text), 0o600))
	expect.Must(t, os.WriteFile(filepath.Join(dir, "config.yaml"), []byte(quickConfiguration), 0o600))
	r.Enter(t, r.clone(), "kubectl apply -k my-cluster")
}

// removeHostNetwork takes the controller out of the host's network by a Helm value.
func (r reader) removeHostNetwork(t *testing.T) {
	const field = "{range .items[*]}{.kind}={.spec.template.spec.hostNetwork} {end}"
	r.wantWorkloads(t, field, "Deployment=true DaemonSet=true")
	r.Enter(t, r.clone(), helmUpgrade+" --set nodes.manage=false,ccm.hostNetwork=false")
	r.wantWorkloads(t, field, "Deployment= DaemonSet=true")
}

// wantWorkloads checks that a JSONPath template for the Deployment and the DaemonSet matches pattern.
func (r reader) wantWorkloads(t *testing.T, template, pattern string) {
	t.Helper()
	wantInOrder(t, r.kubectl(t, "-n", product.Namespace, "get", "deployment/"+product.CCM, "daemonset/"+product.Announcer, "-o", "jsonpath="+template), pattern)
}
