package main

import (
	"maps"
	"reflect"
	"slices"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/klog/v2"
	"k8s.io/pod-security-admission/api"
	"k8s.io/pod-security-admission/policy"
	"sigs.k8s.io/yaml"
)

// pods returns the templates of both programs' pods in an overlay.
func pods(t *testing.T, overlay string) map[string]corev1.PodTemplateSpec {
	t.Helper()
	out := map[string]corev1.PodTemplateSpec{}
	for key, object := range kustomized(t, overlay) {
		if object["kind"] != "Deployment" && object["kind"] != "DaemonSet" {
			continue
		}
		var workload appsv1.Deployment // the template is at the same place in both
		if err := yaml.Unmarshal(must[[]byte](t)(yaml.Marshal(object)), &workload); err != nil {
			t.Fatalf("%s: %v", key, err)
		}
		out[workload.Name] = workload.Spec.Template
	}
	return out
}

// broken returns the IDs of the Pod Security checks that pod fails at level.
func broken(t *testing.T, level api.Level, pod corev1.PodTemplateSpec) []string {
	t.Helper()
	ids := map[string]bool{}
	for _, check := range policy.DefaultChecks() {
		if check.Level != level {
			continue
		}
		newest := check.Versions[len(check.Versions)-1]
		if !newest.CheckPod(&pod.ObjectMeta, &pod.Spec).Allowed {
			ids[string(check.ID)] = true
		}
	}
	return slices.Sorted(maps.Keys(ids))
}

// The pods violate the Pod Security Standards only where they must, as docs/security.md documents.
func TestPodsAreAsRestrictedAsTheirWorkAllows(t *testing.T) {
	for _, c := range []struct {
		overlay, program     string
		baseline, restricted []string
	}{
		{"base", "ccm-baremetal", []string{"hostNamespaces", "hostPorts"}, nil},
		{"lb-only", "ccm-baremetal", nil, nil},
		// Raw sockets need NET_RAW, which Kubernetes gives to root only. The liveness probe names
		// the host 127.0.0.1.
		{"base", "announcer", []string{"capabilities_baseline", "hostNamespaces", "hostPathVolumes", "hostPorts", "hostProbesAndHostLifecycle"},
			[]string{"capabilities_restricted", "restrictedVolumes", "runAsNonRoot", "runAsUser"}},
		// The FRR sidecar adds no violation.
		{"bgp-frr", "announcer", []string{"capabilities_baseline", "hostNamespaces", "hostPathVolumes", "hostPorts", "hostProbesAndHostLifecycle"},
			[]string{"capabilities_restricted", "restrictedVolumes", "runAsNonRoot", "runAsUser"}},
	} {
		pod := pods(t, c.overlay)[c.program]
		if c.program == "ccm-baremetal" && c.overlay == "base" { // as the API server defaults it
			pod.Spec.InitContainers[0].Ports[0].HostPort = pod.Spec.InitContainers[0].Ports[0].ContainerPort
		}
		if c.program == "announcer" {
			for i := range pod.Spec.Containers[0].Ports {
				pod.Spec.Containers[0].Ports[i].HostPort = pod.Spec.Containers[0].Ports[i].ContainerPort
			}
		}
		if got := broken(t, api.LevelBaseline, pod); !slices.Equal(got, c.baseline) {
			t.Errorf("%s in %s breaks of baseline %v, want %v", c.program, c.overlay, got, c.baseline)
		}
		if got := broken(t, api.LevelRestricted, pod); !slices.Equal(got, c.restricted) {
			t.Errorf("%s in %s breaks of restricted %v, want %v", c.program, c.overlay, got, c.restricted)
		}
	}
}

