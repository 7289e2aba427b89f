package templates

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	bootstrapv1 "sigs.k8s.io/cluster-api/api/bootstrap/kubeadm/v1beta2"
	controlplanev1 "sigs.k8s.io/cluster-api/api/controlplane/kubeadm/v1beta2"
	clusterv1 "sigs.k8s.io/cluster-api/api/core/v1beta2"
	"sigs.k8s.io/yaml"
)

func TestControlPlanesHaveTheStaticPodAndPullItsImage(t *testing.T) {
	install := strings.Join(objects(t, "capi/addons/install.yaml"), "")
	eachFlavour(t, "cluster", func(t *testing.T, f flavour, path string) {
		var read struct {
			Spec struct {
				KubeadmConfigSpec struct {
					Files              []struct{ Path, Content string }
					PreKubeadmCommands []string
				}
			}
		}
		if err := yaml.Unmarshal([]byte(objects(t, path)[1]), &read); err != nil {
			t.Fatal(err)
		}
		spec := read.Spec.KubeadmConfigSpec
		var pod corev1.Pod
		if err := yaml.UnmarshalStrict([]byte(spec.Files[0].Content), &pod); err != nil {
			t.Fatal(err)
		}
		container := pod.Spec.Containers[0]
		args := strings.Join(container.Args, " ")
		if !strings.Contains(args, "--address=192.0.2.5") || strings.Contains(args, "--bgp={localASN: 4200000000,") != f.BGP {
			t.Errorf("the pod's arguments are %s", args)
		}
		want := []string{fmt.Sprintf("sh %s %s || exit 1", spec.Files[1].Path, spec.Files[0].Path)}
		if !slices.Equal(spec.PreKubeadmCommands, want) {
			t.Errorf("before kubeadm runs %q, want %q", spec.PreKubeadmCommands, want)
		}
		if !strings.Contains(install, "image: "+container.Image+"\n") {
			t.Errorf("the DaemonSet does not run %s", container.Image)
		}
	})
}

// The script runs after clusterctl's substitution, with a fake crictl or ctr that logs each pull.
func TestPullScript(t *testing.T) {
	spec := one[*controlplanev1.KubeadmControlPlane](t, decode(t, "capi/generic/cluster-template.yaml")).Spec.KubeadmConfigSpec
	image := fmt.Sprint(values["IMAGE_REGISTRY"], "/announcer:", chartFile(t, "Chart.yaml")["appVersion"])
	pod := filepath.Join(t.TempDir(), "pod.yaml")
	if err := os.WriteFile(pod, []byte(spec.Files[0].Content), 0o600); err != nil {
		t.Fatal(err)
	}
	const runtime = `case "$*" in
*pull*) echo "$*" >>"$LOG"; [ "$(grep -c pull "$LOG")" -gt "$FAILURES" ] ;;
inspecti*) [ "$PRESENT" = "$2" ] ;;
*) echo "$PRESENT" ;;
esac`
	for _, program := range []string{"crictl", "ctr"} {
		for name, c := range map[string]struct {
			present         string
			failures, pulls int
			fails           bool
		}{
			"the machine has the image":    {present: image, failures: 99},
			"it has another version":       {present: image + "0", pulls: 1},
			"the registry fails twice":     {failures: 2, pulls: 3},
			"the registry has no such one": {failures: 99, pulls: 5, fails: true},
		} {
			dir := programs(t, map[string]string{program: runtime, "sleep": ""})
			cmd := exec.Command("/bin/sh", "-c", spec.Files[1].Content, "pull-image.sh", pod)
			cmd.Env = []string{"PATH=" + dir, "LOG=" + dir + "/log", "PRESENT=" + c.present, fmt.Sprint("FAILURES=", c.failures)}
			said, err := cmd.CombinedOutput()
			log, _ := os.ReadFile(dir + "/log") // it is missing if nothing was pulled
			if pulls := strings.Count(string(log), " "+image+"\n"); (err != nil) != c.fails || pulls != c.pulls {
				t.Errorf("%s, %s: %d pulls, want %d; %v: %s", program, name, pulls, c.pulls, err, said)
			}
		}
	}
}

// programs returns a directory with grep, sed, tr and some shell scripts.
func programs(t *testing.T, scripts map[string]string) string {
	dir := t.TempDir()
	var err error
	for _, name := range []string{"grep", "sed", "tr"} {
		path, missing := exec.LookPath(name)
		err = errors.Join(err, missing, os.Symlink(path, filepath.Join(dir, name)))
	}
	for name, script := range scripts {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+script+"\n"), 0o755))
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// A cluster of a ClusterClass gets the same control plane as one without.
func TestClusterClassesEqualThePlainTemplates(t *testing.T) {
	eachFlavour(t, "topology", func(t *testing.T, f flavour, path string) {
		all := decode(t, "capi/"+f.Name+"/clusterclass.yaml")
		class, topology := one[*clusterv1.ClusterClass](t, all), one[*clusterv1.Cluster](t, decode(t, path)).Spec.Topology
		if topology.ClassRef.Name != class.Name {
			t.Errorf("the cluster names the class %s, not %s", topology.ClassRef.Name, class.Name)
		}
		data := variablesOf(t, topology)
		controlPlane := one[*controlplanev1.KubeadmControlPlaneTemplate](t, all)
		if name := class.Spec.ControlPlane.TemplateRef.Name; name != controlPlane.Name {
			t.Errorf("the class names the template %s, not %s", name, controlPlane.Name)
		}
		got := controlPlane.Spec.Template.Spec.KubeadmConfigSpec
		for _, patch := range class.Spec.Patches {
			if patch.EnabledIf == "" || execute(t, patch.EnabledIf, data) != "true" {
				continue
			}
			var file bootstrapv1.File
			if err := yaml.UnmarshalStrict([]byte(execute(t, patch.Definitions[0].JSONPatches[0].ValueFrom.Template, data)), &file); err != nil {
				t.Fatal(err)
			}
			got.Files = slices.Insert(got.Files, 0, file)
		}
		want := one[*controlplanev1.KubeadmControlPlane](t, decode(t, strings.Replace(path, "-topology", "", 1))).Spec.KubeadmConfigSpec
		if !reflect.DeepEqual(got, want) {
			t.Errorf("got  %+v\nwant %+v", got, want)
		}
	})
}
