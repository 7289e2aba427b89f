package lab

import (
	"fmt"
	"strings"
	"testing"
)

func TestConfineCalicoRemovesAccessToTheMachine(t *testing.T) {
	const pod = `{
  initContainers: [{name: bootstrap, securityContext: {privileged: true}, volumeMounts: [{name: sys-fs, mountPath: /sys/fs}]}],
  containers: [{name: calico-node, image: registry.example/node, securityContext: {privileged: true},
    env: [{name: FELIX_USAGEREPORTINGENABLED, value: reports}, {name: CALICO_IPV4POOL_VXLAN, value: CrossSubnet}],
    volumeMounts: [{name: lib-modules, mountPath: /lib/modules}, {name: cni-net-dir, mountPath: /host/net.d}]}],
  volumes: [{name: lib-modules, hostPath: {path: /lib/modules}}, {name: sys-fs, hostPath: {path: /sys/fs/}},
    {name: cni-net-dir, hostPath: {path: /etc/cni/net.d}}]}`
	got, err := confineCalico(daemonSetWith(pod), "Always", nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`"FELIX_USAGEREPORTINGENABLED","value":"false"`, `"FELIX_BPFDISABLEUNPRIVILEGED","value":"false"`,
		`"CALICO_IPV4POOL_VXLAN","value":"Always"`, `"path":"` + calicoNetworkDir, `"path":"` + calicoGroupRoot,
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%s is missing in %s", want, got)
		}
	}
	for _, removed := range []string{"bootstrap", "privileged", "modules", "/sys/fs", "reports", "CrossSubnet", "registry.example"} {
		if strings.Contains(got, removed) {
			t.Errorf("%s is left in %s", removed, got)
		}
	}
}

func TestConfineCalicoRejectsAnotherHostPath(t *testing.T) {
	const pod = `{containers: [{name: calico-node, volumeMounts: [{name: a, mountPath: /a}]}], volumes: [{name: a, hostPath: {path: /proc}}]}`
	if _, err := confineCalico(daemonSetWith(pod), "Always", nil); !strings.Contains(fmt.Sprint(err), "host path /proc is not") {
		t.Errorf("the error is %v, want it to name the path", err)
	}
}
