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

// CiliumEnv names the environment variable with Cilium's directory: the programs in bin, and a
// checkout of the same release in src.
const CiliumEnv = "CCM_CILIUM"

// The set-ups of Cilium, for Options.Cilium.
const (
	CiliumVXLAN     = "vxlan"      // replaces kube-proxy, otherwise with the chart's defaults
	CiliumDSR       = "dsr"        // replaces kube-proxy, with native routing, DSR and Maglev
	CiliumKubeProxy = "kube-proxy" // only the CNI, beside kube-proxy
)

// ciliumPodsV4 and ciliumPodsV6 contain the pod CIDRs that ciliumNode takes from the chart's default
// pools. As in a user's cluster, Cilium ignores the Nodes' own pod CIDRs.
const (
	ciliumPodsV4 = "10.0.0.0/16"
	ciliumPodsV6 = "fd00::/104"
)

// ciliumSetups contains the Helm values of each set-up.
var ciliumSetups = map[string][]string{
	CiliumVXLAN: {"kubeProxyReplacement=true"},
	CiliumDSR: {
		"kubeProxyReplacement=true", "routingMode=native", "autoDirectNodeRoutes=true", "bpf.masquerade=true",
		"ipv4NativeRoutingCIDR=" + ciliumPodsV4, "ipv6NativeRoutingCIDR=" + ciliumPodsV6,
		"loadBalancer.mode=dsr", "loadBalancer.algorithm=maglev",
	},
	CiliumKubeProxy: nil,
}

// ciliumLabValues apply to every set-up.
var ciliumLabValues = []string{
	"ipv6.enabled=true", "cni.confPath=" + ciliumNetworkDir,

	// These need programs that the lab does not have.
	"hubble.enabled=false", "envoy.enabled=false", "l7Proxy=false", "endpointHealthChecking.enabled=false",

	// These would enter the node's namespaces. The node mounts both file systems itself.
	"cgroup.autoMount.enabled=false", "bpf.autoMount.enabled=false", "sysctlfix.enabled=false",

	// By default, each agent sizes its maps by the memory of the whole machine.
	"bpf.ctTcpMax=65536", "bpf.ctAnyMax=16384", "bpf.natMax=65536", "bpf.neighMax=16384", "bpf.lbMapMax=4096", "bpf.policyMapMax=1024",
}

// Paths in Cilium's directory.
const (
	ciliumSources  = "src/bpf"
	ciliumChart    = "src/install/kubernetes/cilium"
	ciliumNodeType = "src/pkg/k8s/apis/cilium.io/client/crds/v2/ciliumnodes.yaml"
	ciliumPlugin   = "bin/cilium-cni"
)

// cilium describes the Cilium of a lab.
type cilium struct {
	Setup   string   `json:"setup"`
	Values  []string `json:"values,omitempty"` // in addition to the set-up's
	Dir     string   `json:"dir"`
	Clang   string   `json:"clang"`
	Objects string   `json:"objects"` // the cache of compiled BPF programs
}

// errNoCilium means that the user has not provided Cilium.
var errNoCilium = errors.New(CiliumEnv + " is not set: see docs/development/testing.md")

// findCilium returns the Cilium that the options select, or nil if they select none.
func findCilium(o Options) (*cilium, error) {
	if o.Cilium == "" {
		return nil, nil
	}
	dir, err := providedDir(CiliumEnv, errNoCilium, ciliumSources, ciliumChart, ciliumNodeType, ciliumPlugin, "bin/cilium-agent", "bin/cilium-operator-generic", "bin/cilium-dbg")
	if err != nil {
		return nil, err
	}
	clang, err := exec.LookPath("clang-19")
	if err != nil {
		return nil, fmt.Errorf("%w; to install it, run scripts/need demo as root, with %s set", err, CiliumEnv)
	}
	objects, err := kept("cilium-objects", func(work string) error { return os.Mkdir(work, 0o755) })
	return &cilium{Setup: o.Cilium, Values: o.CiliumValues, Dir: dir, Clang: clang, Objects: objects}, err
}

func (o Options) checkCilium() error {
	if o.Cilium == "" {
		if len(o.CiliumValues) > 0 {
			return errors.New("values for Cilium's chart need a set-up of Cilium")
		}
		return nil
	}
	if _, known := ciliumSetups[o.Cilium]; !known {
		return fmt.Errorf("set-up %q of Cilium: want one of %q", o.Cilium, slices.Sorted(maps.Keys(ciliumSetups)))
	}
	if o.Kubeadm {
		return errors.New("a lab for kubeadm cannot run Cilium")
	}
	return nil
}

// podNetworks returns the networks that contain all pods, separated by a comma.
func (l *Lab) podNetworks() string {
	if l.state.Cilium != nil {
		return ciliumPodsV4 + "," + ciliumPodsV6
	}
	return podsV4 + "," + podsV6
}

