package controlplane

import (
	"errors"
	"slices"
	"syscall"
	"testing"
	"time"
)

// A watch client sends nothing, so it would not notice the failure until its next HTTP/2 ping.
func TestMachinesEndTheirIdleConnectionsToADeadOwner(t *testing.T) {
	l, a, b, c := newLAN(t)
	l.boot()
	watches := slices.Concat(l.connect(b.Host, a), l.connect(c.Host, a))
	direct, err := dial(c.Host, "tcp", hostPort("192.0.2.12", 6443))
	c.Must(err)
	defer direct.Close()
	time.Sleep(time.Second) // let the connections become idle

	l.unplug(a.Host, "eth0")
	died := time.Now()
	for _, conn := range watches {
		b.Must(conn.SetDeadline(died.Add(10 * time.Second)))
		if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNABORTED) {
			t.Errorf("the connection from %s gets %v, want it aborted", conn.LocalAddr(), err)
		}
	}
	t.Logf("all have ended after %.2f s", time.Since(died).Seconds())

	next := l.agree(nil, b, c)
	l.reaches(l.client, next)
	fresh := slices.Concat(l.connect(b.Host, next), l.connect(c.Host, next))
	time.Sleep(time.Second)
	l.alive(fresh)
	if _, err := direct.Write([]byte{0}); err != nil {
		t.Errorf("a connection to another address: %v", err)
	}
}
