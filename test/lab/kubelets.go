package lab

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// The files of a machine, in its directory.
const (
	machineFile    = "machine.json"
	containerdFile = "containerd.toml"
	kubeletFile    = "kubelet.yaml"
	networkFile    = "cni/10-pods.conflist"
	socketFile     = "containerd.sock"
)

// machineProcess names the process that is the machine of a node. Its log is the kubelet's.
const machineProcess = "kubelet"

// machineDir returns the directory that serves as a node's disk.
func (l *Lab) machineDir(node string) string { return filepath.Join(l.dir, "nodes", node) }

// startKubelets starts a machine with containerd and a kubelet on every node, and
// returns when all Nodes have the image of pods. They are then Ready, unless they wait for a real CNI.
func (l *Lab) startKubelets(ctx context.Context) error {
	for _, h := range l.Nodes() {
		if err := l.startKubelet(h); err != nil {
			return fmt.Errorf("node %s: %w", h.Name, err)
		}
	}
	for _, h := range l.Nodes() {
		if err := l.assignPods(ctx, h); err != nil {
			return err
		}
	}
	if err := l.LoadImages(ctx, l.state.PodImage); err != nil {
		return err
	}
	if l.hasRealCNI() {
		return nil
	}
	return l.waitNodesReady(ctx)
}

func (l *Lab) waitNodesReady(ctx context.Context) error {
	for _, h := range l.Nodes() {
		p, _ := l.Process(h.Name, machineProcess)
		if err := l.waitFor(ctx, p, "node "+h.Name+" to be Ready", func(ctx context.Context) bool {
			ready, err := l.nodeReady(ctx, h.Name)
			return ready && err == nil
		}); err != nil {
			return err
		}
	}
	return nil
}

func (l *Lab) startKubelet(h Host) error {
	if err := l.writeMachine(h); err != nil {
		return err
	}
	return l.startMachine(h)
}

func (l *Lab) writeMachine(h Host) error {
	dir := l.machineDir(h.Name)
	if err := os.MkdirAll(filepath.Join(dir, "cni"), 0o755); err != nil {
		return err
	}
	files, err := l.machineFiles(h)
	if err != nil {
		return err
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			return err
		}
	}
	if l.state.Cilium != nil {
		return l.writeCiliumFiles(h)
	}
	if l.state.Calico != nil {
		return l.writeCalicoFiles(h)
	}
	return nil
}

func (l *Lab) startMachine(h Host) error {
	if err := enableControllers(); err != nil {
		return err
	}
	_, err := l.startOwn(h.Name, machineProcess, l.state.Binaries[nodeProgram], "machine", filepath.Join(l.machineDir(h.Name), machineFile))
	return err
}

// daemon and machine define machine.json, which the node program reads.
type daemon struct {
	Argv   []string `json:"argv"`
	Log    string   `json:"log,omitempty"`
	Socket string   `json:"socket,omitempty"`
}

type machine struct {
	Name    string   `json:"name"`
	Dir     string   `json:"dir"`
	Group   string   `json:"group"`
	Daemons []daemon `json:"daemons"`
	Private []string `json:"private,omitempty"`

	Programs     []string `json:"programs,omitempty"`
	GroupOptions string   `json:"groupOptions,omitempty"`
	BPFGroup     string   `json:"bpfGroup,omitempty"`
}

func (l *Lab) machineFiles(h Host) (map[string][]byte, error) {
	dir := l.machineDir(h.Name)
	containerd, err := exec.LookPath("containerd")
	if err != nil {
		return nil, err
	}
	plugins, err := networkPlugins()
	if err != nil {
		return nil, err
	}
	addresses := h.IPv4.String()
	if !l.state.IPv4Nodes {
		addresses += "," + h.IPv6.String()
	}
	kubelet := []string{
		l.state.Binaries["kubelet"], "--v=2",
		"--config", filepath.Join(dir, kubeletFile),
		"--kubeconfig", l.pki(h.Name + ".kubeconfig"),
		"--housekeeping-interval=1m", // nobody reads the statistics of containers
		"--hostname-override", h.Name,
		"--node-ip", addresses,
	}
	if l.state.ClusterDNS {
		kubelet = append(kubelet, "--cluster-dns", l.controlPlane().IPv4.String(), "--cluster-domain", ClusterDomain)
	}
	if l.state.Uninitialized {
		kubelet = append(kubelet, "--cloud-provider=external")
	}
	var private []string
	if l.state.Kubeadm {
		kubelet, private = []string{"/bin/sh", "-c", kubeletUnit, l.state.Binaries["kubelet"]}, []string{"/etc", "/usr/libexec"}
	}
	mounts, err := os.ReadFile("/proc/thread-self/mountinfo") // Require may have left the main thread in another namespace
	if err != nil {
		return nil, err
	}
	options := groupOptions(string(mounts))
	socket := filepath.Join(dir, socketFile)
	m := machine{
		Name: h.Name, Dir: dir, Group: l.group(h.Name), GroupOptions: options, Private: private,
		Programs: []string{filepath.Dir(l.state.Binaries["kubelet"]), filepath.Dir(l.state.Binaries[nodeProgram])},
		Daemons: []daemon{
			{Argv: []string{containerd, "-c", filepath.Join(dir, containerdFile)}, Socket: socket, Log: filepath.Join(l.LogDir(), h.Name+".containerd.log")},
			{Argv: kubelet},
		},
	}
	networks := filepath.Join(dir, "cni")
	if c := l.state.Cilium; c != nil {
		plugins, networks = ciliumPluginsDir, ciliumNetworkDir
		m.BPFGroup = ciliumGroupRoot
		m.Programs = append(m.Programs, c.Dir, c.Objects)
	}
	if c := l.state.Calico; c != nil {
		plugins, networks = calicoPluginsDir, calicoNetworkDir
		m.BPFGroup = calicoGroupRoot
		m.Programs = append(m.Programs, c.Dir)
	}
	description, err := json.Marshal(m)
	return map[string][]byte{
		machineFile:    description,
		containerdFile: fmt.Appendf(nil, containerdConfig, socket, PodImage, plugins, networks),
		kubeletFile:    fmt.Appendf(nil, kubeletConfig, socket),
		networkFile:    fmt.Appendf(nil, networkConfig, h.PodsV4, h.PodsV6),
	}, err
}

