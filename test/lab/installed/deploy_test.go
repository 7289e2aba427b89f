package installed

import (
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

const (
	readme           = "../README.md" // relative to docs
	labPool          = "198.51.100.100-198.51.100.159"
	loopbackRegistry = "ccm-baremetal-trial-registry"
	excludeLabel     = "node.kubernetes.io/exclude-from-external-load-balancers"
)

func TestDeployFromLoopbackToOwnRegistry(t *testing.T) {
	c := newCluster(t, lab.Options{Nodes: 3})
	r := c.newReader(t, helm4)
	step(t, "Readme", r.deployAsTheReadmeSays)
	c.runApplication(t)
	web := c.expose(t, "web")

	step(t, "RebootOfAllNodes", func(t *testing.T) {
		for _, n := range c.Nodes() {
			_, err := c.ShutDownNode(expect.Bounded(t), n.Name, time.Second)
			expect.Must(t, err)
		}
		// A kubelet with a shutdownGracePeriod has its pods replaced.
		c.kubectl(t, "-n", product.Namespace, "delete", "pods", "--all", "--force")
		for _, n := range c.Nodes() {
			expect.Must(t, c.ReviveNode(expect.Bounded(t), n.Name))
		}
		r.Enter(t, r.home, "kubectl -n kube-system rollout status deployment/ccm-baremetal daemonset/announcer daemonset/"+loopbackRegistry)
		web.waitServed(t)
		image := c.kubectl(t, "-n", product.Namespace, "get", "deployment", product.CCM, "-o", "jsonpath={..containers[0].image}")
		c.kubectl(t, "run", "pulled", "--image", strings.TrimSpace(image), "--image-pull-policy=Always", "--restart=Never", "--", "--version")
		c.waitPrinted(t, "Completed", "get", "pod", "pulled")
	})
	step(t, "AnotherConfiguration", func(t *testing.T) {
		r.stops(t, "make deploy YES=true POOL=198.51.100.200-198.51.100.209", "in no pool", `\+.*198.51.100.200`, "REPLACE_CONFIG=true")
		output := r.Enter(t, r.clone(), "make deploy YES=true REPLACE_CONFIG=true SET=ccm.replicas=3 CONFIG="+writeFile(t, quickConfiguration))
		wantSaved(t, output, `"`+labPool+`"`)
		c.waitPrinted(t, "settle: 0s", "-n", product.Namespace, "get", "configmap", product.ConfigMap+"-accepted", "-o", "yaml")
	})
	r.registry = c.startRegistry(t) + "/platform" // the nodes have new network namespaces
	step(t, "Registry", func(t *testing.T) {
		web.unnoticed(t, func(t *testing.T) {
			output := r.Enter(t, r.clone(), "make deploy YES=true REGISTRY="+r.registry)
			wantInOrder(t, output, `"announcer" successfully rolled out`, loopbackRegistry+`" deleted`, "helm rollback", "3 of 3 ready")
		})
	})
	step(t, "UpgradeKeepsRegistryAndValues", func(t *testing.T) {
		web.unnoticed(t, func(t *testing.T) { r.Enter(t, r.clone(), "make deploy YES=true VERSION=next") })
		objects := c.kubectl(t, "-n", product.Namespace, "get", "deployments,daemonsets", "-o", "yaml")
		wantInOrder(t, objects, "replicas: 3", "--datapath", "image: "+r.registry+"/announcer:next\n")
	})
	step(t, "Undeploy", func(t *testing.T) {
		r.stops(t, "echo n | make undeploy", "shop/web "+web.address.String(), "Nothing was changed")
		r.undeploy(t)
		web.checkAddress(t)
		wantInOrder(t, r.Enter(t, r.clone(), "make undeploy"), "is not installed")
	})
}

// Deploys from a tarball to three control-plane nodes, one of which is powered off before the
// upgrade.
func TestDeployBesideANodeThatIsOff(t *testing.T) {
	c := newCluster(t, lab.Options{Nodes: 3})
	r := c.newReader(t, helm4)
	r.Enter(t, r.home, "git clone "+r.origin+" && rm -rf ccm-baremetal/.git")
	c.kubectl(t, "label", "nodes", "--all", excludeLabel+"=")
	c.runApplication(t)
	const deploy = "make deploy YES=true POOL=" + labPool

	step(t, "WithoutAnnouncers", func(t *testing.T) {
		output := r.Enter(t, r.clone(), "! "+deploy+" IGNORE_EXCLUDE_LABEL=true SET=announcer.nodeSelector.rack=none")
		wantInOrder(t, output, `will install v[\d.]+-source\.[0-9a-f]+ `, "is installed, but no Node announces")
	})
	step(t, "WithAnnouncers", func(t *testing.T) {
		wantInOrder(t, r.Enter(t, r.clone(), deploy+" SET=announcer.nodeSelector=null"), "will keep the configuration", "3 of 3 ready")
	})
	web := c.expose(t, "web")
	web.waitServed(t)
	off := web.killOwner(t)
	expect.Must(t, c.WaitNode(expect.Bounded(t), off, false))

	step(t, "Upgrade", func(t *testing.T) {
		web.unnoticed(t, func(t *testing.T) {
			output := r.Enter(t, r.clone(), deploy+" VERSION=next")
			wantInOrder(t, output, off+" is unreachable. The rollout", "2 of 3 ready", off+" is unreachable. It may lack the images")
		})
		for _, n := range c.Nodes() {
			image := c.kubectl(t, "-n", product.Namespace, "get", "pods", "-l", "app.kubernetes.io/name="+product.Announcer,
				"--field-selector", "spec.nodeName="+n.Name, "-o", "jsonpath={.items[*].spec.containers[0].image}")
			if n.Name != off && !strings.Contains(image, ":next@") {
				t.Errorf("%s runs %s", n.Name, image)
			}
		}
	})
	step(t, "Undeploy", func(t *testing.T) {
		wantInOrder(t, r.Enter(t, r.clone(), "make undeploy YES=true"), "stays: pod .* Node "+off, off+" is unreachable. Our pods there stay")
	})
	step(t, "InstallAgain", func(t *testing.T) {
		r.Enter(t, r.clone(), deploy+" IGNORE_EXCLUDE_LABEL=true")
		web.waitServed(t)
		r.Enter(t, r.clone(), "make undeploy YES=true")
	})
	step(t, "NodeReturns", func(t *testing.T) {
		expect.Must(t, c.ReviveNode(expect.Bounded(t), off))
		c.kubectl(t, "-n", product.Namespace, "wait", "--for", "delete", "pods", "--all", "--timeout", "2m")
		c.wantRemoved(t)
	})
}

func TestDeployStopsBeforeAnyChange(t *testing.T) {
	c := newCluster(t, lab.Options{Nodes: 1})
	r := c.newReader(t, helm3)
	r.Enter(t, r.home, "git clone "+r.origin)
	const deploy = "make deploy YES=true POOL=" + labPool
	node := func(info string) string {
		return "{apiVersion: v1, kind: Node, metadata: {name: odd, labels: {kubernetes.io/os: linux}}, status: {nodeInfo: {" + info + "}}}"
	}
	const metalLB = `{apiVersion: v1, kind: Pod, metadata: {name: lb}, spec: {nodeSelector: {rack: none}, containers: [{name: c, image: "metallb/controller:v1"}]}}`
	const k3s = `{apiVersion: v1, kind: Node, metadata: {name: k3s, annotations: {k3s.io/node-args: '["server"]'}}}`
	for _, s := range []struct{ name, objects, command, want string }{
		{"NoAnswer", "", "make deploy POOL=" + labPool, `(?s)in the cluster \S+ \(https://.*YES=true`},
		{"NoTools", "", `tools=$(mktemp -d -p ..); for p in bash dirname mktemp rm sed make; do ln -s $(which $p) $tools; done; PATH=$tools ` + deploy, "Not on your PATH: go kubectl helm"},
		{"NoCluster", "", `kubectl config view --raw | sed 's|server: .*|server: https://127.0.0.1:1|' >../closed; KUBECONFIG=../closed ` + deploy, "Cannot reach the cluster"},
		{"UnknownContext", "", deploy + " CONTEXT=other", "(?s)other.*get-contexts"},
		{"AnotherContext", "", `kubectl config view --raw >../two; export KUBECONFIG=../two; kubectl config set-cluster off --server https://127.0.0.1:1; kubectl config set-context off --cluster off; ` +
			deploy + " CONTEXT=off", "Cannot reach the cluster off"},
		{"PoolWithoutQuotes", "", "make deploy YES=true POOL=198.51.100.100 - 198.51.100.150", "No such target: 198.51.100.150.*quote"},
		{"NoNodeSelected", "", "make deploy YES=true CONFIG=" + writeFile(t, configuration+"advertisements: [{nodeSelector: rack=none, layer2: {}}]\n"), "(?s)selects a Node.*ANNOUNCE_LATER"},
		{"NoPool", "", "make deploy YES=true", "Set POOL to unused addresses"},
		{"PoolBackwards", "", "make deploy YES=true POOL=198.51.100.150-198.51.100.100", "Correct the pool"},
		{"PoolOfAnotherNetwork", "", "make deploy YES=true POOL=192.0.2.100-192.0.2.150", "(?s)in no node's subnet.*CONFIG=dist/pool.yaml"},
		{"PoolWithTheNodes", "", "make deploy YES=true POOL=198.51.100.0/24", "addresses of the cluster itself"},
		{"UnknownValue", "", deploy + " SET=datapth=true", "(?s)datapth.*Helm refuses"},
		{"TwoConfigurations", "", deploy + " VALUES=" + configValues(t, configuration), "in the Helm value config"},
		{"ARM", node("architecture: arm"), deploy, "The Node odd has the architecture arm"},
		{"ARMAndPrepare", node("architecture: arm"), "make prepare", "The Node odd has the architecture arm"},
		{"CRI-O", node("containerRuntimeVersion: 'cri-o://1.34.0'"), deploy, "(?s)odd runs cri-o.*REGISTRY="},
		{"ServiceLB", k3s, deploy, "(?s)ServiceLB.*IGNORE_OTHER_LB"},
		{"MetalLB", metalLB, deploy, "(?s)MetalLB's controller.*IGNORE_OTHER_LB"},
		{"MetalLBIgnored", metalLB, "make deploy IGNORE_OTHER_LB=true POOL=" + labPool, `Continue\?`},
		{"Kustomize", withoutNodes(c.kubectl(t, "kustomize", manifests(t, "base"))), deploy, "Helm does not own it"},
	} {
		t.Run(s.name, func(t *testing.T) {
			if s.objects != "" {
				file := writeFile(t, s.objects)
				c.kubectl(t, "create", "-f", file)
				defer c.kubectl(t, "delete", "-f", file)
			}
			r.stops(t, s.command, s.want)
		})
	}
	t.Run("ExcludeLabel", func(t *testing.T) {
		c.kubectl(t, "label", "nodes", "--all", excludeLabel+"=")
		r.stops(t, deploy, "IGNORE_EXCLUDE_LABEL=true")
		r.stops(t, "make deploy YES=true IGNORE_EXCLUDE_LABEL=true CONFIG="+writeFile(t, configuration), "set excludeLabel: ignore", "Nothing was changed")
	})
}

// Each run stops at its first question, and leaves the configuration for POOL in dist/pool.yaml.
func TestDeployKeepsAnInstalledMarkPodsOf(t *testing.T) {
	c := newCluster(t, lab.Options{Nodes: 1})
	r := c.newReader(t, helm4)
	r.Enter(t, r.home, "git clone "+r.origin)
	const all, own = "nodes:\n  markPodsOf: allServices\n", "nodes:\n  markPodsOf: ownServices\n"
	for _, s := range []struct{ name, written, accepted, want string }{
		{"FirstInstallation", "", "", ""},
		{"KeyNotSet", configuration + "# nodes: {markPodsOf: allServices}\n", configuration, ""},
		{"AllServices", configuration + all, configuration + all, all},
		{"OwnServicesInFlowStyle", "---\n" + configuration + `nodes: {markPodsOf: "ownServices"}`, configuration + all, own},
		{"ConfigMapDeleted", "", configuration + own, own},
		{"RefusedEdit", configuration + "nodes: {markPodsOf: all}\n", configuration + own, own},
	} {
		t.Run(s.name, func(t *testing.T) {
			for name, text := range map[string]string{product.ConfigMap: s.written, product.Accepted: s.accepted} {
				if text != "" {
					c.kubectl(t, "-n", product.Namespace, "create", "configmap", name, "--from-literal", "config.yaml="+text)
					defer c.kubectl(t, "-n", product.Namespace, "delete", "configmap", name)
				}
			}
			output := r.Enter(t, r.clone(), "! make deploy REPLACE_CONFIG=true POOL="+labPool+" </dev/null")
			wantInOrder(t, output, `Continue\?`)
			if _, got, _ := strings.Cut(r.Enter(t, r.clone(), "cat dist/pool.yaml"), labPool+"\"\n"); got != s.want {
				t.Errorf("after the pool, the configuration has %q, want %q", got, s.want)
			}
		})
	}
}

// withoutNodes keeps the pods of a manifest from being scheduled.
func withoutNodes(manifest string) string {
	return strings.ReplaceAll(manifest, "kubernetes.io/os: linux", "kubernetes.io/os: none")
}

func TestDeployContinues(t *testing.T) {
	c := newCluster(t, lab.Options{Nodes: 1})
	r := c.newReader(t, helm3)
	r.Enter(t, r.home, "git clone "+r.origin)

	step(t, "AfterCtrlC", func(t *testing.T) {
		deploy := "make deploy YES=true NAMESPACE=lb VALUES=" + configValues(t, quickConfiguration)
		r.interrupt(t, deploy, "grep -q 'copying the images' ../output")
		r.interrupt(t, deploy, "kubectl -n lb get job ccm-baremetal-check-config") // Helm waits for it
		wantInOrder(t, r.Enter(t, r.clone(), deploy), "1 of 1 ready")
		c.waitPrinted(t, "--datapath", "-n", "lb", "get", "daemonset", product.Announcer, "-o", "yaml")
		r.stops(t, "make deploy YES=true NAMESPACE=kube-system", "is installed in lb")
		r.stops(t, "make deploy", "namespace lb", "will keep the configuration")
		wantSaved(t, r.Enter(t, r.clone(), "make undeploy YES=true"), labPool)
		c.waitPrinted(t, "Active", "get", "namespace", "lb")
	})
	step(t, "AfterTheSingleSteps", func(t *testing.T) {
		r.home = t.TempDir()
		output := r.Enter(t, r.home, r.block(t, "install.md", "Step by step with Helm", 0))
		wantInOrder(t, output, "will build for "+runtime.GOARCH+", which", "will push the image "+r.registry+"/announcer:", "pushed "+r.registry+"/announcer:")
		expect.Must(t, os.WriteFile(filepath.Join(r.clone(), "config.yaml"), []byte(quickConfiguration), 0o600))
		r.follow(t, "install.md", "Step by step with Helm", 1)
		wantInOrder(t, r.follow(t, "getting-started.md", "2. Create a Service", 0), `pod web-\S+`, "announced by +n1")

		// Stored Helm values that name the old images must not prevent the upgrade.
		r.Enter(t, r.clone(), "helm -n kube-system upgrade ccm-baremetal dist/chart --reuse-values --set-string image.tag=$(scripts/version),image.registry="+r.registry)
		r.Enter(t, r.clone(), "make deploy YES=true VERSION=next REGISTRY="+r.registry+"/other")
		c.waitPrinted(t, r.registry+"/other/announcer:next", "-n", product.Namespace, "get", "daemonsets", "-o", "wide")
	})
}

// deployAsTheReadmeSays clones the repository, deploys without a registry, and sends a request to a
// Service. During the test all nodes have the exclude label, as in a kubeadm or Talos cluster
// without workers.
func (r reader) deployAsTheReadmeSays(t *testing.T) {
	r.kubectl(t, "label", "nodes", "--all", excludeLabel+"=")
	defer r.kubectl(t, "label", "nodes", "--all", excludeLabel+"-")
	output := r.Enter(t, r.home, "printf 'y\\ny\\n' | {\n"+r.block(t, readme, "Install", 0)+"}")
	wantInOrder(t, output, "will build for "+runtime.GOARCH+", which", "Add excludeLabel: ignore", `Continue\?`,
		"copying the images to n1", "controller +ok", "announcers +ok", "for evaluation", "Try next")
	if other := regexp.MustCompile("a check failed|kubectl label node|remove that from a Node").FindString(output); other != "" {
		t.Errorf("beside its offer to ignore the exclude label, make deploy prints %q", other)
	}
	wantInOrder(t, r.follow(t, readme, "Install", 1), `pod web-\S+`, `announced by +n\d`)
	images := r.kubectl(t, "-n", product.Namespace, "get", "deployments,daemonsets", "-o", "jsonpath={..containers[0].image}")
	wantInOrder(t, images, `/ccm-baremetal:\S+@sha256:`, `/announcer:\S+@sha256:`)
	if values := r.Enter(t, r.home, "helm -n kube-system get values ccm-baremetal"); strings.Contains(values, "127.0.0.1") {
		t.Errorf("an upgrade would reuse the loopback registry's images:\n%s", values)
	}
}

// undeploy removes what deployAsTheReadmeSays has installed.
func (r reader) undeploy(t *testing.T) {
	output := r.Enter(t, r.clone(), "echo y | make undeploy")
	wantInOrder(t, output, "default/web 198.51.100.100", "--cloud-provider=external", `\[y/N\]`)
	wantSaved(t, output, labPool)
	r.wantRemoved(t)
}

// wantSaved checks that a command's output names a saved configuration that contains text.
func wantSaved(t *testing.T, output, text string) {
	t.Helper()
	match := regexp.MustCompile(`Saved the configuration .* as (\S+)`).FindStringSubmatch(output)
	if match == nil {
		t.Fatal("it has saved no configuration")
	}
	saved, err := os.ReadFile(match[1])
	expect.Must(t, err)
	wantInOrder(t, string(saved), "kind: CloudConfig", text)
}

// stops checks that a command fails with a message, and has changed nothing in the cluster.
func (r reader) stops(t *testing.T, command string, message ...string) {
	t.Helper()
	state := func() string {
		return r.kubectl(t, "get", "namespaces,configmaps,secrets,deployments,daemonsets", "-A", "-o",
			`jsonpath={range .items[*]}{.metadata.name} {.metadata.generation} {.data.config\.yaml}{"\n"}{end}`)
	}
	before := state()
	wantInOrder(t, r.Enter(t, r.clone(), "if "+command+"; then exit 1; fi"), message...)
	if after := state(); after != before {
		t.Errorf("the cluster had\n%s\nand has\n%s", before, after)
	}
}

// interrupt runs command, and sends SIGINT to its process group, as Ctrl-C does, once the shell
// condition when succeeds. The condition can read the output so far from ../output.
func (r reader) interrupt(t *testing.T, command, when string) {
	t.Helper()
	script := writeFile(t, `set -m
`+command+` >../output 2>&1 &
until `+when+` 2>/dev/null; do kill -0 $! || break; sleep 0.1; done
kill -INT -- -$!
wait
cat ../output`)
	wantInOrder(t, r.Enter(t, r.clone(), "bash "+script), "Interrupted")
}
