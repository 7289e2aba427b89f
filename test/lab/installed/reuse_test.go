package installed

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

const (
	reusesImages = "will build and push no images"
	buildsImages = "will build the images, because "
)

func TestDeployBuildsOnlyWhenNeeded(t *testing.T) {
	c := newCluster(t, lab.Options{Nodes: 2})
	r := c.newReader(t, helm3)
	r.Env = append(r.Env, "VERSION=mine") // so the tag does not reveal changes to the source
	r.Enter(t, r.home, "git clone "+r.origin)
	c.kubectl(t, "label", "nodes", "--all", "rack=a")
	r.Enter(t, r.clone(), "make deploy YES=true SET=announcer.nodeSelector.rack=a CONFIG="+writeFile(t, quickConfiguration))
	step(t, "LoopbackRegistry", r.changeOnlyTheConfiguration)

	const kubectl = "kubectl -n kube-system "
	const undoController, undoAnnouncers = kubectl + "rollout undo deployment/ccm-baremetal", kubectl + "rollout undo daemonset/announcer"
	const waitReady = kubectl + "rollout status deployment/ccm-baremetal daemonset/announcer"
	patchPods := func(workload, spec string) string {
		return kubectl + "patch " + workload + " -p 'spec: {template: {spec: {" + spec + "}}}'\n"
	}
	newNode := writeFile(t, "{apiVersion: v1, kind: Node, metadata: {name: new, labels: {kubernetes.io/os: linux, rack: b}}, "+
		"status: {nodeInfo: {containerRuntimeVersion: 'containerd://2'}}}")
	for _, s := range []struct{ name, change, arguments, undo, reason string }{
		{name: "OtherVersion", arguments: "VERSION=next", reason: `\S+ runs \S+:mine@`},
		{name: "OtherRegistry", arguments: "REGISTRY=" + r.registry, reason: `\S+ runs 127.0.0.1:7955/`},
		{name: "OtherArchitecture", arguments: "ARCHITECTURES=amd64,arm64", reason: "no pod runs them on a"},
		{name: "EditedFile", change: "echo >>Makefile", undo: "git checkout Makefile", reason: "the checkout has uncommitted changes"},
		{name: "UntrackedFile", change: "touch pkg/new.go", undo: "rm pkg/new.go", reason: "the checkout has uncommitted changes"},
		{name: "Tarball", change: "mv .git ..", undo: "mv ../.git .", reason: "this is not a Git checkout"},
		{
			name:   "OtherCommit",
			change: "git -c user.name=test -c user.email=test@example.com commit --allow-empty -m next",
			undo:   "git reset HEAD^",
			reason: "the controller does not report this commit",
		},
		{
			name:   "PodNotReady",
			change: patchPods("daemonset/announcer", "readinessGates: [{conditionType: never}]"),
			undo:   undoAnnouncers,
			reason: "daemonset/announcer is not ready",
		},
		{
			name:   "UnfinishedRollout",
			change: patchPods("deployment/ccm-baremetal", "nodeSelector: {rack: none}"),
			undo:   undoController,
			reason: "deployment/ccm-baremetal is not ready",
		},
		{
			name:   "NoPods",
			change: patchPods("daemonset/announcer", "nodeSelector: {rack: none}") + waitReady,
			undo:   undoAnnouncers,
			reason: "daemonset/announcer is not ready",
		},
		{
			name:   "NodeWithoutAnnouncer",
			change: "kubectl create -f " + newNode,
			undo:   "kubectl delete node new",
			reason: "the registry on new may lack them",
		},
		// The last three are not undone. Each reason takes precedence over the previous one.
		{name: "RegistryDeleted", change: kubectl + "delete daemonset " + loopbackRegistry, reason: "the loopback registry is missing"},
		{name: "AnnouncersDeleted", change: kubectl + "delete daemonset announcer", reason: "daemonset/announcer runs nothing"},
		{
			name:   "FailedRelease",
			change: "! helm -n kube-system upgrade ccm-baremetal dist/chart --reuse-values --set ccm.podLabels.invalid=-",
			reason: "the Helm release is failed",
		},
	} {
		t.Run(s.name, func(t *testing.T) {
			r.Enter(t, r.clone(), s.change)
			r.stops(t, "make deploy </dev/null "+s.arguments, buildsImages+s.reason, `Continue\?`)
			if s.undo != "" {
				r.Enter(t, r.clone(), s.undo+"\n"+waitReady)
			}
		})
	}

	r.Enter(t, r.clone(), "make deploy YES=true REGISTRY="+r.registry)
	step(t, "OwnRegistry", r.changeOnlyTheConfiguration)
	step(t, "HelmValues", func(t *testing.T) {
		wantInOrder(t, r.Enter(t, r.clone(), "make deploy YES=true SET=announcer.podLabels.team=net"), reusesImages)
		c.waitPrinted(t, "announcer-", "-n", product.Namespace, "get", "pods", "-l", "team=net")
	})
}

// changeOnlyTheConfiguration checks that make deploy previews an edit, asks, and activates it,
// without building an image or changing a workload, even with a stray file in the clone.
func (r reader) changeOnlyTheConfiguration(t *testing.T) {
	get := func(args ...string) string {
		return r.kubectl(t, append([]string{"-n", product.Namespace, "get"}, args...)...)
	}
	const text, generations = `-o=jsonpath={.data.config\.yaml}`, "-o=jsonpath={.items[*].metadata.generation}"
	edit := "# edited by " + t.Name()
	file := writeFile(t, fmt.Sprintln(get("configmap", product.ConfigMap, text)+edit))
	before := get("deployments,daemonsets", generations)

	start := time.Now()
	output := r.Enter(t, r.clone(), "rm -r dist; touch dump.tar.gz; cp "+file+" config.yaml\nprintf 'y\\ny\\n' | make deploy CONFIG=config.yaml\ntest ! -e dist/images")
	t.Logf("the configuration change took %.1f s", time.Since(start).Seconds())

	wantInOrder(t, output, `\+`+edit, `Replace the whole configuration\?`, reusesImages, `Continue\?`, "configuration +ok")
	if active := get("configmap", product.Accepted, text); !strings.Contains(active, edit) {
		t.Errorf("the edit is not active:\n%s", active)
	}
	if after := get("deployments,daemonsets", generations); after != before {
		t.Errorf("the workloads' generations changed from %s to %s", before, after)
	}
}
