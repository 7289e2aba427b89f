package lab

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// CalicoEnv names the environment variable with Calico's directory: the program in bin, its BPF
// objects in bpf, and a checkout of the same release in src.
const CalicoEnv = "CCM_CALICO"

// The set-ups of Calico, for Options.Calico. Felix uses iptables or nftables, like kube-proxy.
const (
	CalicoVXLAN  = "vxlan"  // beside kube-proxy, with a tunnel between all nodes
	CalicoRouted = "routed" // beside kube-proxy, without a tunnel
	CalicoEBPF   = "ebpf"   // replaces kube-proxy, with a tunnel between all nodes
)

// calicoSetups contains the VXLAN mode of each set-up's pools. All nodes are in one subnet.
var calicoSetups = map[string]string{CalicoVXLAN: "Always", CalicoRouted: "CrossSubnet", CalicoEBPF: "Always"}

// Paths in Calico's directory.
const (
	calicoProgram  = "bin/calico"
	calicoObjects  = "bpf"
	calicoManifest = "src/manifests/calico-vxlan.yaml"
)

// calico describes the Calico of a lab.
type calico struct {
	Setup string `json:"setup"`
	Dir   string `json:"dir"`
}

// errNoCalico means that the user has not provided Calico.
var errNoCalico = errors.New(CalicoEnv + " is not set: see docs/development/testing.md")

// findCalico returns the Calico that the options select, or nil if they select none.
func findCalico(o Options) (*calico, error) {
	if o.Calico == "" {
		return nil, nil
	}
	dir, err := providedDir(CalicoEnv, errNoCalico, calicoProgram, calicoObjects, calicoManifest)
	if err != nil {
		return nil, err
	}
	// Without bpftool, felix leaves its programs attached when it leaves eBPF mode.
	for _, program := range []string{"ipset", "bpftool"} {
		if _, err := exec.LookPath(program); err != nil {
			return nil, fmt.Errorf("%w; to install it, run scripts/need demo as root, with %s set", err, CalicoEnv)
		}
	}
	return &calico{Setup: o.Calico, Dir: dir}, nil
}

func (o Options) checkCalico() error {
	if o.Calico == "" {
		return nil
	}
	if _, known := calicoSetups[o.Calico]; !known {
		return fmt.Errorf("set-up %q of Calico: want one of %q", o.Calico, slices.Sorted(maps.Keys(calicoSetups)))
	}
	if o.Cilium != "" {
		return errors.New("a lab can run Cilium or Calico, but not both")
	}
	if o.Kubeadm {
		return errors.New("a lab for kubeadm cannot run Calico")
	}
	return nil
}

// calicoSettings are the objects that felix reads at its first start. It needs the API server's own
// address, because in eBPF mode it implements the cluster IP. Unlike a setting in its environment,
// the FelixConfiguration can change while it runs.
const calicoSettings = `apiVersion: v1
kind: ConfigMap
metadata: {name: kubernetes-services-endpoint, namespace: kube-system}
data: {KUBERNETES_SERVICE_HOST: "%s", KUBERNETES_SERVICE_PORT: "%d"}
---
apiVersion: crd.projectcalico.org/v1
kind: FelixConfiguration
metadata: {name: default}
spec: {bpfEnabled: %t, nftablesMode: %s}
`

// startCalico installs Calico from its manifest, and returns when its pods and all Nodes are ready.
func (l *Lab) startCalico(ctx context.Context) error {
	c := l.state.Calico
	manifest, err := os.ReadFile(filepath.Join(c.Dir, calicoManifest))
	if err != nil {
		return err
	}
	objects, err := confineCalico(string(manifest), calicoSetups[c.Setup], l.calicoMounts())
	if err != nil {
		return fmt.Errorf("confine Calico to its nodes: %w", err)
	}
	nftables := "Disabled"
	if l.state.ProxyMode == NFTables {
		nftables = "Enabled"
	}
	objectsFile, settingsFile := filepath.Join(l.dir, "calico.yaml"), filepath.Join(l.dir, "calico-settings.yaml")
	settings := fmt.Appendf(nil, calicoSettings, l.controlPlane().IPv4, APIPort, c.Setup == CalicoEBPF, nftables)
	if err := errors.Join(writeFile(objectsFile, []byte(objects)), writeFile(settingsFile, settings)); err != nil {
		return err
	}
	// The settings need the CRDs, and the pods need the settings. Only the workloads have this label.
	for _, args := range [][]string{
		{"create", "-f", objectsFile, "--selector", "!k8s-app"},
		{"wait", "--for=condition=Established", "--timeout=2m", "customresourcedefinitions", "--all"},
		{"create", "-f", settingsFile},
		{"create", "-f", objectsFile, "--selector", "k8s-app"},
	} {
		if _, err := l.Kubectl(ctx, args...); err != nil {
			return err
		}
	}
	for _, workload := range []string{"daemonset/calico-node", "deployment/calico-kube-controllers"} {
		if err := l.waitCNI(ctx, workload, "k8s-app in (calico-node, calico-kube-controllers)"); err != nil {
			return err
		}
	}
	return l.waitNodesReady(ctx)
}

