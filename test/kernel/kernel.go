// Package kernel runs a test on Debian's kernel in QEMU if the host's kernel lacks bonds, VLANs,
// VRFs, Open vSwitch or IPVS:
//
//	func TestRealKernelBond(t *testing.T) {
//		if kernel.Emulate(t, kernel.Bond) {
//			return
//		}
//		node := wire.NewHost(t, "node")
//		...
//
// The VM sees the host's files and environment, keeps its writes in memory, and has no network
// except the namespaces that the test creates. It is about twenty times slower than the host, but
// its clock counts instructions, so load on the host does not distort measurements. Each call boots
// a VM, so put cases into subtests.
//
// The name of such a test must begin with TestRealKernel: scripts/test runs these tests in a
// separate part, without the race detector. Only tests may import this package.
package kernel

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// A Feature is a part of Linux that a kernel may lack.
type Feature string

// The features. Any other type that `ip link add type` accepts works too.
const (
	Bond        Feature = "bond"
	Bridge      Feature = "bridge"
	Dummy       Feature = "dummy"
	VLAN        Feature = "vlan"
	VRF         Feature = "vrf"
	OpenVSwitch Feature = "ovs_datapath" // a family of generic netlink
	IPVS        Feature = "IPVS"         // likewise
)

const (
	// directory is where scripts/kernel, called by scripts/need, installs the kernel.
	directory = "/opt/ccm-kernel"

	// modeEnv is "emulated" to force the use of the VM, and "inside" within the VM.
	modeEnv = "CCM_KERNEL"
)

// Emulate returns false if this kernel has all features, and the caller then continues. Otherwise
// it runs the test in a VM, relays its output and result, and returns true. A test that is skipped
// in the VM fails. Without root, Emulate behaves like wire.Need.
func Emulate(t *testing.T, features ...Feature) bool {
	t.Helper()
	checkName(t)
	missing, mode := lacks(t, features), os.Getenv(modeEnv)
	switch {
	case len(missing) == 0 && mode != "emulated":
		return false
	case mode == "inside":
		t.Fatalf("the emulated machine lacks %v too: add the modules to scripts/kernel, and remove %s", missing, directory)
	}
	t.Logf("this kernel lacks %v: running in an emulated machine", missing)
	runEmulated(t)
	return true
}

// EmulateAlways is Emulate for a test that needs a machine of its own, whatever the host's kernel has.
func EmulateAlways(t *testing.T) bool {
	t.Helper()
	checkName(t)
	if os.Getenv(modeEnv) == "inside" {
		return false
	}
	runEmulated(t)
	return true
}

// EmulateWithout is EmulateAlways for a test of a kernel that lacks some modules of netfilter.
// It hides those modules in the emulated machine.
func EmulateWithout(t *testing.T, modules ...string) bool {
	t.Helper()
	if EmulateAlways(t) {
		return true
	}
	for _, name := range modules {
		files, _ := filepath.Glob("/lib/modules/*/kernel/net/*/netfilter/" + name + ".ko") // the pattern is valid
		common, _ := filepath.Glob("/lib/modules/*/kernel/net/netfilter/" + name + ".ko")  // likewise
		files = append(files, common...)
		if len(files) != 1 {
			t.Fatalf("%d files for the module %s, want one", len(files), name)
		}
		if err := unix.Mount(os.DevNull, files[0], "", unix.MS_BIND, ""); err != nil {
			t.Fatalf("hide %s: %v", files[0], err)
		}
	}
	return false
}

func checkName(t *testing.T) {
	t.Helper()
	if !strings.HasPrefix(t.Name(), "TestRealKernel") {
		t.Fatal("begin the name of this test with TestRealKernel, by which scripts/test finds it")
	}
}

// lacks returns the features that this kernel neither has nor can load.
func lacks(t *testing.T, features []Feature) []Feature {
	t.Helper()
	h := wire.NewHost(t, "features")
	var missing []Feature
	for _, f := range features {
		var err error
		if f == OpenVSwitch || f == IPVS {
			_, err = h.Net.GenlFamilyGet(string(f))
		} else {
			// A supported type that needs more attributes fails with a different error.
			err = h.Net.LinkAdd(&netlink.GenericLink{LinkType: string(f), LinkAttrs: netlink.LinkAttrs{Name: "try-" + string(f)}})
		}
		if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.ENOENT) {
			missing = append(missing, f)
		}
	}
	return missing
}
