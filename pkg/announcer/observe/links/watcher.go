// Package links watches this node's network interfaces, which netlink calls links, with their
// addresses and routes.
//
// A Watcher turns netlink notifications into an immutable Table, and notifies its caller after each
// change. Start with watcher.go, and then read table.go, which decides which interfaces can carry
// announcements.
//
// The Table hides two kinds of transient change, so that neither the announcer nor package
// controlplane has to handle them. A flapping interface gets a hold-down (carrier.go). An address
// or route that a network manager removes and re-adds stays in the Table, also while the interface
// is unplugged (grace.go).
package links

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

const (
	// debounceDelay is the delay between a notification and the dump, because one change to an
	// interface produces several notifications.
	debounceDelay = 5 * time.Millisecond

	// minReadInterval is the minimum time between two dumps, however busy the routing table is.
	minReadInterval = 100 * time.Millisecond

	// maxReadAttempts limits consecutive attempts when concurrent changes interrupt a dump.
	maxReadAttempts = 10

	// The backoff for subscribing again after an error.
	minRetryDelay = 100 * time.Millisecond
	maxRetryDelay = 5 * time.Second

	// receiveBufferSize is the size of the netlink socket's receive buffer. An overflow forces a
	// new subscription and a full dump.
	receiveBufferSize = 1 << 20
)

// Watcher tracks this node's interfaces, addresses and routes. It does not poll. After a netlink
// notification it rereads the full state, so that a lost or misinterpreted message cannot corrupt
// the result. An interface that loses its carrier is down immediately, and is Recovering for the
// first 5 s after the carrier returns. A removed address or route stays in the Table for Grace, or
// until 10 s after the carrier returns if the interface is unplugged.
type Watcher struct {
	notify    func()
	log       *slog.Logger
	subscribe func() (receiver, error)
	read      func() (Dump, error)
	history   History // only Run's goroutine uses it
	downs     linkDowns
	failovers failovers

	mu    sync.Mutex
	table *Table // replaced, never changed
	err   error  // why table is nil or outdated; nil while the watch works
}

// receiver is the part of a netlink socket that the Watcher uses.
type receiver interface {
	Receive() ([]syscall.NetlinkMessage, *unix.SockaddrNetlink, error)
	Close()
}

// NewWatcher returns a Watcher for the network namespace in which Run is called. The callback is
// invoked after each change to the Table, and must not block.
func NewWatcher(notify func(), log *slog.Logger) *Watcher {
	return &Watcher{notify: notify, log: log, subscribe: subscribeLinks, read: readLinks}
}

// Table returns the latest snapshot of the interfaces, or an error if they have not been read yet.
func (w *Watcher) Table() (*Table, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.table != nil:
		return w.table, nil
	case w.err != nil:
		return nil, fmt.Errorf("interfaces: %w", w.err)
	default:
		return nil, errors.New("interfaces")
	}
}

// Run keeps the Table up to date until ctx is cancelled. After any error it backs off, subscribes
// again and rereads everything.
func (w *Watcher) Run(ctx context.Context) error {
	retry := minRetryDelay
	for {
		began := time.Now()
		err := w.watch(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if time.Since(began) > maxRetryDelay {
			retry = minRetryDelay
		}
		w.failed(err)
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(retry):
		}
		retry = min(2*retry, maxRetryDelay)
	}
}

// watch rereads the interfaces after each batch of netlink notifications and when a hold-down or
// grace period expires, until ctx is cancelled or an error occurs. It subscribes before the first
// read, so that no change is missed.
func (w *Watcher) watch(ctx context.Context) error {
	socket, err := w.subscribe()
	if err != nil {
		return fmt.Errorf("subscribe to interface events: %w", err)
	}
	stop := context.AfterFunc(ctx, socket.Close)
	defer func() {
		if stop() {
			socket.Close()
		}
	}()
	changed := make(chan struct{}, 1)
	broken := make(chan error, 1)
	go w.receive(socket, changed, broken)
	for {
		due, err := w.refresh()
		if errors.Is(err, netlink.ErrDumpInterrupted) {
			// The interfaces are changing too fast for a consistent dump, but the subscription
			// still works.
			due = time.After(minReadInterval)
			err = nil
		}
		if err != nil {
			return err
		}
		next := time.Now().Add(minReadInterval)
		select {
		case <-ctx.Done():
			return nil
		case err := <-broken:
			return fmt.Errorf("receive interface events: %w", err)
		case <-changed:
		case <-due:
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(max(debounceDelay, time.Until(next))):
		}
		select {
		case <-changed: // the next dump covers the notifications received meanwhile
		default:
		}
	}
}

// refresh reads the interfaces from the kernel and publishes a new Table. It returns a channel that
// fires when the next hold-down or grace period expires, or nil if none is running.
func (w *Watcher) refresh() (<-chan time.Time, error) {
	current, err := w.read()
	for tries := 1; tries < maxReadAttempts && errors.Is(err, netlink.ErrDumpInterrupted); tries++ {
		current, err = w.read()
	}
	if err != nil {
		return nil, fmt.Errorf("read interfaces: %w", err)
	}
	table, due := w.history.Update(current, w.downs.take(), time.Now())
	w.failovers.fill(table)
	w.set(table)
	if due.IsZero() {
		return nil, nil
	}
	return time.After(time.Until(due)), nil
}

// receive reads netlink notifications and signals changed for the relevant ones. When the socket
// fails or is closed, it sends the error to broken and returns. It records only the events that a
// later dump cannot show: carrier losses and failovers.
func (w *Watcher) receive(socket receiver, changed chan<- struct{}, broken chan<- error) {
	for {
		messages, _, err := socket.Receive()
		if err != nil {
			broken <- err
			return
		}
		w.downs.note(messages)
		w.failovers.note(messages)
		if len(messages) > 0 && !slices.ContainsFunc(messages, isRelevant) {
			continue
		}
		select {
		case changed <- struct{}{}:
		default:
		}
	}
}

// set clears any previous error. If table differs from the current Table, it also stores table and
// invokes the change callback.
func (w *Watcher) set(table *Table) {
	w.mu.Lock()
	recovered := w.err != nil
	changed := w.table == nil || !reflect.DeepEqual(w.table, table)
	w.err = nil
	if changed {
		w.table = table
	}
	w.mu.Unlock()
	if recovered {
		w.log.Info("interface watch recovered")
	}
	if changed {
		w.notify()
	}
}

// failed records err, and logs it unless the watch was already failing. The last Table stays in
// use.
func (w *Watcher) failed(err error) {
	w.mu.Lock()
	again := w.err != nil
	w.err = err
	w.mu.Unlock()
	if !again {
		w.log.Warn("cannot watch interfaces, keeping the last known state, will retry", "err", err)
	}
}

// subscribeLinks opens a netlink socket that receives interface, address and route changes.
func subscribeLinks() (receiver, error) {
	socket, err := nl.Subscribe(unix.NETLINK_ROUTE,
		unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV6_IFADDR,
		unix.RTNLGRP_IPV4_ROUTE, unix.RTNLGRP_IPV6_ROUTE)
	if err != nil {
		return nil, err
	}
	// Without the filter the watch still works, and recovers from an overflow with a full dump.
	_ = attachFilter(socket.GetFd())
	if err := socket.SetReceiveBufferSize(receiveBufferSize, false); err != nil {
		socket.Close()
		return nil, err
	}
	return socket, nil
}
