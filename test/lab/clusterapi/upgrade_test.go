package clusterapi

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/history"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

const (
	layer2Template = "metal3/cluster-template.yaml"
	bgpTemplate    = "metal3/cluster-template-bgp.yaml"
	classFile      = "metal3/clusterclass.yaml"
	classTemplate  = "metal3/cluster-template-topology.yaml"
)

// Runs the README's upgrade on Metal3 clusters of the previous release. Their Machines never boot:
// TestClusterAPI covers the rollout that follows.
func TestUpgradeFromThePreviousRelease(t *testing.T) {
	suite.Slow(t, "compiles Cluster API")
	previous := history.Extract(t, lab.PreviousRelease)
	m := startManagement(t, lab.New(t, lab.Options{Kubeadm: true, Nodes: 1}))
	startProvider(t, m)

	for name, files := range map[string][]string{
		"layer2":  {layer2Template},
		"bgp":     {bgpTemplate},
		"v1beta1": {"metal3/cluster-template-v1beta1.yaml"},
		"class":   {classFile, classTemplate},
	} {
		t.Run(name, func(t *testing.T) {
			o, file := newOwner(t, m, name), files[0]
			o.create(t, previous, files...)
			before := o.describeMachines(t)

			if file == bgpTemplate {
				o.wantReasonToStop(t, o.choose(t, layer2Template), "--bgp=")
				o.wantReasonToStop(t, o.choose(t, file)+"export NODE_NETWORK_PREFIX=23\n", "prefix: 23")
			}
			if reasons := o.reasonsToStop(t, o.choose(t, file)); len(reasons) > 0 {
				t.Errorf("the README forbids these changes of a correct upgrade:\n%s", strings.Join(reasons, ""))
			}
			o.upgrade(t, file)
			o.wantMachines(t, before)
		})
	}

	t.Run("host selectors", func(t *testing.T) {
		o := newOwner(t, m, "selectors")
		o.create(t, m.root, classFile, classTemplate)
		const printSelectors = `for of in 'kubeadmcontrolplane machineTemplate' 'machinedeployment template'; do
			set -- $of
			name=$(kubectl get $1 -n $NAMESPACE -o "jsonpath={.items[0].spec.$2.spec.infrastructureRef.name}")
			kubectl get metal3machinetemplate $name -n $NAMESPACE -o 'jsonpath=[{.spec.template.spec.hostSelector}]'
		done`
		o.waitFor(t, printSelectors, "[][]")
		o.enter(t, "export CONTROL_PLANE_MACHINE_COUNT=1\n"+o.block(t, "WORKER_HOST_SELECTOR=")+"\napply "+classTemplate)
		o.waitFor(t, printSelectors, `[{"matchLabels":{"role":"control-plane"}}][{"matchLabels":{"role":"worker"}}]`)
	})

	t.Run("health check, another registry and rollback", func(t *testing.T) {
		o := newOwner(t, m, "rollback")
		o.create(t, previous, classFile, classTemplate)
		before, oldImage := o.describeMachines(t), o.enter(t, printImage)

		o.upgrade(t, classFile)
		o.optInToHealthCheck(t)

		o.enter(t, "export IMAGE_REGISTRY=mirror.invalid; apply "+classFile)
		o.waitFor(t, printImage, "mirror.invalid/announcer:"+version)

		m.applyTemplatesOf(t, previous, o.variables, classFile) // a rollback
		o.waitFor(t, printImage, oldImage)
		o.wantMachines(t, before)
	})
}

const (
	// workers differs from the templates' default.
	workers = "5"

	// printImage prints each announcer image that new control-plane machines would pull or run.
	printImage = `kubectl get kubeadmcontrolplane -n $NAMESPACE -o 'jsonpath={.items[*].spec}' |
		grep -o '[a-z.]*/announcer:v[0-9.]*' | sort -u`
)

// An owner has one cluster in a namespace, and enters the README's commands in a shell.
type owner struct {
	*management
	readme    string
	variables []string // without the machine counts
}

func newOwner(t *testing.T, m *management, namespace string) owner {
	readme, err := os.ReadFile(filepath.Join(m.root, "manifests", "capi", "README.md"))
	expect.Must(t, err)
	return owner{management: m, readme: string(readme), variables: slices.Concat(otherVariables, []string{
		"CLUSTER_NAME=" + clusterName, "NAMESPACE=" + namespace, "KUBERNETES_VERSION=v" + m.lab.Kubernetes(), "IMAGE_REGISTRY=registry.invalid",
		"NODE_IP_START=198.51.100.11", "NODE_IP_END=198.51.100.20", "NODE_GATEWAY=198.51.100.1",
	})}
}

// create applies files of the release in source, and waits for the workers' Machines.
func (o owner) create(t *testing.T, source string, files ...string) {
	o.enter(t, "kubectl create namespace $NAMESPACE")
	variables := append(slices.Clone(o.variables), "CONTROL_PLANE_MACHINE_COUNT=1", "WORKER_MACHINE_COUNT="+workers)
	o.applyTemplatesOf(t, source, variables, append(files, "addons/install.yaml")...)
	o.waitFor(t, "kubectl get machinedeployment -n $NAMESPACE -o name | wc -l", "1")
	// Otherwise Cluster API creates no worker until the control plane runs.
	o.enter(t, "kubectl annotate machinedeployment --all -n $NAMESPACE machineset.cluster.x-k8s.io/skip-preflight-checks=All")
	o.waitFor(t, "kubectl get machinedeployment -n $NAMESPACE -o 'jsonpath={.items[*].status.replicas}'", workers)
}

