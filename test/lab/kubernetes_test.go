package lab

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

var everything = []offer{
	{version: "1.33.1", dir: "/opt/k8s"},
	{version: "1.34.3", client: "/usr/bin/micromamba"},
	{version: "1.30.3", client: "/usr/bin/micromamba"},
	{version: "1.37.2"},
}

func TestTheQuickestFittingKubernetesIsChosen(t *testing.T) {
	for _, test := range []struct {
		offers     []offer
		want, have string
	}{
		{everything, "", "1.33.1 (in /opt/k8s)"},
		{everything, "1.30", "1.30.3 (installed by micromamba)"},
		{everything, "v1.34.3", "1.34.3 (installed by micromamba)"},
		{everything, "1.37", "1.37.2 (compiled)"},
		{everything, "oldest", "1.30.3 (installed by micromamba)"},
		{everything[3:], "", "1.37.2 (compiled)"},
	} {
		if got, err := choose(test.offers, test.want); err != nil || got.String() != test.have {
			t.Errorf("%q: %s, %v, want %s", test.want, got, err, test.have)
		}
	}
}

func TestAKubernetesThatIsNotToBeHadIsRefusedWithWhatIs(t *testing.T) {
	for _, want := range []string{"1.29", "1.3", "1.34.2", "latest"} {
		_, err := choose(everything, want)
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "1.30.3 (installed by micromamba), 1.37.2 (compiled)") {
			t.Errorf("%q: %v", want, err)
		}
	}
}

func TestNewestIsTheCompiledKubernetes(t *testing.T) {
	compiled := offer{version: compiledVersion()}
	if got, err := choose([]offer{everything[1], compiled}, Newest); err != nil || got != compiled {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestOnlyTheOldestKubernetesKeepsThePackagedEtcd(t *testing.T) {
	for i, want := range []bool{false, true, false, false} {
		if got := everything[i].needsNewerEtcd(); got != want {
			t.Errorf("%s gets a newer etcd: %v, want %v", everything[i], got, want)
		}
	}
}

func TestNoNewerKubernetesPassesForTheOldest(t *testing.T) {
	if got, err := choose(everything[3:], Oldest); !errors.Is(err, errNoSuchRelease) {
		t.Errorf("got %s, %v", got, err)
	}
}

// saying returns the version output of each program of a Kubernetes release.
func saying(release string) map[string]string {
	said := map[string]string{"etcd": "etcd Version: 3.4.16\n", "kubectl": "Client Version: v" + release + "\nKustomize Version: v5.0.4\n"}
	for _, name := range kubernetesPrograms {
		if _, ok := said[name]; !ok {
			said[name] = "Kubernetes v" + release + "\n"
		}
	}
	return said
}

func TestReleaseOfPrograms(t *testing.T) {
	with := func(name, text string) map[string]string {
		said := saying("1.34.3")
		said[name] = text
		return said
	}
	without := saying("1.34.3")
	delete(without, "kubelet")
	for _, test := range []struct {
		said       map[string]string
		want, fail string
	}{
		{saying("1.34.3"), "1.34.3", ""},
		{saying("1.30.0+k3s1"), "1.30.0+k3s1", ""},
		{with("kubectl", "Client Version: v1.34.1"), "1.34.3", ""},
		{saying("1.29.9"), "", "older than 1.30"},
		{without, "", "kubelet is missing"},
		{with("kubelet", "Kubernetes v1.33.4"), "", "kubelet is 1.33.4 beside 1.34.3"},
		{with("kube-proxy", "no idea"), "", "kube-proxy tells no version"},
	} {
		got, err := releaseOf(test.said)
		if got != test.want || (err == nil) != (test.fail == "") || !strings.Contains(fmt.Sprint(err), test.fail) {
			t.Errorf("%v\n%q, %v, want %q, %q", test.said, got, err, test.want, test.fail)
		}
	}
}

// fakeRelease fills dir with fake Kubernetes programs that only print their version, and returns
// dir.
func fakeRelease(t *testing.T, dir, release string) string {
	t.Helper()
	for name, text := range saying(release) {
		fake(t, dir, name, "cat <<-end\n"+text+"end")
	}
	return dir
}

func fake(t *testing.T, dir, name, script string) {
	t.Helper()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+script+"\n"), 0o700); err != nil {
		t.Fatal(err)
	}
}

