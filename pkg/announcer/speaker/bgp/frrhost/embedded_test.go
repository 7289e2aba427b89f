package frrhost_test

import (
	"context"
	"log/slog"
	"net/netip"
	"runtime"

	"github.com/vishvananda/netns"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bfd"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
)

// embeddedSpeaker returns a Speaker of the embedded backend, whose sockets are in the host's
// namespace.
func (h *host) embeddedSpeaker() *bgp.Speaker {
	s := bgp.New(bgp.Options{
		Node: "n1", Password: given, Log: slog.New(slog.DiscardHandler),
		Dial: func(ctx context.Context, target bgp.Target) (bgp.Transport, error) {
			return inNamespace(h.ns, func() (bgp.Transport, error) { return bgp.Dial(ctx, target) })
		},
		DialBFD: func(local, remote netip.Addr) (bfd.Conn, error) {
			return inNamespace(h.ns, func() (bfd.Conn, error) { return bfd.Dial(local, remote) })
		},
	})
	h.t.Cleanup(s.Close)
	return s
}

// inNamespace calls open on a thread in the named network namespace.
func inNamespace[T any](name string, open func() (T, error)) (out T, err error) {
	space, err := netns.GetFromName(name)
	if err != nil {
		return out, err
	}
	defer space.Close()
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // never unlocked, so the thread exits with the goroutine
		err = netns.Set(space)
		if err == nil {
			out, err = open()
		}
	}()
	<-done
	return out, err
}
