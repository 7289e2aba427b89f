package links

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

func prefixes(texts ...string) []netip.Prefix {
	var list []netip.Prefix
	for _, text := range texts {
		list = append(list, netip.MustParsePrefix(text))
	}
	return list
}

// fakeKernel simulates one interface that tests can change, and netlink sockets that can fail.
type fakeKernel struct {
	mu         sync.Mutex
	name       string // name of the only interface
	down       bool
	configured Dump // its addresses and routes
	readErr    error
	unsteady   int // number of upcoming dumps to interrupt
	readings   int
	sockets    int
	socket     *fakeSocket
}

type fakeSocket struct{ messages chan error }

func (s *fakeSocket) Receive() ([]syscall.NetlinkMessage, *unix.SockaddrNetlink, error) {
	err, open := <-s.messages
	if !open {
		err = errors.New("closed")
	}
	return nil, nil, err
}

func (s *fakeSocket) Close() { close(s.messages) }

func (k *fakeKernel) subscribe() (receiver, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.sockets++
	k.socket = &fakeSocket{messages: make(chan error, 100)}
	return k.socket, nil
}

func (k *fakeKernel) read() (Dump, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.readings++
	if k.readErr != nil {
		return Dump{}, k.readErr
	}
	if k.unsteady > 0 {
		k.unsteady--
		return Dump{}, fmt.Errorf("list links: %w", netlink.ErrDumpInterrupted)
	}
	link := &netlink.Device{LinkAttrs: netlink.LinkAttrs{
		Name: k.name, Index: 1, EncapType: "ether", HardwareAddr: []byte{2, 0, 0, 0, 0, 1}, RawFlags: unix.IFF_UP, OperState: netlink.OperUp,
	}}
	if k.down {
		link.OperState = netlink.OperDown
	}
	r := k.configured
	r.Links = []netlink.Link{link}
	return r, nil
}

func (k *fakeKernel) count(what *int) int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return *what
}

// becomes renames the interface. If message is nil, the socket delivers a notification. Otherwise
// it fails with that error, and the notification is lost.
func (k *fakeKernel) becomes(name string, message error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.name = name
	k.socket.messages <- message
}

// carrier sets the interface's carrier state, and sends a notification if it changed.
func (k *fakeKernel) carrier(up bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.down == up {
		k.down = !up
		k.socket.messages <- nil
	}
}

func (k *fakeKernel) fails(err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.readErr = err
}

// withLinks runs test in a synctest bubble, with a running Watcher on a fake kernel.
func withLinks(t *testing.T, test func(t *testing.T, k *fakeKernel, l *Watcher, log *logBuffer, notifications *atomic.Int64)) {
	synctest.Test(t, func(t *testing.T) {
		k, log, notifications := &fakeKernel{name: "a"}, &logBuffer{}, new(atomic.Int64)
		l := NewWatcher(func() { notifications.Add(1) }, log.logger())
		l.subscribe, l.read = k.subscribe, k.read
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- l.Run(ctx) }()
		synctest.Wait()
		test(t, k, l, log, notifications)
		cancel()
		if err := <-done; err != nil {
			t.Errorf("Run: %v", err)
		}
	})
}

func (w *Watcher) name(t *testing.T) string {
	t.Helper()
	table, err := w.Table()
	if err != nil {
		t.Fatal(err)
	}
	return table.Links[0].Name
}

func TestLinksAreReadAgainAfterEachBatchOfMessages(t *testing.T) {
	withLinks(t, func(t *testing.T, k *fakeKernel, l *Watcher, _ *logBuffer, notifications *atomic.Int64) {
		if l.name(t) != "a" || notifications.Load() != 1 {
			t.Fatalf("at first %s, %d notifications", l.name(t), notifications.Load())
		}
		time.Sleep(time.Second)
		k.becomes("b", nil)
		time.Sleep(2 * debounceDelay)
		synctest.Wait()
		if l.name(t) != "b" || notifications.Load() != 2 {
			t.Errorf("after a message %s, %d notifications", l.name(t), notifications.Load())
		}
		for range 50 {
			k.becomes("b", nil)
		}
		time.Sleep(time.Second)
		if k.count(&k.readings) != 3 || notifications.Load() != 2 {
			t.Errorf("a storm that changes nothing: %d readings, %d notifications", k.count(&k.readings), notifications.Load())
		}
	})
}

func TestInterruptedReadingIsRepeatedAtOnceByTheSameSubscription(t *testing.T) {
	withLinks(t, func(t *testing.T, k *fakeKernel, l *Watcher, log *logBuffer, _ *atomic.Int64) {
		for name, interrupted := range map[string]int{"b": 1, "c": maxReadAttempts - 1, "d": 3 * maxReadAttempts} {
			time.Sleep(time.Second)
			k.mu.Lock()
			k.unsteady = interrupted
			k.mu.Unlock()
			k.becomes(name, nil)
			time.Sleep(2*debounceDelay + time.Duration(interrupted/maxReadAttempts)*(minReadInterval+debounceDelay))
			synctest.Wait()
			if l.name(t) != name || k.count(&k.sockets) != 1 || log.count("cannot watch interfaces") != 0 {
				t.Errorf("after %d interruptions %s, %d sockets", interrupted, l.name(t), k.count(&k.sockets))
			}
		}
	})
}

func TestLinksSubscribeAgainAfterAnOverflow(t *testing.T) {
	withLinks(t, func(t *testing.T, k *fakeKernel, l *Watcher, log *logBuffer, _ *atomic.Int64) {
		for i, name := range []string{"b", "c", "d"} {
			k.becomes(name, unix.ENOBUFS)
			time.Sleep(maxRetryDelay)
			synctest.Wait()
			if l.name(t) != name || k.count(&k.sockets) != i+2 {
				t.Errorf("after %d overflows %s with socket %d", i+1, l.name(t), k.count(&k.sockets))
			}
		}
		if got := log.count("interface watch recovered"); got != 3 {
			t.Errorf("%d recoveries in the log", got)
		}
	})
}

func TestWatcherKeepsItsTableAndLogsAnErrorOnce(t *testing.T) {
	withLinks(t, func(t *testing.T, k *fakeKernel, l *Watcher, log *logBuffer, notifications *atomic.Int64) {
		k.fails(errors.New("out of memory"))
		k.becomes("b", nil)
		time.Sleep(time.Minute)
		synctest.Wait()
		if l.name(t) != "a" || notifications.Load() != 1 {
			t.Errorf("in the outage %s, %d notifications", l.name(t), notifications.Load())
		}
		if got := log.count("cannot watch interfaces"); got != 1 {
			t.Errorf("%d complaints", got)
		}
		k.fails(nil)
		time.Sleep(2 * maxRetryDelay)
		synctest.Wait()
		if l.name(t) != "b" || notifications.Load() != 2 {
			t.Errorf("after the outage %s, %d notifications", l.name(t), notifications.Load())
		}
	})
}

func TestLinksAreUnknownUntilTheFirstReading(t *testing.T) {
	l := NewWatcher(func() {}, (&logBuffer{}).logger())
	if _, err := l.Table(); err == nil || err.Error() != "interfaces" {
		t.Errorf("before any reading: %v", err)
	}
	l.failed(errors.New("read links: permission denied"))
	if _, err := l.Table(); err == nil || !strings.Contains(err.Error(), "permission denied") {
		t.Errorf("after a failed reading: %v", err)
	}
}
