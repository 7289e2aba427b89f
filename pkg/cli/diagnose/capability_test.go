package diagnose

import (
	"strings"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
)

func TestRuntimeWithoutTheCapabilityBPF(t *testing.T) {
	const (
		docker = `Error response from daemon: invalid CapAdd: unknown capability: "CAP_BPF"`
		nested = "failed to create containerd task: runc create failed: unable to start container process: unable to apply caps: operation not permitted"
	)
	waitingWith := func(reason, message string) v1.ContainerState {
		return v1.ContainerState{Waiting: &v1.ContainerStateWaiting{Reason: reason, Message: message}}
	}
	exited := func(message string) v1.ContainerState {
		return v1.ContainerState{Terminated: &v1.ContainerStateTerminated{Message: message}}
	}
	backOff := waitingWith("CrashLoopBackOff", "back-off 10s restarting failed container")
	for name, c := range map[string]struct {
		capability  v1.Capability
		state, last v1.ContainerState
		advised     bool
	}{
		"Docker refuses the container": {"BPF", waitingWith("CreateContainerError", docker), v1.ContainerState{}, true},
		"a nested node, at first":      {"BPF", exited(nested), v1.ContainerState{}, true},
		"a nested node, later":         {"BPF", backOff, exited(nested), true},
		"another capability":           {"NET_ADMIN", backOff, exited(nested), false},
		"another crash":                {"BPF", backOff, exited("panic"), false},
		"it runs by now":               {"BPF", v1.ContainerState{Running: &v1.ContainerStateRunning{}}, exited(nested), false},
	} {
		s := healthy(t)
		p := s.announcerPod("n1", time.Hour)
		p.Spec.Containers = []v1.Container{{Name: "main", SecurityContext: &v1.SecurityContext{Capabilities: &v1.Capabilities{Add: []v1.Capability{c.capability}}}}}
		p.Status.ContainerStatuses = []v1.ContainerStatus{{Name: "main", State: c.state, LastTerminationState: c.last}}
		if got := find(Doctor(s.read()), PodsCheck); strings.Contains(got.Do, "bpf=false") != c.advised {
			t.Errorf("%s: got %+v, want the advice bpf=false: %t", name, got, c.advised)
		}
	}
}
