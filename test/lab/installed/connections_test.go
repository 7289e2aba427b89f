package installed

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/netns"
)

// A connection is a client's open connection to a pod. end returns an error if it had broken.
type connection struct {
	what string
	end  func() error
}

func (c *cluster) host(t *testing.T, name string) lab.Host {
	t.Helper()
	h, err := c.Host(name)
	expect.Must(t, err)
	return h
}

func (c *cluster) dial(t *testing.T, address netip.Addr, port uint16) (net.Conn, error) {
	return netns.ReservingDialer(c.host(t, lab.Client).Namespace)(expect.Bounded(t), "tcp", netip.AddrPortFrom(address, port).String())
}

func echo(conn net.Conn) error {
	err := conn.SetDeadline(time.Now().Add(time.Minute))
	if err == nil {
		_, err = conn.Write([]byte("?"))
	}
	if err == nil {
		_, err = io.ReadFull(conn, make([]byte, 1))
	}
	return err
}

// connect opens a busy connection, an idle one and a download to each address.
func (c *cluster) connect(t *testing.T, addresses ...netip.Addr) (all []connection) {
	t.Helper()
	for _, address := range addresses {
		idle, busy := c.dialEcho(t, address), c.dialEcho(t, address)
		stop, ended := make(chan struct{}), make(chan error, 1)
		go func() { ended <- errors.Join(keepBusy(busy, stop), busy.Close()) }()
		download, err := c.Download(context.WithoutCancel(t.Context()), lab.Client, address)
		expect.Must(t, err)
		all = append(all,
			connection{fmt.Sprint("idle to ", address), func() error { return errors.Join(echo(idle), idle.Close()) }},
			connection{fmt.Sprint("busy to ", address), func() error { close(stop); return <-ended }},
			connection{fmt.Sprint("download from ", address), func() error { _, err := download.Stop(); return err }})
	}
	return all
}

func (c *cluster) dialEcho(t *testing.T, address netip.Addr) net.Conn {
	t.Helper()
	conn, err := c.dial(t, address, lab.PodTCPPort)
	expect.Must(t, err)
	expect.Must(t, echo(conn))
	return conn
}

func keepBusy(conn net.Conn, stop <-chan struct{}) error {
	for {
		if err := echo(conn); err != nil {
			return err
		}
		select {
		case <-stop:
			return echo(conn)
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// endAll closes the connections, and fails the test for each one that had broken.
func endAll(t *testing.T, all []connection) {
	t.Helper()
	results := make(chan error)
	for i, c := range all {
		go func() {
			err := c.end()
			if err != nil {
				err = fmt.Errorf("connection %d, %s: %w", i, c.what, err)
			}
			results <- err
		}()
	}
	lived := 0
	for range all {
		if err := <-results; err != nil {
			t.Error(err)
		} else {
			lived++
		}
	}
	t.Logf("%d of %d connections have lived", lived, len(all))
}

// requesting sends requests to the addresses until end is called. end fails the test if any request
// failed.
func (c *cluster) requesting(t *testing.T, addresses ...netip.Addr) (end func()) {
	var ends []func()
	for _, address := range addresses {
		series := c.Connects(lab.Client, urlOf(address), 200*time.Millisecond, 10*time.Second)
		t.Cleanup(func() { series.Stop() })
		ends = append(ends, func() {
			all := series.Stop()
			if t.Logf("%s: %v", address, all); len(all.Failed()) > 0 {
				t.Errorf("requests to %s have failed: %v", address, all.Failed())
			}
		})
	}
	return func() {
		for _, end := range ends {
			end()
		}
	}
}

// deleteConntrackEntries deletes, on every node, the entries whose field has the address.
func (c *cluster) deleteConntrackEntries(t *testing.T, address netip.Addr, field netlink.ConntrackFilterType) {
	t.Helper()
	filter := &netlink.ConntrackFilter{}
	expect.Must(t, filter.AddIP(field, address.AsSlice()))
	family := netlink.InetFamily(nl.GetIPFamily(address.AsSlice()))
	for _, n := range c.Nodes() {
		expect.Must(t, netns.Do(n.Namespace, func() error {
			_, err := netlink.ConntrackDeleteFilters(netlink.ConntrackTable, family, filter)
			return err
		}))
	}
}

func urlOf(address netip.Addr) string {
	return "http://" + netip.AddrPortFrom(address, 80).String() + "/"
}