// SetCalicoBPF turns Calico's eBPF mode on or off, and waits until felix has restarted in that mode
// on every node. It neither starts nor stops kube-proxy.
func (l *Lab) SetCalicoBPF(ctx context.Context, enabled bool) error {
	patch := fmt.Sprintf(`{"spec": {"bpfEnabled": %t}}`, enabled)
	if _, err := l.Kubectl(ctx, "patch", "felixconfiguration", "default", "--type=merge", "-p", patch); err != nil {
		return err
	}
	for _, h := range l.Nodes() {
		err := poll(ctx, fmt.Sprintf("felix on %s to be ready with bpfEnabled=%t", h.Name, enabled), func() (bool, error) {
			links, err := l.Output(ctx, h.Name, "ip", "-brief", "link")
			if err != nil || strings.Contains(links, "bpfin.cali") != enabled {
				return false, err
			}
			_, err = l.Get(ctx, h.Name, fmt.Sprintf("http://127.0.0.1:%d%s", felixHealthPort, felixReadinessPath))
			return err == nil, nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// Paths on a node's own disk, as the node sees them.
const (
	calicoNetworkDir = "/var/lib/calico-networks" // the CNI configuration, and the kubeconfig that calico-node writes
	calicoPluginsDir = "/var/lib/calico-plugins"
	calicoConfigDir  = "/var/lib/calico-config" // /etc/calico of the image
)

// calicoNetwork is the manifest's CNI configuration with both families, and without portmap.
const calicoNetwork = `{"cniVersion": "1.0.0", "name": "k8s-pod-network", "plugins": [{
  "type": "calico", "datastore_type": "kubernetes", "nodename": %q, "policy": {"type": "k8s"},
  "ipam": {"type": "calico-ipam", "assign_ipv4": "true", "assign_ipv6": "true"},
  "kubernetes": {"kubeconfig": "` + calicoNetworkDir + `/calico-kubeconfig"}}]}
`

// felixConfig turns off the metadata proxy and the log files, as the file in Calico's image does.
const felixConfig = "[global]\nMetadataAddr = None\nLogFilePath = None\nLogSeverityFile = None\nLogSeveritySys = None\n"

// writeCalicoFiles puts on a node's disk what Calico's images and init containers would provide.
func (l *Lab) writeCalicoFiles(h Host) error {
	program, disk := filepath.Join(l.state.Calico.Dir, calicoProgram), l.machineDir(h.Name)
	standard, err := networkPlugins()
	if err != nil {
		return err
	}
	for _, dir := range []string{calicoNetworkDir, calicoPluginsDir, calicoConfigDir} {
		if err := os.MkdirAll(filepath.Join(disk, dir), 0o755); err != nil {
			return err
		}
	}
	return errors.Join(
		os.Symlink(program, filepath.Join(disk, calicoPluginsDir, "calico")),
		os.Symlink(program, filepath.Join(disk, calicoPluginsDir, "calico-ipam")),
		os.Symlink(filepath.Join(standard, "loopback"), filepath.Join(disk, calicoPluginsDir, "loopback")),
		os.WriteFile(filepath.Join(disk, calicoConfigDir, "10-calico.conflist"), fmt.Appendf(nil, calicoNetwork, h.Name), 0o644),
		os.WriteFile(filepath.Join(disk, calicoConfigDir, "felix.cfg"), []byte(felixConfig), 0o644),
	)
}

// calicoMounts returns the directories that replace Calico's images. Felix reads its objects from
// below /usr/lib, so /usr cannot be mounted as a whole.
func (l *Lab) calicoMounts() []hostMount {
	dir := l.state.Calico.Dir
	libraries, _ := filepath.Glob("/usr/lib/*-linux-gnu") // the pattern is valid
	return slices.Concat(
		[]hostMount{
			{from: filepath.Dir(filepath.Join(dir, calicoProgram)), to: mountedCalico},
			{from: filepath.Join(dir, calicoObjects), to: "/usr/lib/calico/bpf"},
			{from: calicoConfigDir, to: "/etc/calico"},
		},
		systemMounts("/usr/bin", "/usr/sbin", "/bin", "/sbin", "/lib", "/lib64", "/etc/alternatives", "/etc/protocols"),
		systemMounts(libraries...),
	)
}