func TestProgramsOfTheUserAreFound(t *testing.T) {
	first, second, part := fakeRelease(t, t.TempDir(), "1.34.3"), fakeRelease(t, t.TempDir(), "1.30.3"), t.TempDir()
	fake(t, part, "kube-apiserver", "echo Kubernetes v1.34.3")
	t.Setenv("KUBEBUILDER_ASSETS", part)
	t.Setenv("PATH", strings.Join([]string{first, second, "/usr/bin", "/bin"}, ":"))
	for want, dir := range map[string]string{"": first, "1.30": second} {
		var out strings.Builder
		got, _, err := getKubernetes(t.Context(), want, &out)
		if err != nil || got != dir {
			t.Errorf("%q: %s, %v, want %s", want, got, err, dir)
		}
		if !strings.Contains(out.String(), part+" is of no use to the lab: etcd is missing") {
			t.Errorf("it does not say why it passes over KUBEBUILDER_ASSETS:\n%s", &out)
		}
	}
}

// TestAnInterruptedInstallationIsNone uses a package manager whose first run fails halfway.
func TestAnInterruptedInstallationIsNone(t *testing.T) {
	cache, bin, release := t.TempDir(), t.TempDir(), fakeRelease(t, t.TempDir(), "1.34.3")
	t.Setenv("XDG_CACHE_HOME", cache)
	install := "mkdir -p $4/bin && cp " + release + "/%s $4/bin && echo $@ >>" + bin + "/called"
	fake(t, bin, "micromamba", fmt.Sprintf(install, "etcd")+"\nexit 1")
	o := offer{version: "1.34.3", client: filepath.Join(bin, "micromamba")}
	if dir, err := o.get(t.Context(), t.Output()); err == nil {
		t.Fatalf("a part of the programs is taken: %s", dir)
	}
	left, err := filepath.Glob(filepath.Join(cache, "*", "kubernetes*"))
	if err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
	fake(t, bin, "micromamba", fmt.Sprintf(install, "*"))
	for range 2 { // the second finds it
		dir, err := o.get(t.Context(), t.Output())
		if err != nil {
			t.Fatal(err)
		}
		if said := queryVersions(t.Context(), dir); !maps.Equal(said, saying("1.34.3")) {
			t.Errorf("%s has %v", dir, said)
		}
	}
	called, err := os.ReadFile(filepath.Join(bin, "called"))
	if err != nil || strings.Count(string(called), "\n") != 2 || !strings.Contains(string(called), "-c conda-forge kubernetes-server=1.34.3 ") {
		t.Errorf("called, %v:\n%s", err, called)
	}
}

func TestCompiledVersionIsThatOfTheModule(t *testing.T) {
	if got := compiledVersion(); !versionPattern.MatchString("v" + got) {
		t.Errorf("go.mod requires Kubernetes %q", got)
	}
}

// TestAFailedInstallationIsTold requests a release that is available only as a package.
func TestAFailedInstallationIsTold(t *testing.T) {
	bin := t.TempDir()
	fake(t, bin, "micromamba", "echo no network >&2; exit 1")
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	t.Setenv("KUBEBUILDER_ASSETS", "")
	t.Setenv("PATH", bin+":/usr/bin:/bin")
	_, _, err := getKubernetes(t.Context(), "1.30", t.Output())
	if err == nil || !strings.Contains(err.Error(), "no network") || !strings.Contains(err.Error(), "only "+compiledVersion()+" (compiled)") {
		t.Errorf("%v: want what the client says, and what else is to be had", err)
	}
}
