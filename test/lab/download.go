package lab

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab/netns"
)

// A Download is one long-lived TCP connection through which a pod sends without end.
type Download struct {
	body  io.Closer
	bytes atomic.Int64
	ended chan error
}

// Download starts an endless download by host from port 80 of a. It runs until Stop is called or
// ctx is cancelled.
func (l *Lab) Download(ctx context.Context, host string, a netip.Addr) (*Download, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+netip.AddrPortFrom(a, 80).String()+"/download", nil)
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{DialContext: netns.ReservingDialer(l.namespace(host)), DisableKeepAlives: true}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return nil, fmt.Errorf("download from %s: %w", a, err)
	}
	d := &Download{body: response.Body, ended: make(chan error, 1)}
	go func() {
		for buf := make([]byte, 4<<10); ; {
			n, err := response.Body.Read(buf)
			if d.bytes.Add(int64(n)); err != nil {
				d.ended <- err
				return
			}
		}
	}()
	return d, nil
}

// Stop closes the download and returns the number of bytes received. It returns an error if the
// connection had broken or stalled.
func (d *Download) Stop() (int64, error) {
	defer d.body.Close()
	stalled := time.After(10 * time.Second)
	for before := d.bytes.Load(); d.bytes.Load() == before; {
		select {
		case err := <-d.ended:
			return before, fmt.Errorf("the download broke after %d bytes: %w", before, err)
		case <-stalled:
			return before, fmt.Errorf("the download hangs after %d bytes", before)
		case <-time.After(10 * time.Millisecond):
		}
	}
	return d.bytes.Load(), nil
}
