package lab

import (
	"path/filepath"
	"strings"
	"testing"
)

// TestKubelets runs a cluster of real nodes: a scheduler finds a place for a pod,
// which can be asked and entered; a node whose power is off is not Ready, and comes
// back with its pods.
func TestKubelets(t *testing.T) {
	l := New(t, Options{Nodes: 2, Kubelets: true})
	pods, err := l.RunPods(t.Context(), "shop", "web", "n1", "n2")
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range pods {
		for _, url := range []string{"http://" + p.IPv4.String() + ":8080/", "http://[" + p.IPv6.String() + "]:8080/"} {
			if said, err := l.Get(t.Context(), "n1", url); err != nil || said != "pod "+p.Name+" on "+p.Node+"\n" {
				t.Errorf("%s: %q, %v", url, said, err)
			}
		}
	}
	kubectl := func(args ...string) string {
		out, err := l.Kubectl(t.Context(), args...)
		if err != nil {
			t.Error(err)
		}
		return out
	}
	kubectl("run", "free", "--image", PodImage, "--", "pod")
	kubectl("wait", "pod/free", "--for=condition=Ready", "--timeout=60s")
	if said, err := l.Kubectl(t.Context(), "exec", "free", "--", "/"+nodeProgram, "hello"); !strings.Contains(said, "call it as") {
		t.Errorf("exec: %q, %v", said, err)
	}

	if err := l.KillNode(t.Context(), "n2"); err != nil {
		t.Fatal(err)
	}
	if err := l.WaitNode(t.Context(), "n2", false); err != nil {
		t.Fatal(err)
	}
	if err := l.ReviveNode(t.Context(), "n2"); err != nil {
		t.Fatal(err)
	}
	if err := l.WaitNode(t.Context(), "n2", true); err != nil {
		t.Fatal(err)
	}
	kubectl("--namespace", "shop", "wait", "pod", "--all", "--for=condition=Ready", "--timeout=60s")
	if events := kubectl("get", "events"); !strings.Contains(events, "Rebooted") {
		t.Errorf("the kubelet has not noticed the reboot:\n%s", events)
	}

	groups := filepath.Join("/sys/fs/cgroup/*", groupPrefix+l.Name()+".*")
	if found, err := filepath.Glob(groups); err != nil || len(found) == 0 {
		t.Errorf("%v, and there is no control group %s: this test looks in the wrong place", err, groups)
	}
	if t.Failed() {
		return // New keeps the logs
	}
	if err := l.Down(); err != nil {
		t.Error(err)
	}
	if found, err := filepath.Glob(groups); err != nil || len(found) > 0 {
		t.Errorf("%v; Down has left %q", err, found)
	}
}
