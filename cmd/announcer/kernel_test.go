package main

import (
	"errors"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
	"github.com/ccm-baremetal/ccm-baremetal/test/kernel"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

func TestRealKernelWithoutNFTablesAnnouncesReportsAndExits(t *testing.T) {
	if kernel.EmulateWithout(t, "nf_tables") {
		return
	}
	const addInterface = "ip link add eth0 type veth peer name port; ip address add 192.0.2.11/24 dev eth0; ip link set port up; ip link set eth0 up"
	if out, err := exec.Command("sh", "-ec", addInterface).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	api := newFakeAPI(t)
	api.Put(nodeAt("192.0.2.11"), fakeapi.AllocatedService("web", "192.0.2.100"), &discoveryv1.EndpointSlice{
		ObjectMeta:  metav1.ObjectMeta{Namespace: "shop", Name: "web", Labels: map[string]string{discoveryv1.LabelServiceName: "web"}},
		AddressType: discoveryv1.AddressTypeIPv4,
		Endpoints:   []discoveryv1.Endpoint{{Addresses: []string{"10.244.0.2"}, NodeName: new("n1")}},
	})
	r := start(t, api.URL, "--insecure-membership", "--datapath")
	r.waitForResponse(t, "/metrics", `announcer_announced{address="192.0.2.100",link="eth0"} 1`)
	wire.Eventually(t, 5*time.Second, 50*time.Millisecond, func() error {
		if !strings.Contains(r.log.String(), "set the nftables table ccm-baremetal: the kernel cannot load the module nf_tables") {
			return errors.New("the log does not name the cause")
		}
		return nil
	})
	r.waitForResponse(t, "/metrics", "announcer_datapath_ok 0\n")
	r.signal(t, syscall.SIGTERM)
	if err := r.waitForExit(t); err != nil {
		t.Errorf("ended with %v", err)
	}
}
