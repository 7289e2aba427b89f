package wire

import (
	"io"
	"os"
	"sync"

	"github.com/vishvananda/netlink"
)

// TAP gives each of two hosts a TAP device with the given name, and copies the frames between them
// until the test ends, as a VPN does. The devices are up and have no addresses.
func TAP(a, b *Host, name string) {
	a.T.Helper()
	var copying sync.WaitGroup
	a.T.Cleanup(copying.Wait)
	onA, onB := a.openTAP(name), b.openTAP(name)
	// Each read returns one frame. The copies fail when the devices are closed.
	copying.Go(func() { _, _ = io.Copy(onA, struct{ io.Reader }{onB}) })
	copying.Go(func() { _, _ = io.Copy(onB, struct{ io.Reader }{onA}) })
}

// openTAP creates a TAP device that exists until the test ends, and returns the file for its frames.
func (h *Host) openTAP(name string) *os.File {
	h.T.Helper()
	tap := &netlink.Tuntap{
		LinkAttrs: netlink.LinkAttrs{Name: name}, Mode: netlink.TUNTAP_MODE_TAP, Flags: netlink.TUNTAP_NO_PI, Queues: 1, NonPersist: true,
	}
	var err error
	h.Do(func() { err = h.Net.LinkAdd(tap) }) // the device is in the namespace of the calling thread
	h.Must(err)
	h.T.Cleanup(func() { _ = tap.Fds[0].Close() })
	h.Up(name)
	return tap.Fds[0]
}
