package gossip

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/quota"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/detector"
)

// An exit watch is an idle TCP connection to the gossip port of a watched announcer. The remote
// kernel closes it as soon as the process dies, so a stand-in (proxy ARP by another node) starts
// within milliseconds, instead of the second that gossip needs. The connection is not
// authenticated: by itself it can only cause ARP and NDP replies with the owner's own MAC.

const (
	// exitWatchMark is the byte that the client sends to open an exit watch, and that the server
	// echoes to confirm it. No memberlist stream starts with it.
	exitWatchMark = 0xfe

	openTimeout = time.Second // to connect, and for the first byte of an accepted connection
)

// exitWatch is the watcher's end of the connection.
type exitWatch struct {
	ctx    context.Context // cancelled when the connection closes
	cancel context.CancelFunc
}

// reconcileExitWatches keeps one exit watch (an idle connection that detects a process exit) open
// to each active announcer in watched, and closes all others.
func (w *watcher) reconcileExitWatches(ctx context.Context, watched []detector.Watched) {
	watched = slices.DeleteFunc(slices.Clone(watched), func(m detector.Watched) bool { return m.Away })
	for instanceID, l := range w.exitWatches {
		wanted := slices.ContainsFunc(watched, func(m detector.Watched) bool { return m.InstanceID == instanceID })
		if l.ctx.Err() != nil || !wanted {
			l.cancel()
			delete(w.exitWatches, instanceID)
		}
	}
	for _, m := range watched {
		if w.exitWatches[m.InstanceID] != nil {
			continue
		}
		l := &exitWatch{}
		l.ctx, l.cancel = context.WithCancel(ctx)
		w.exitWatches[m.InstanceID] = l
		w.tasks.run(func() {
			defer l.cancel()
			if w.transport.awaitExit(l.ctx, m.Address.String()) {
				w.step(detector.ProcessExited(m))
			}
		})
	}
}

// awaitExit opens an idle connection to the announcer at address, and blocks until it closes or ctx
// is done. It reports whether the announcer confirmed the exit watch and later closed it, which
// means that the process has exited.
func (s sockets) awaitExit(ctx context.Context, address string) bool {
	conn, err := s.dial(ctx, address, openTimeout)
	if err != nil {
		return false
	}
	hangUp := func() { _ = conn.Close() }
	defer hangUp()
	defer context.AfterFunc(ctx, hangUp)()
	b := []byte{exitWatchMark}
	if _, err := conn.Write(b); err != nil {
		return false
	}
	if _, err := conn.Read(b); err != nil || b[0] != exitWatchMark {
		return false
	}
	_, err = conn.Read(b)
	return errors.Is(err, io.EOF)
}

// routeStream dispatches an accepted connection by its first byte. It confirms an exit watch and
// blocks until the client closes it, and passes any other connection to memberlist.
func (t *authTransport) routeStream(conn net.Conn, source quota.Source) {
	hangUp := func() { _ = conn.Close() }
	defer context.AfterFunc(t.open, hangUp)()
	peeked := peekedConn{conn, bufio.NewReaderSize(conn, 16)}
	_ = conn.SetReadDeadline(time.Now().Add(openTimeout)) // if this fails, so does reading
	first, err := peeked.reader.Peek(1)
	_ = conn.SetReadDeadline(time.Time{})
	if err == nil && first[0] != exitWatchMark {
		select {
		case t.streams <- &meteredConn{Conn: peeked, bytes: &t.limits.bytes, source: source}:
			return
		case <-t.open.Done():
		}
	}
	defer hangUp()
	if err == nil && t.limits.exitWatches.Acquire(source, 1) {
		defer t.limits.exitWatches.Release(source, 1)
		_, _ = io.CopyN(conn, peeked.reader, 2) // echoes the mark; a second byte never comes
	}
}

// peekedConn is a connection whose first bytes are in a buffer.
type peekedConn struct {
	net.Conn
	reader *bufio.Reader
}

func (c peekedConn) Read(b []byte) (int, error) { return c.reader.Read(b) }
