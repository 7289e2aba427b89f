package daemon

import (
	"io/fs"
	"slices"
	"strings"
)

// hypervisors are the vendors and products that firmware names on virtual machines only.
var hypervisors = []string{"QEMU", "KVM", "VMware", "Xen", "OpenStack", "KubeVirt", "Virtual Machine"}

// virtualMachine tells whether the host with these files runs under a hypervisor. An x86
// processor says so itself; elsewhere the firmware has to.
func virtualMachine(root fs.FS) bool {
	has := func(path string, words ...string) bool {
		text, err := fs.ReadFile(root, path)
		return err == nil && slices.ContainsFunc(words, func(word string) bool { return strings.Contains(string(text), word) })
	}
	return has("proc/cpuinfo", " hypervisor") ||
		has("sys/class/dmi/id/sys_vendor", hypervisors...) || has("sys/class/dmi/id/product_name", hypervisors...)
}
