package lab

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// ciliumGroupRoot is the cgroup to which an agent attaches its socket programs.
const ciliumGroupRoot = "/run/cilium/cgroupv2"

// Paths in Cilium's containers.
const (
	mountedPrograms = "/lab/cilium"
	mountedLab      = "/lab/node"
	mountedClang    = "/lab/clang"
	mountedObjects  = "/lab/objects"
)

// ciliumNodePaths are the host paths that the chart may mount. Each node has its own copy of them.
var ciliumNodePaths = []string{
	"/var/run/cilium", "/var/run/netns", "/run/xtables.lock", "/sys/fs/bpf", "/proc/sys/net",
	ciliumGroupRoot, ciliumNetworkDir, ciliumSysctlsDir,
}

// machineCapabilities are in the chart's defaults, but act on the whole machine.
var machineCapabilities = []corev1.Capability{"SYS_MODULE", "SYS_RESOURCE", "SYSLOG"}

// confineCilium returns the objects of a rendered chart, with every pod confined, and with mounts
// in place of its images.
func confineCilium(rendered string, mounts []hostMount) (string, error) {
	c := confinement{adapt: removeMachineAccess, nodePaths: ciliumNodePaths, mounts: mounts, programs: mountedClang + ":" + mountedPrograms}
	return c.apply(rendered)
}

// removeMachineAccess removes the parts of the chart's defaults that would act on the machine, or
// that run scripts from Cilium's images.
func removeMachineAccess(pod *corev1.PodSpec) {
	isRemoved := func(volume string) bool { return volume == "lib-modules" || volume == "cni-path" }
	pod.InitContainers = slices.DeleteFunc(pod.InitContainers, func(c corev1.Container) bool { return c.Name != "config" })
	pod.Volumes = slices.DeleteFunc(pod.Volumes, func(v corev1.Volume) bool { return isRemoved(v.Name) })
	for _, v := range pod.Volumes {
		if v.HostPath != nil && v.HostPath.Path == "/proc/sys/kernel" {
			v.HostPath.Path = ciliumSysctlsDir
		}
	}
	for _, c := range containersOf(pod) {
		c.Lifecycle = nil
		c.VolumeMounts = slices.DeleteFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return isRemoved(m.Name) })
		if c.SecurityContext != nil && c.SecurityContext.Capabilities != nil {
			added := &c.SecurityContext.Capabilities.Add
			*added = slices.DeleteFunc(*added, func(a corev1.Capability) bool { return slices.Contains(machineCapabilities, a) })
		}
	}
}