// choose returns the README's commands that prepare an upgrade, with file as the reader's choice.
func (o owner) choose(t *testing.T, file string) string {
	placeholder := "YOUR_TEMPLATE"
	if file == classFile {
		placeholder = "YOUR_CLASS"
	}
	return strings.Replace(o.block(t, "file="+placeholder), placeholder, file, 1) + "\n"
}

var (
	topLevelKey   = regexp.MustCompile(`^[-+ ](\w+):`)
	changedLine   = regexp.MustCompile(`^[-+] `)
	allowedChange = regexp.MustCompile(`image: "\S+/announcer:|name: ccm-baremetal-metal3-v\d`)

	// addedSelectors matches a run of added lines that has the class's variables or patches for host selectors.
	addedSelectors = regexp.MustCompile(`(?m)(?:^\+.*\n)*^\+ +(?:- )?name: (?:workerHostSelector|worker-host-selector)\n(?:^\+.*\n)*`)
)

// reasonsToStop runs the commands in prepare and then the README's preview. It returns the changed
// lines that the README does not allow.
func (o owner) reasonsToStop(t *testing.T, prepare string) (reasons []string) {
	const wholeObjects = "export KUBECTL_EXTERNAL_DIFF='diff -N -U9999'\n"
	diff := o.enter(t, prepare+wholeObjects+o.block(t, "kubectl diff")+" || [ $? = 1 ]") // 1 means that something differs
	if !strings.Contains(diff, "announcer:"+version) {
		t.Errorf("the preview lacks the new image:\n%s", diff)
	}
	var object, section string
	for line := range strings.Lines(addedSelectors.ReplaceAllString(diff+"\n", "")) {
		if strings.HasPrefix(line, "diff ") {
			object = line
		}
		if key := topLevelKey.FindStringSubmatch(line); key != nil {
			section = key[1]
		}
		allowed := strings.Contains(object, ".KubeadmControlPlaneTemplate.") || allowedChange.MatchString(line)
		if section == "spec" && changedLine.MatchString(line) && !allowed {
			reasons = append(reasons, line)
		}
	}
	return reasons
}

func (o owner) wantReasonToStop(t *testing.T, prepare, want string) {
	t.Helper()
	if reasons := strings.Join(o.reasonsToStop(t, prepare), ""); !strings.Contains(reasons, want) {
		t.Errorf("want %q among the reasons to stop, got:\n%s", want, reasons)
	}
}

// upgrade applies file as the README says.
func (o owner) upgrade(t *testing.T, file string) {
	o.enter(t, o.choose(t, file)+o.block(t, "apply $file"))
	o.waitFor(t, printImage, "registry.invalid/announcer:"+version)
}

// optInToHealthCheck applies the README's health check, which must select exactly the workers.
func (o owner) optInToHealthCheck(t *testing.T) {
	file := filepath.Join(t.TempDir(), "health-check.yaml")
	expect.Must(t, os.WriteFile(file, []byte(o.block(t, "kind: MachineHealthCheck")), 0o600))
	o.enter(t, "apply "+file)
	o.waitFor(t, "kubectl get machinehealthcheck -n $NAMESPACE -o 'jsonpath={.items[*].status.expectedMachines}'", workers)
}

// describeMachines returns both machine counts, the workers' template and their Machines.
func (o owner) describeMachines(t *testing.T) string {
	return o.enter(t, `kubectl get kubeadmcontrolplane,machinedeployment -n $NAMESPACE -o custom-columns=:.kind,:.spec.replicas,:.spec.template.spec
		kubectl get machines -n $NAMESPACE -l cluster.x-k8s.io/deployment-name -o custom-columns=:.metadata.name,:.metadata.deletionTimestamp`)
}

func (o owner) wantMachines(t *testing.T, before string) {
	t.Helper()
	if after := o.describeMachines(t); after != before {
		t.Errorf("the machines were\n%s\nand are\n%s", before, after)
	}
}

var (
	codeBlock     = regexp.MustCompile("(?s)```\\w+\n(.*?)\n *```")
	applyFunction = regexp.MustCompile(`apply\(\) \{.*`)
)

// block returns the README's first code block that contains text.
func (o owner) block(t *testing.T, text string) string {
	t.Helper()
	for _, match := range codeBlock.FindAllStringSubmatch(o.readme, -1) {
		if strings.Contains(match[1], text) {
			return match[1]
		}
	}
	t.Fatalf("no code block of the README contains %q", text)
	return ""
}

// shell runs commands in manifests/capi until one fails, and returns their trimmed output.
func (o owner) shell(ctx context.Context, commands string) (string, error) {
	script := fmt.Sprintf("cd %q/manifests/capi\nclusterctl() { %q \"$@\"; }\n%s\n%s", o.root, o.clusterctl, applyFunction.FindString(o.readme), commands)
	env := append(o.clusterctlEnv(o.variables), "KUBECONFIG="+o.file("kubeconfig"), "KUBECACHEDIR="+o.file("cache"))
	out, err := o.run(ctx, "", env, "sh", "-ec", script)
	return strings.TrimSpace(out), err
}

// enter is like shell, but an error stops the test.
func (o owner) enter(t *testing.T, commands string) string {
	t.Helper()
	out, err := o.shell(expect.Bounded(t), commands)
	expect.Must(t, err)
	return out
}

// waitFor repeats a command until it prints want.
func (o owner) waitFor(t *testing.T, command, want string) {
	t.Helper()
	expect.Eventually(t, command, func(ctx context.Context) error {
		got, err := o.shell(ctx, command)
		if err == nil && got != want {
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return err
	})
}
