package main

import (
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// An announcer whose host has changed its IP is unreachable by gossip, so each of its addresses
// would be announced by two nodes.
func TestAnAnnouncerWhoseNodeGetsAnotherAddressStartsAgain(t *testing.T) {
	h := wire.NewHost(t, "n1")
	h.Address("lo", "192.0.2.1/32")
	var api *fakeapi.Server
	var r *running
	h.Do(func() {
		api = newFakeAPI(t)
		api.Put(nodeAt("192.0.2.1"))
		r = start(t, api.URL, "--insecure-membership")
	})
	r.waitForLog(t, `msg="gossip started" address=192.0.2.1 `)

	// The gossip continues as long as the host still has the old IP.
	h.Address("lo", "192.0.2.2/32")
	api.Put(nodeAt("192.0.2.2"))
	time.Sleep(3 * time.Second) // the announcer checks once a second
	if log := r.log.String(); strings.Contains(log, "msg=leaving") {
		t.Fatal("it leaves although others can reach it")
	}
	old, err := netlink.ParseAddr("192.0.2.1/32")
	h.Must(err)
	h.Must(h.Net.AddrDel(h.Link("lo"), old))
	if err := r.waitForExit(t); err != nil {
		t.Errorf("ended with %v", err)
	}
	r.waitForLog(t, "exiting to restart with the new one\" was=192.0.2.1 is=192.0.2.2")
	r.waitForLog(t, "msg=left")
}
