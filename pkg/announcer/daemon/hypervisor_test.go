package daemon

import (
	"testing"
	"testing/fstest"
)

func TestVirtualMachineIsRecognized(t *testing.T) {
	for _, c := range []struct {
		path, text string
		want       bool
	}{
		{"proc/cpuinfo", "flags\t: fpu vme hypervisor lahf_lm\n", true},
		{"proc/cpuinfo", "flags\t: fpu vme vmx\n", false},
		{"sys/class/dmi/id/sys_vendor", "QEMU\n", true},
		{"sys/class/dmi/id/product_name", "Virtual Machine\n", true},
		{"sys/class/dmi/id/sys_vendor", "Dell Inc.\n", false},
	} {
		if got := virtualMachine(fstest.MapFS{c.path: {Data: []byte(c.text)}}); got != c.want {
			t.Errorf("%s with %q: %t", c.path, c.text, got)
		}
	}
}
