package daemon

import (
	"context"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/evidence"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/probe"
)

// tryEvery is how often a node tries whether it forwards. kube-proxy writes its rules once a second.
const tryEvery = time.Second

// forwarding connects to Services through this node's own data path, until that works once.
// Package standing says when and to which.
type forwarding struct {
	dial  probe.Dial
	kick  func()
	begin notifier

	ports atomic.Pointer[[]netip.AddrPort]
	works atomic.Bool
}

func newForwarding(dial probe.Dial, kick func()) *forwarding {
	return &forwarding{dial: dial, kick: kick, begin: make(notifier, 1)}
}

// try says which ports are to be tried from now on.
func (f *forwarding) try(ports []netip.AddrPort) {
	if f.ports.Store(&ports); len(ports) > 0 {
		f.begin.notify()
	}
}

// Run tries until a connection works, or ctx ends. It never fails.
func (f *forwarding) Run(ctx context.Context) error {
	for !f.works.Load() {
		select {
		case <-ctx.Done():
			return nil
		case <-f.begin:
		}
		for ctx.Err() == nil && !f.works.Load() && len(*f.ports.Load()) > 0 {
			f.round(ctx)
		}
	}
	return nil
}

// round takes tryEvery.
func (f *forwarding) round(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, tryEvery)
	defer cancel()
	var knocks sync.WaitGroup
	for _, port := range *f.ports.Load() {
		knocks.Go(func() {
			if f.dial.Knock(ctx, port) == evidence.Open && !f.works.Swap(true) {
				f.kick()
			}
		})
	}
	<-ctx.Done()
	knocks.Wait()
}