func TestContainersCannotWriteAndAreNotEvictedFirst(t *testing.T) {
	for _, program := range []string{"ccm-baremetal", "announcer"} {
		pod := pods(t, "bgp-frr")[program].Spec
		if pod.PriorityClassName != "system-node-critical" {
			t.Errorf("%s has the priority class %q", program, pod.PriorityClassName)
		}
		for _, c := range append(pod.InitContainers, pod.Containers...) {
			if c.SecurityContext.ReadOnlyRootFilesystem == nil || !*c.SecurityContext.ReadOnlyRootFilesystem {
				t.Errorf("%s of %s can write to its root", c.Name, program)
			}
		}
	}
}

// Only the health and metrics port accepts connections. Egress stays open, because the addresses of
// the API server and of a management cluster differ between clusters.
func TestOnlyHealthAndMetricsOfTheCCMAreReachable(t *testing.T) {
	for _, overlay := range []string{"base", "lb-only"} {
		var policies []networkingv1.NetworkPolicy
		for key, object := range kustomized(t, overlay) {
			if object["kind"] != "NetworkPolicy" {
				continue
			}
			var policy networkingv1.NetworkPolicy
			if err := yaml.UnmarshalStrict(must[[]byte](t)(yaml.Marshal(object)), &policy); err != nil {
				t.Fatalf("%s: %v", key, err)
			}
			policies = append(policies, policy)
		}
		if len(policies) != 1 {
			t.Fatalf("%s has %d NetworkPolicies", overlay, len(policies))
		}
		spec, pod := policies[0].Spec, pods(t, overlay)["ccm-baremetal"]
		if !must[labels.Selector](t)(metav1.LabelSelectorAsSelector(&spec.PodSelector)).Matches(labels.Set(pod.Labels)) {
			t.Errorf("%s: %v does not select the pods, which have %v", overlay, spec.PodSelector, pod.Labels)
		}
		if !slices.Equal(spec.PolicyTypes, []networkingv1.PolicyType{networkingv1.PolicyTypeIngress}) || len(spec.Ingress) != 1 || len(spec.Ingress[0].From) != 0 {
			t.Fatalf("%s: %+v", overlay, spec)
		}
		port := intstr.FromInt32(pod.Spec.InitContainers[0].Ports[0].ContainerPort)
		tcp := corev1.ProtocolTCP
		if want := []networkingv1.NetworkPolicyPort{{Protocol: &tcp, Port: &port}}; !reflect.DeepEqual(spec.Ingress[0].Ports, want) {
			t.Errorf("%s lets in to %+v, want %s alone", overlay, spec.Ingress[0].Ports, port.String())
		}
	}
}

// A single node, or the survivor of two, must fit both replicas and the surge pods of a rollout.
func TestAllReplicasOfTheCCMFitOneNode(t *testing.T) {
	for _, overlay := range []string{"base", "lb-only"} {
		pod := pods(t, overlay)["ccm-baremetal"]
		spec := pod.Spec
		if ports := spec.Containers[0].Ports; len(ports) > 0 {
			t.Errorf("%s: the scheduler lets one pod on each host have %v", overlay, ports)
		}
		if required := spec.Affinity.PodAntiAffinity.RequiredDuringSchedulingIgnoredDuringExecution; len(required) > 0 {
			t.Errorf("%s: required on different hosts: %v", overlay, required)
		}
		if !slices.Contains(spec.Containers[0].Args, "--permit-port-sharing") {
			t.Errorf("%s: the second process on a host finds its port taken: %v", overlay, spec.Containers[0].Args)
		}
	}
}

// On the shared port, an old replica would pass the probe for a new one that cannot work.
func TestStartupProbeOfTheCCMAsksItsOwnProcess(t *testing.T) {
	for _, overlay := range []string{"base", "lb-only"} {
		probe := pods(t, overlay)["ccm-baremetal"].Spec.Containers[0].StartupProbe
		if probe == nil || probe.Exec == nil || !slices.Equal(probe.Exec.Command, []string{"/ccm-baremetal", "probe"}) {
			t.Errorf("%s: %v", overlay, probe)
		}
	}
}