// networkPlugins returns the directory of the standard CNI plugins: Debian's, or
// where their own releases and other distributions put them.
func networkPlugins() (string, error) {
	for _, dir := range []string{"/usr/lib/cni", "/opt/cni/bin", "/usr/libexec/cni"} {
		if _, err := os.Stat(filepath.Join(dir, "ptp")); err == nil {
			return dir, nil
		}
	}
	return "", errors.New("the CNI plugin ptp is in none of the usual directories; Debian's containernetworking-plugins has it")
}

// containerdConfig keeps containerd within the directories of its machine, off the
// kernel's AppArmor profiles, and lets it run without the right to lower OOM scores.
const containerdConfig = `version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[grpc]
  address = %q
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = %q
  restrict_oom_score_adj = true
  disable_apparmor = true
  stats_collect_period = 3600
[plugins."io.containerd.grpc.v1.cri".cni]
  bin_dir = %q
  conf_dir = %q
`

// kubeletConfig allows anonymous requests from the lab's network, because the API server has no
// client certificate. The disk belongs to the real machine, so its usage is never measured and
// never triggers eviction or image deletion.
const kubeletConfig = `apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix://%s
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
cgroupDriver: cgroupfs
failCgroupV1: false
failSwapOn: false
oomScoreAdj: 0
maxOpenFiles: 20000
resolvConf: ""
makeIPTablesUtilChains: false
localStorageCapacityIsolation: false
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: "0%%", nodefs.available: "0%%", nodefs.inodesFree: "0%%", imagefs.available: "0%%"}
volumePluginDir: /var/lib/kubelet/volume-plugins
`

const networkConfig = `{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "ptp", "ipam": {
  "type": "host-local", "dataDir": "/run/cni-ipam", "ranges": [[{"subnet": %q}], [{"subnet": %q}]],
  "routes": [{"dst": "0.0.0.0/0"}, {"dst": "::/0"}]}}]}
`

// assignPods waits for a Node to register and sets its pod CIDRs, as the node IPAM controller
// would.
func (l *Lab) assignPods(ctx context.Context, h Host) error {
	p, _ := l.Process(h.Name, machineProcess)
	patch := fmt.Sprintf(`{"spec":{"podCIDR":%q,"podCIDRs":[%q,%q]}}`, h.PodsV4, h.PodsV4, h.PodsV6)
	return l.waitFor(ctx, p, "the Node "+h.Name, func(ctx context.Context) bool {
		_, err := l.client.CoreV1().Nodes().Patch(ctx, h.Name, types.StrategicMergePatchType, []byte(patch), metav1.PatchOptions{})
		return err == nil
	})
}

// RestartKubelet terminates a node's kubelet and waits for it to exit. The node's init process
// starts a new kubelet, and containers keep running meanwhile.
func (l *Lab) RestartKubelet(ctx context.Context, node string) error {
	kubelet, err := l.find(node, l.state.Binaries["kubelet"])
	if err != nil {
		return err
	}
	return kubelet.Stop(ctx)
}

// StopKubelet is like RestartKubelet, but the new kubelet starts only when start is called.
func (l *Lab) StopKubelet(ctx context.Context, node string) (start func() error, err error) {
	supervisor, err := l.find(node, l.state.Binaries[nodeProgram], "boot")
	if err != nil {
		return nil, err
	}
	if err := supervisor.Pause(); err != nil {
		return nil, err
	}
	return supervisor.Resume, l.RestartKubelet(ctx, node)
}

// WaitNode waits until a Node's readiness equals ready.
func (l *Lab) WaitNode(ctx context.Context, name string, ready bool) error {
	return poll(ctx, fmt.Sprintf("node %s to be ready=%v", name, ready), func() (bool, error) {
		is, err := l.nodeReady(ctx, name)
		return is == ready, err
	})
}

func (l *Lab) nodeReady(ctx context.Context, name string) (bool, error) {
	node, err := l.client.CoreV1().Nodes().Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return false, err
	}
	return slices.ContainsFunc(node.Status.Conditions, func(c corev1.NodeCondition) bool {
		return c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue
	}), nil
}
