// Package quota limits what the clients of an unauthenticated port can use, such as connections or
// buffered bytes.
package quota

import (
	"net"
	"net/netip"
	"sync"
)

// Quota counts the units in use, for each source address and in total. Its methods are safe for
// concurrent use.
type Quota struct {
	PerSource int
	Total     int // the limit for all non-exempt sources together

	mu       sync.Mutex
	bySource map[netip.Addr]int
	total    int
}

// Source is the client of a connection.
type Source struct {
	Address netip.Addr

	// Exempt sources do not count towards the total, so other sources cannot lock them out.
	Exempt bool
}

// AddressOf returns the IP address of one end of a TCP connection.
func AddressOf(a net.Addr) netip.Addr {
	address, _ := netip.ParseAddrPort(a.String()) // all other kinds of address count as one source
	return address.Addr().Unmap()
}

// Acquire reserves n units for source. It reserves nothing and reports false if that would exceed
// a limit.
func (q *Quota) Acquire(source Source, n int) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	exceedsTotal := !source.Exempt && q.total+n > q.Total
	if exceedsTotal || q.bySource[source.Address]+n > q.PerSource {
		return false
	}
	q.add(source, n)
	return true
}

// Release frees n units that were acquired for source.
func (q *Quota) Release(source Source, n int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.add(source, -n)
}

// InUse returns the number of units that are reserved for an address.
func (q *Quota) InUse(address netip.Addr) int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.bySource[address]
}

func (q *Quota) add(source Source, n int) {
	if !source.Exempt {
		q.total += n
	}
	if q.bySource == nil {
		q.bySource = map[netip.Addr]int{}
	}
	q.bySource[source.Address] += n
	if q.bySource[source.Address] == 0 {
		delete(q.bySource, source.Address)
	}
}

// Admit reserves one unit for conn, and returns a connection that releases the unit when it is
// closed. If that would exceed a limit, Admit closes conn and reports false.
func (q *Quota) Admit(conn net.Conn, source Source) (net.Conn, bool) {
	if !q.Acquire(source, 1) {
		_ = conn.Close() // nothing was written
		return nil, false
	}
	return &admittedConn{conn, sync.OnceFunc(func() { q.Release(source, 1) })}, true
}

type admittedConn struct {
	net.Conn
	release func()
}

func (c *admittedConn) Close() error {
	c.release()
	return c.Conn.Close()
}
