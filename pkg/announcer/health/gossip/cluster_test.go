package gossip

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// testTimeout bounds waits that take milliseconds on an idle host. Passing tests never reach it.
const testTimeout = 5 * time.Minute

// cluster is a set of members with real sockets, each on its own loopback address.
type cluster struct {
	t         *testing.T
	port      int
	detection config.Detection
	log       *slog.Logger // shared by all members; may be nil

	mu       sync.Mutex
	contacts map[string]netip.Addr
	live     map[string]*running
}

// running is a member whose Run method has been started.
type running struct {
	*Members
	cancel context.CancelFunc
	done   chan struct{} // closed when Run has returned
}

// newCluster returns an empty cluster. A test must select config.WAN if it cannot tolerate a
// CPU-starved member being declared dead.
func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t, port: freePort(t), detection: config.LAN, contacts: map[string]netip.Addr{}, live: map[string]*running{}}
	t.Cleanup(func() {
		for name := range c.live {
			c.kill(name)
		}
	})
	return c
}

// freePort returns a port that nothing uses on any loopback address.
func freePort(t *testing.T) int {
	t.Helper()
	l, err := net.Listen("tcp", "0.0.0.0:0")
	if err != nil {
		t.Fatal(err)
	}
	port := l.Addr().(*net.TCPAddr).Port
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	return port
}

// addContacts adds contacts without starting their members.
func (c *cluster) addContacts(names ...string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, name := range names {
		if _, ok := c.contacts[name]; !ok {
			a := [4]byte{127, 0, 77}
			binary.BigEndian.PutUint16(a[2:], uint16(77<<8+1+len(c.contacts)))
			c.contacts[name] = netip.AddrFrom4(a)
		}
	}
}

// options returns the Options for the named member, and adds it to the contacts.
func (c *cluster) options(name string) Options {
	c.addContacts(name)
	return Options{
		Name: name, Address: c.contacts[name], Port: c.port,
		Log:   c.log,
		Label: "test", Keys: [][]byte{[]byte("a secret")}, Detection: c.detection,
		Contacts: func() (map[string]netip.Addr, error) {
			c.mu.Lock()
			defer c.mu.Unlock()
			out := map[string]netip.Addr{}
			for name, address := range c.contacts {
				out[name] = address
			}
			return out, nil
		},
	}
}

// start creates and runs a member.
func (c *cluster) start(o Options) *running {
	c.t.Helper()
	m, err := New(o)
	if err != nil {
		c.t.Fatal(err)
	}
	return c.run(m)
}

// run starts m.Run in a goroutine, and adds m to the live members.
func (c *cluster) run(m *Members) *running {
	ctx, cancel := context.WithCancel(context.Background())
	r := &running{m, cancel, make(chan struct{})}
	go func() {
		defer close(r.done)
		if err := m.Run(ctx); err != nil {
			c.t.Errorf("run %s: %v", m.opts.Name, err)
		}
	}()
	c.live[m.opts.Name] = r
	return r
}

// startAll starts members and waits until they all see each other.
func (c *cluster) startAll(names ...string) {
	c.t.Helper()
	c.addContacts(names...)
	for _, name := range names {
		c.start(c.options(name))
	}
	c.converge()
}

// kill stops a member without notifying the others, like a crash.
func (c *cluster) kill(name string) {
	c.t.Helper()
	r := c.live[name]
	delete(c.live, name)
	r.cancel()
	<-r.done
	r.leaveOnce.Do(func() {
		r.stop()
		<-r.publisherDone
		if err := r.list.Shutdown(); err != nil {
			c.t.Error(err)
		}
		r.tasks.close()
	})
}

// leave stops a member cleanly, as an announcer does: it cancels Run, then calls Leave.
func (c *cluster) leave(name string) {
	c.t.Helper()
	r := c.live[name]
	delete(c.live, name)
	r.cancel()
	<-r.done
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	if err := r.Leave(ctx); err != nil {
		c.t.Errorf("leave %s: %v", name, err)
	}
}

// republish makes a member's publisher gossip its current metadata, and waits until the member's
// own memberlist has it.
func (c *cluster) republish(name string) {
	c.t.Helper()
	r := c.live[name]
	want := r.Stats().Updates + 2 // the next update may have read the metadata already
	signal(r.changed)
	c.eventually(func() string {
		if got := r.Stats().Updates; got < want {
			return fmt.Sprintf("%s has made %d updates, want %d", name, got, want)
		}
		return ""
	})
}

// names returns the live members, sorted.
func (c *cluster) names() []string {
	var out []string
	for name := range c.live {
		out = append(out, name)
	}
	slices.Sort(out)
	return out
}

// converge waits until each live member sees exactly the live members.
func (c *cluster) converge() time.Duration {
	c.t.Helper()
	want := fmt.Sprint(c.names())
	return c.eventually(func() string {
		for name, r := range c.live {
			var got []string
			for _, m := range r.Members.Members() {
				got = append(got, m.Name)
			}
			if fmt.Sprint(got) != want {
				return fmt.Sprintf("%s sees %v, want %s", name, got, want)
			}
		}
		return ""
	})
}

// eventually polls until wrong returns "", and returns how long that took.
func (c *cluster) eventually(wrong func() string) time.Duration {
	c.t.Helper()
	return eventually(c.t, wrong)
}

func eventually(t *testing.T, wrong func() string) time.Duration {
	t.Helper()
	return eventuallyWithInterval(t, 5*time.Millisecond, wrong)
}

// eventuallyWithInterval is like eventually, with a custom polling interval.
func eventuallyWithInterval(t *testing.T, pace time.Duration, wrong func() string) time.Duration {
	t.Helper()
	begin := time.Now()
	for {
		text := wrong()
		if text == "" {
			return time.Since(begin)
		}
		if time.Since(begin) > testTimeout {
			t.Fatalf("after %s: %s", testTimeout, text)
		}
		time.Sleep(pace)
	}
}

// noLeak fails the test if it ends with more goroutines than it began with.
func noLeak(t *testing.T) {
	before := runtime.NumGoroutine()
	t.Cleanup(func() {
		eventually(t, func() string {
			now := runtime.NumGoroutine()
			if now <= before {
				return ""
			}
			stacks := make([]byte, 1<<16)
			return fmt.Sprintf("%d goroutines, %d before:\n%s", now, before, stacks[:runtime.Stack(stacks, true)])
		})
	})
}

// numbered returns n names.
func numbered(n int) []string {
	var out []string
	for i := range n {
		out = append(out, fmt.Sprintf("n%02d", i+1))
	}
	return out
}