// startCilium installs Cilium from its chart, and returns when all agents and Nodes are ready.
func (l *Lab) startCilium(ctx context.Context) error {
	c := l.state.Cilium
	server := []string{"k8sServiceHost=" + l.controlPlane().IPv4.String(), fmt.Sprint("k8sServicePort=", APIPort)}
	rendered, err := l.RenderChart(ctx, "cilium", filepath.Join(c.Dir, ciliumChart), slices.Concat(ciliumLabValues, server, ciliumSetups[c.Setup], c.Values)...)
	if err != nil {
		return err
	}
	objects, err := confineCilium(rendered, l.ciliumMounts())
	if err != nil {
		return fmt.Errorf("confine Cilium to its nodes: %w", err)
	}
	// The operator would choose other addresses for a node that has no CiliumNode yet.
	var nodes strings.Builder
	for i, h := range l.Nodes() {
		nodes.WriteString(ciliumNode(h.Name, i+1))
	}
	file := filepath.Join(l.dir, "cilium.yaml")
	if err := writeFile(file, []byte(nodes.String()+objects)); err != nil {
		return err
	}
	nodeType := filepath.Join(c.Dir, ciliumNodeType)
	for _, args := range [][]string{
		{"create", "-f", nodeType},
		{"wait", "--for=condition=Established", "--timeout=2m", "-f", nodeType},
		{"create", "-f", file},
	} {
		if _, err := l.Kubectl(ctx, args...); err != nil {
			return err
		}
	}
	if err := l.WaitCilium(ctx); err != nil {
		return err
	}
	return l.waitNodesReady(ctx)
}

// ciliumNode returns the CiliumNode of the node with a number. An agent compiles its router
// addresses into its programs, and would pick them at random, so no cached object would fit.
func ciliumNode(name string, number int) string {
	return fmt.Sprintf(`---
apiVersion: cilium.io/v2
kind: CiliumNode
metadata: {name: %s}
spec:
  addresses: [{type: CiliumInternalIP, ip: 10.0.%[2]d.1}, {type: CiliumInternalIP, ip: "fd00::%[2]x01"}]
  ipam: {podCIDRs: [10.0.%[2]d.0/24, "fd00::%[2]x00/120"]}
`, name, number)
}

// WaitCilium waits until all of Cilium's agents are up to date and ready.
func (l *Lab) WaitCilium(ctx context.Context) error {
	return l.waitCNI(ctx, "daemonset/cilium", "app.kubernetes.io/part-of=cilium")
}

// Paths on a node's own disk, as the node sees them.
const (
	ciliumNetworkDir = "/var/lib/cilium-networks" // the CNI configuration, which the agent writes
	ciliumPluginsDir = "/var/lib/cilium-plugins"
	ciliumSourcesDir = "/var/lib/cilium-sources" // a copy, because the agent adds headers
	ciliumSysctlsDir = "/var/lib/cilium-sysctls" // plain files in place of /proc/sys/kernel
	ciliumClangDir   = "/var/lib/cilium-clang"
)

// writeCiliumFiles puts on a node's disk what Cilium's images and init containers would provide.
func (l *Lab) writeCiliumFiles(h Host) error {
	c, disk := l.state.Cilium, l.machineDir(h.Name)
	standard, err := networkPlugins()
	if err != nil {
		return err
	}
	for _, dir := range []string{ciliumNetworkDir, ciliumPluginsDir, ciliumSysctlsDir, ciliumClangDir} {
		if err := os.MkdirAll(filepath.Join(disk, dir), 0o755); err != nil {
			return err
		}
	}
	clang := fmt.Sprintf("#!/bin/sh\nexec %s/%s clang %s %s \"$@\"\n", mountedLab, nodeProgram, mountedObjects, c.Clang)
	return errors.Join(
		os.CopyFS(filepath.Join(disk, ciliumSourcesDir), os.DirFS(filepath.Join(c.Dir, ciliumSources))),
		os.Symlink(filepath.Join(c.Dir, ciliumPlugin), filepath.Join(disk, ciliumPluginsDir, "cilium-cni")),
		os.Symlink(filepath.Join(standard, "loopback"), filepath.Join(disk, ciliumPluginsDir, "loopback")),
		os.WriteFile(filepath.Join(disk, ciliumSysctlsDir, "unprivileged_bpf_disabled"), []byte("1\n"), 0o644),
		os.WriteFile(filepath.Join(disk, ciliumSysctlsDir, "timer_migration"), []byte("0\n"), 0o644),
		os.WriteFile(filepath.Join(disk, ciliumClangDir, "clang"), []byte(clang), 0o755),
	)
}

// ciliumMounts returns the directories that replace Cilium's images.
func (l *Lab) ciliumMounts() []hostMount {
	c := l.state.Cilium
	mounts := []hostMount{
		{from: filepath.Join(c.Dir, "bin"), to: mountedPrograms},
		{from: filepath.Dir(l.state.Binaries[nodeProgram]), to: mountedLab},
		{from: ciliumClangDir, to: mountedClang},
		{from: c.Objects, to: mountedObjects, writable: true},
		{from: ciliumSourcesDir, to: "/var/lib/cilium/bpf", writable: true},
		{from: ciliumGroupRoot, to: ciliumGroupRoot, writable: true},
	}
	return append(mounts, systemMounts("/usr", "/bin", "/sbin", "/lib", "/lib64", "/etc/alternatives")...)
}
