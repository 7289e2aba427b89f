package main

import (
	"io"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/ccm-baremetal/ccm-baremetal/internal/version"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/report"
	"github.com/ccm-baremetal/ccm-baremetal/test/golden"
)

func controlPlane(t *testing.T, args ...string) (string, error) {
	var out strings.Builder
	err := run(t.Context(), append([]string{"control-plane"}, args...), &out, io.Discard)
	return out.String(), err
}

func bgpFlag(more string) string {
	return "--bgp={localASN: 64500, peers: [{name: tor, address: 192.0.2.1, asn: 64501, " + more + "}]}"
}

func TestStaticPodHasTheFlagsAndTheDirectoriesOfTheirFiles(t *testing.T) {
	bgp := bgpFlag(`passwordSecret: "tor"`)
	text, err := controlPlane(t, "manifest", "--address", "192.0.2.10", "--address", "2001:db8::10", "--image", "x:1", bgp)
	if err != nil {
		t.Fatal(err)
	}
	var pod corev1.Pod
	if err := yaml.UnmarshalStrict([]byte(text), &pod); err != nil {
		t.Fatal(err)
	}
	c := pod.Spec.Containers[0]
	if want := []string{"control-plane", "run", "--address=192.0.2.10,2001:db8::10", bgp}; !slices.Equal(c.Args, want) || c.Image != "x:1" {
		t.Errorf("%s runs with %q, want %q", c.Image, c.Args, want)
	}
	if found := report.Addresses(c.Args); len(found) != 2 {
		t.Errorf("tools find the addresses %v", found)
	}
	var mounted []string
	for i, v := range pod.Spec.Volumes {
		mounted = append(mounted, v.HostPath.Path)
		if m := c.VolumeMounts[i]; !m.ReadOnly || m.MountPath != v.HostPath.Path {
			t.Errorf("%s is mounted as %+v", v.HostPath.Path, m)
		}
	}
	if want := []string{"/etc/kubernetes", "/etc/kubernetes/bgp", "/etc/kubernetes/pki"}; !slices.Equal(mounted, want) {
		t.Errorf("the pod mounts %q, want %q", mounted, want)
	}
}

func TestTemplatesHaveTheStaticPod(t *testing.T) {
	variables := strings.NewReplacer("192.0.2.10", "${CONTROL_PLANE_ENDPOINT}",
		"64500", "${BGP_LOCAL_ASN}", "203.0.113.1", "${BGP_PEER_ADDRESS}", "64501", "${BGP_PEER_ASN}")
	for file, flags := range map[string][]string{
		"control-plane-address.yaml":     nil,
		"control-plane-address-bgp.yaml": {"--bgp={localASN: 64500, peers: [{name: router, address: '203.0.113.1', asn: 64501, holdTime: 9s}]}"},
	} {
		text, err := controlPlane(t, append([]string{"manifest", "--address=192.0.2.10", "--image=${IMAGE_REGISTRY}/announcer:" + version.Tag()}, flags...)...)
		if err != nil {
			t.Fatal(err)
		}
		golden.Check(t, "../../manifests/capi/static-pods/"+file, variables.Replace(text))
	}
}

func TestUnitEscapesWhatSystemdExpands(t *testing.T) {
	text, err := controlPlane(t, "unit", "--address=192.0.2.10", "--key-file=/a b/%i$x")
	want := `ExecStart="/usr/local/bin/announcer" "control-plane" "run" "--address=192.0.2.10" "--key-file=/a b/%%i$$x"` + "\n"
	if !strings.Contains(text, want) {
		t.Errorf("%v; want %s in:\n%s", err, want, text)
	}
}

func TestWrongFlagsPrintNoManifest(t *testing.T) {
	for flag, want := range map[string]string{
		"--address=192.0.2.11":                     "one of each family",
		"--address=2001:db8::10/64":                "without a prefix length",
		"--address=::1":                            "loopback",
		"--port=7960":                              "must differ",
		"--api-server=127.0.0.1:6443":              "this machine's address",
		"--detection=quick":                        "--detection: ",
		"--interface=[":                            "--interface",
		"--key-file=sa.key":                        "absolute path",
		"--key-file=/sa.key":                       "a directory that the pod can mount",
		"--bgp={":                                  "--bgp: ",
		"--bgp={localASN: 64500}":                  "--bgp: ",
		"--bgp-advertisement={communities: [x y]}": "--bgp-advertisement: communities",
		bgpFlag("holdtime: 3s"):                    "--bgp: peers[0]",
		bgpFlag("nodeSelector: rack=a"):            "its own peers",
		bgpFlag("gracefulRestart: 30s"):            "remove gracefulRestart",
	} {
		text, err := controlPlane(t, "manifest", "--address=192.0.2.10", flag)
		if text != "" || err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %d bytes and the error %v, want %q", flag, len(text), err, want)
		}
	}
}