// A network manager may remove the Node's IP, which is a probe's default host, while its interface
// has no carrier. The announcer may still be serving Services on another interface.
func TestLivenessProbeOfTheAnnouncerUsesLoopback(t *testing.T) {
	for _, overlay := range []string{"base", "lb-only", "bgp-frr"} {
		c := pods(t, overlay)["announcer"].Spec.Containers[0]
		if host := c.LivenessProbe.HTTPGet.Host; host != "127.0.0.1" {
			t.Errorf("%s: the liveness probe has the host %q", overlay, host)
		}
		if host := c.ReadinessProbe.HTTPGet.Host; host != "" {
			t.Errorf("%s: the readiness probe has the host %q, and so does not test the Node's IP", overlay, host)
		}
	}
}

// ccm.port must change the flag, the probes and the port that monitoring discovers.
func TestPortOfTheCCMMovesAsAWhole(t *testing.T) {
	var workload appsv1.Deployment
	object := charted(t, "kube-system", "ccm: {port: 8443}")["Deployment kube-system/ccm-baremetal"]
	if err := yaml.Unmarshal(must[[]byte](t)(yaml.Marshal(object)), &workload); err != nil {
		t.Fatal(err)
	}
	spec := workload.Spec.Template.Spec
	c := spec.Containers[0]
	got := []int{int(spec.InitContainers[0].Ports[0].ContainerPort), c.LivenessProbe.HTTPGet.Port.IntValue(), c.ReadinessProbe.HTTPGet.Port.IntValue()}
	if !slices.Equal(got, []int{8443, 8443, 8443}) || !slices.Contains(c.Args, "--secure-port=8443") {
		t.Errorf("ports %v, flags %v", got, c.Args)
	}
}

// Pods that tolerate everything are never evicted from a dead node, and are
// scheduled onto dead and drained ones.
func TestCCMLeavesDeadAndDrainedNodes(t *testing.T) {
	tolerated := func(taint corev1.Taint) bool {
		for _, toleration := range pods(t, "base")["ccm-baremetal"].Spec.Tolerations {
			if toleration.TolerationSeconds == nil && toleration.ToleratesTaint(klog.Background(), &taint, false) {
				return true
			}
		}
		return false
	}
	for _, c := range []struct {
		key    string
		effect corev1.TaintEffect
		want   bool
	}{
		{"node-role.kubernetes.io/control-plane", corev1.TaintEffectNoSchedule, true},
		{"node.cloudprovider.kubernetes.io/uninitialized", corev1.TaintEffectNoSchedule, true},
		{"node.cluster.x-k8s.io/uninitialized", corev1.TaintEffectNoSchedule, true},
		{"node.cilium.io/agent-not-ready", corev1.TaintEffectNoSchedule, true},
		{"node.cilium.io/agent-not-ready", corev1.TaintEffectNoExecute, true},
		{"node.kubernetes.io/network-unavailable", corev1.TaintEffectNoSchedule, true},
		{"node.kubernetes.io/not-ready", corev1.TaintEffectNoSchedule, true},
		{"node.kubernetes.io/not-ready", corev1.TaintEffectNoExecute, true},
		{"node-role.kubernetes.io/etcd", corev1.TaintEffectNoExecute, true}, // servers that Rancher creates
		{"CriticalAddonsOnly", corev1.TaintEffectNoExecute, true},           // servers of k3s and RKE2
		{"node.kubernetes.io/unreachable", corev1.TaintEffectNoSchedule, false},
		{"node.kubernetes.io/unreachable", corev1.TaintEffectNoExecute, false},
		{"node.kubernetes.io/unschedulable", corev1.TaintEffectNoSchedule, false},
		{"node.kubernetes.io/out-of-service", corev1.TaintEffectNoExecute, false},
		{"somebody.example/gpu", corev1.TaintEffectNoSchedule, false},
	} {
		if got := tolerated(corev1.Taint{Key: c.key, Value: "true", Effect: c.effect}); got != c.want {
			t.Errorf("%s:%s is tolerated for good: %v, want %v", c.key, c.effect, got, c.want)
		}
	}
}
