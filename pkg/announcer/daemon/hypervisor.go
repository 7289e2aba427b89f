package daemon

import (
	"io/fs"
	"slices"
	"strings"
)

// hypervisors lists the DMI vendor and product names that occur only on virtual machines.
var hypervisors = []string{"QEMU", "KVM", "VMware", "Xen", "OpenStack", "KubeVirt", "Virtual Machine"}

// virtualMachine reports whether the host with the file system root runs under a hypervisor. It
// checks the x86 CPU flag and, for other architectures, the DMI data.
func virtualMachine(root fs.FS) bool {
	has := func(path string, words ...string) bool {
		text, err := fs.ReadFile(root, path)
		return err == nil && slices.ContainsFunc(words, func(word string) bool { return strings.Contains(string(text), word) })
	}
	return has("proc/cpuinfo", " hypervisor") ||
		has("sys/class/dmi/id/sys_vendor", hypervisors...) || has("sys/class/dmi/id/product_name", hypervisors...)
}
