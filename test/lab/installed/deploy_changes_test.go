package installed

import (
	"regexp"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/manual"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// The oldest Helm installs, and Helm 4 takes over.
func TestDeployChangesOnlyWhatItShows(t *testing.T) {
	c := newCluster(t, lab.Options{Nodes: 1})
	r := c.newReader(t, manual.OldestHelm)
	step(t, "Readme", r.deployAsTheReadmeSays)
	t.Run("MergedNodeSelector", r.mergeNodeSelector)
	t.Run("Kubeconfigs", r.useOtherKubeconfigs)

	r.terminal = c.newWorkstation(t, helm4)
	t.Run("UpgradeOfHelm3Release", func(t *testing.T) { r.deployAfterScaling(t, "REGISTRY="+r.registry+" SET=datapath=false") })
	t.Run("WayBackFromUndeploy", r.undeployAndReturn)
	t.Run("UpgradeOfHelm4Release", func(t *testing.T) { r.deployAfterScaling(t, "SET=datapath=null") })
	t.Run("WayBackWithDefaultValues", func(t *testing.T) {
		r.undeployAndReturn(t)
		r.waitPrinted(t, "--datapath", "-n", product.Namespace, "get", "daemonset", product.Announcer, "-o", "yaml")
	})
}

func TestDeployUndoesAnEdit(t *testing.T) {
	r := newCluster(t, lab.Options{Nodes: 1}).newReader(t, helm4)
	step(t, "Readme", r.deployAsTheReadmeSays)
	t.Run("StrayFile", r.changeOnlyTheConfiguration)
	t.Run("UnreadyAnnouncer", r.editWhileUnready)
	t.Run("ConfigurationInValues", r.undoEditOfValues)
}

// printedDeploy returns the make deploy command at the end of output, for an unattended run.
func printedDeploy(t *testing.T, output string) string {
	t.Helper()
	match := regexp.MustCompile(`run:\n  (make deploy .*)\n(make.*Error 1\n)?$`).FindStringSubmatch(output)
	if match == nil {
		t.Fatal("the output does not end with a make deploy command")
	}
	return match[1] + " YES=true REPLACE_CONFIG=true"
}

func (r reader) storedConfiguration(t *testing.T) string {
	t.Helper()
	return r.kubectl(t, "-n", product.Namespace, "get", "configmap", product.ConfigMap, "-o", `jsonpath={.data.config\.yaml}`)
}

func (r reader) wantConfiguration(t *testing.T, want string) {
	t.Helper()
	if got := r.storedConfiguration(t); got != want {
		t.Errorf("the configuration is\n%s\nwant\n%s", got, want)
	}
}

func (r reader) mergeNodeSelector(t *testing.T) {
	r.kubectl(t, "label", "nodes", "--all", "edge=a")
	r.Enter(t, r.clone(), "make deploy YES=true SET=announcer.nodeSelector.edge=a")
	deploy := "make deploy </dev/null VALUES=" + writeFile(t, "announcer: {nodeSelector: {lb: b}}")
	r.stops(t, deploy, "no Node matches edge=a,kubernetes.io/os=linux,lb=b\n", "KEY=null")
	r.stops(t, deploy+" ANNOUNCE_LATER=true", `others:\n  \+ announcer.nodeSelector.lb="b"\nContinue`)
	r.stops(t, deploy+" SET=announcer.enabled=false", `\+ announcer.enabled=false`, "Continue")
	r.kubectl(t, "label", "nodes", "--all", "lb=b")
	r.stops(t, deploy+" SET=announcer.nodeSelector.edge=null", `- announcer.nodeSelector.edge="a"\n  \+ announcer.nodeSelector.lb="b"\nContinue`)
}

// deployAfterScaling checks that make deploy takes back a field that kubectl has changed.
func (r reader) deployAfterScaling(t *testing.T, arguments string) {
	r.kubectl(t, "-n", product.Namespace, "scale", "deployment", product.CCM, "--replicas", "1")
	r.Enter(t, r.clone(), "make deploy YES=true "+arguments)
	wantInOrder(t, r.kubectl(t, "-n", product.Namespace, "get", "deployment", product.CCM), " 2/2 ")
}

// undeployAndReturn checks that the command that make undeploy prints installs the same again.
func (r reader) undeployAndReturn(t *testing.T) {
	const manifest = "helm -n kube-system get manifest ccm-baremetal | grep ."
	objects, stored := r.Enter(t, r.home, manifest+" | cksum"), r.storedConfiguration(t)
	r.Enter(t, r.clone(), printedDeploy(t, r.Enter(t, r.clone(), "make undeploy YES=true")))
	if r.Enter(t, r.home, manifest+" | cksum") != objects {
		t.Errorf("Helm has installed other objects:\n%s", r.Enter(t, r.home, manifest))
	}
	r.wantConfiguration(t, stored)
}

// editWhileUnready checks that an edit and its undo do not wait for an announcer, but that an
// upgrade does.
func (r reader) editWhileUnready(t *testing.T) {
	const timeout, notWritten = " TIMEOUT=3s", "The configuration was not written"
	good := r.storedConfiguration(t)
	bad := good + "membership: {advertise: 192.0.2.0/24}\n"
	edit := "make deploy YES=true REPLACE_CONFIG=true CONFIG=" + writeFile(t, bad)
	undo := printedDeploy(t, r.Enter(t, r.clone(), edit))
	r.kubectl(t, announcerOn("n1", "delete")...)
	r.waitPrinted(t, "0/1", announcerOn("n1", "get")...)

	wantInOrder(t, r.Enter(t, r.clone(), "! "+undo+timeout+" SET=announcer.podLabels.team=net"), "after the rollout", notWritten)
	r.wantConfiguration(t, bad)
	wantInOrder(t, r.Enter(t, r.clone(), undo+" TIMEOUT=3m"), "configuration first", "Saved", "serverside-applied", "building and delivering", "1 of 1 ready")
	r.wantConfiguration(t, good)

	// A paused Deployment keeps its old pods, so the second run resumes the upgrade.
	r.kubectl(t, "-n", product.Namespace, "rollout", "pause", "deployment", product.CCM)
	defer r.kubectl(t, "-n", product.Namespace, "rollout", "resume", "deployment", product.CCM)
	r.interrupt(t, edit+" VERSION=next", "helm -n kube-system list --deployed | grep -q next")
	wantInOrder(t, r.Enter(t, r.home, "cat output"), "after the rollout", notWritten)
	r.stops(t, strings.Replace(edit, "YES=true", "VERSION=next </dev/null", 1), "after the rollout", "will keep the Helm values")
	r.wantConfiguration(t, good)
}

// undoEditOfValues checks that the undo removes a key that was added to the Helm value config.
func (r reader) undoEditOfValues(t *testing.T) {
	r.kubectl(t, "-n", product.Namespace, "delete", "configmap", product.ConfigMap)
	r.Enter(t, r.clone(), "make deploy YES=true VERSION=next VALUES="+configValues(t, quickConfiguration))
	before := r.storedConfiguration(t)
	output := r.Enter(t, r.clone(), "make deploy YES=true VERSION=next REPLACE_CONFIG=true SET=config.excludeLabel=ignore")
	wantInOrder(t, r.Enter(t, r.clone(), printedDeploy(t, output)), "-excludeLabel", reusesImages)
	r.wantConfiguration(t, before)
	r.stops(t, strings.Replace(printedDeploy(t, r.Enter(t, r.clone(), "make undeploy YES=true")), "YES=true", "</dev/null", 1), "will create the configuration")
}
