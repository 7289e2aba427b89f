package lab

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// calicoGroupRoot is the cgroup to which felix attaches its socket programs. Felix mounts cgroup v2
// there unless the node has done so, and does that outside eBPF mode too.
const calicoGroupRoot = "/run/calico/cgroup"

// mountedCalico is the directory of Calico's program in its containers.
const mountedCalico = "/lab/calico"

// Felix reports its readiness on the node's loopback.
const (
	felixHealthPort    = 9099
	felixReadinessPath = "/readiness"
)

// calicoNodePaths are the host paths that the manifest may mount.
var calicoNodePaths = []string{
	"/var/run/calico", "/var/lib/calico", "/var/run/nodeagent", "/var/log/calico/cni", "/run/xtables.lock", "/sys/fs/bpf", "/proc/sys/net",
	calicoGroupRoot, calicoNetworkDir,
}

// calicoNodeScript replaces the init system of the image. Of /proc/sys, it makes only the node's
// network settings writable. Felix exits whenever its configuration changes.
const calicoNodeScript = `mount --bind /host/net /proc/sys/net
calico component node startup
calico component node allocate-tunnel-addrs --run-once
calico component node node-services &
cp /etc/calico/10-calico.conflist /host/etc/cni/net.d/new
mv /host/etc/cni/net.d/new /host/etc/cni/net.d/10-calico.conflist
export FELIX_FELIXHOSTNAME="$NODENAME" FELIX_DATASTORETYPE="$DATASTORE_TYPE"
while true; do calico component felix || sleep 1; done
`

// calicoLabEnv applies to calico-node in every set-up. It overrides the FelixConfiguration.
var calicoLabEnv = map[string]string{
	// These defaults reach beyond the node. Felix would report to Calico's makers, and change two
	// sysctls of the whole machine, one of them until the next reboot.
	"FELIX_USAGEREPORTINGENABLED":  "false",
	"FELIX_BPFDISABLEUNPRIVILEGED": "false",
	"FELIX_BPFJITHARDENING":        "Strict",

	// This needs further BPF objects.
	"FELIX_XDPENABLED": "false",

	// Both families, with the addresses of the Node.
	"FELIX_IPV6SUPPORT":            "true",
	"IP6":                          "autodetect",
	"IP_AUTODETECTION_METHOD":      "kubernetes-internal-ip",
	"IP6_AUTODETECTION_METHOD":     "kubernetes-internal-ip",
	"CALICO_IPV4POOL_CIDR":         podsV4,
	"CALICO_IPV6POOL_CIDR":         podsV6,
	"CALICO_IPV6POOL_NAT_OUTGOING": "true",

	// The default sizes are meant for a machine with one node.
	"FELIX_BPFMAPSIZECONNTRACK":             "65536",
	"FELIX_BPFMAPSIZECONNTRACKCLEANUPQUEUE": "16384",
	"FELIX_BPFMAPSIZEIPSETS":                "4096",
	"FELIX_BPFMAPSIZENATAFFINITY":           "4096",
	"FELIX_BPFMAPSIZENATBACKEND":            "4096",
	"FELIX_BPFMAPSIZENATFRONTEND":           "4096",
	"FELIX_BPFMAPSIZEROUTE":                 "4096",
}

// confineCalico returns the objects of Calico's manifest, with every pod confined, and with mounts in
// place of its images. vxlan is the VXLAN mode of both pools.
func confineCalico(manifest, vxlan string, mounts []hostMount) (string, error) {
	adapt := func(pod *corev1.PodSpec) {
		pod.InitContainers = nil // one of them would mount the machine's cgroups
		for _, c := range containersOf(pod) {
			c.Lifecycle, c.LivenessProbe, c.ReadinessProbe = nil, nil, nil // each would start the large program
			c.Resources = corev1.ResourceRequirements{}
			c.SecurityContext = &corev1.SecurityContext{RunAsUser: new(int64(0))}
			c.Command = []string{mountedCalico + "/calico"}
			if c.Name == "calico-node" {
				adaptCalicoNode(pod, c, vxlan)
			}
		}
	}
	return confinement{adapt: adapt, nodePaths: calicoNodePaths, mounts: mounts, programs: mountedCalico}.apply(manifest)
}

// adaptCalicoNode gives the container c of the DaemonSet's pod capabilities instead of all
// privileges, and only the node's own directories.
func adaptCalicoNode(pod *corev1.PodSpec, c *corev1.Container, vxlan string) {
	c.Command = []string{"/bin/sh", "-ec", calicoNodeScript}
	c.SecurityContext.Capabilities = &corev1.Capabilities{Add: []corev1.Capability{"NET_ADMIN", "NET_RAW", "SYS_ADMIN"}}
	c.ReadinessProbe = &corev1.Probe{PeriodSeconds: 3, TimeoutSeconds: 10, ProbeHandler: corev1.ProbeHandler{
		HTTPGet: &corev1.HTTPGetAction{Host: "127.0.0.1", Port: intstr.FromInt32(felixHealthPort), Path: felixReadinessPath},
	}}

	env := maps.Clone(calicoLabEnv)
	env["CALICO_IPV4POOL_VXLAN"], env["CALICO_IPV6POOL_VXLAN"] = vxlan, vxlan
	c.Env = slices.DeleteFunc(c.Env, func(v corev1.EnvVar) bool { return env[v.Name] != "" })
	for _, name := range slices.Sorted(maps.Keys(env)) {
		c.Env = append(c.Env, corev1.EnvVar{Name: name, Value: env[name]})
	}

	c.VolumeMounts = slices.DeleteFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.Name == "lib-modules" })
	pod.Volumes = slices.DeleteFunc(pod.Volumes, func(v corev1.Volume) bool {
		return !slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.Name == v.Name })
	})
	for _, v := range pod.Volumes {
		if v.Name == "cni-net-dir" {
			v.HostPath.Path = calicoNetworkDir
		}
	}
	pod.Volumes = append(pod.Volumes, hostVolume("net", "/proc/sys/net"), hostVolume("cgroup", calicoGroupRoot))
	c.VolumeMounts = append(c.VolumeMounts, corev1.VolumeMount{Name: "net", MountPath: "/host/net"}, corev1.VolumeMount{Name: "cgroup", MountPath: calicoGroupRoot})
}
