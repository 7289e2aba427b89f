package installed

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/netns"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
)

const (
	// Each of the clientIPs has its own TCP timestamp offset. So a pod's socket in TIME_WAIT may
	// reject the SYN of the next client that is given the same SNAT port.
	clientIPs = 40

	// New connections per second. A busy machine skips some.
	newConnectionRate    = 200
	minNewConnectionRate = 150

	keepAliveClients    = 20
	transfersPerService = 10
)

// clientIP returns the i-th of the clientIPs, which lie just above the pool.
func clientIP(i int) netip.Addr { return netip.AddrFrom4([4]byte{198, 51, 100, byte(160 + i)}) }

// A load is the clients of a busyCluster during one operation.
type load struct {
	began            time.Time
	short, keepAlive []*observe.Series
	transfers        []connection
	sockets          socketCounter
	repeatedSYNs     atomic.Int64 // the short connections that sent more than one SYN
}

// startLoad returns when the long connections are open. If transferTime is zero, the transfers
// last until the load is stopped.
func (c busyCluster) startLoad(t *testing.T, transferTime time.Duration) *load {
	l := &load{began: time.Now(), sockets: socketCounter{namespace: c.host(t, lab.Client).Namespace}}
	t.Cleanup(func() { observe.StopAll(slices.Concat(l.short, l.keepAlive)...) })
	for i := range clientIPs {
		request := func(ctx context.Context) error { return l.requestOnce(ctx, clientIP(i), c.single) }
		l.short = append(l.short, observe.Repeat(clientIPs*time.Second/newConnectionRate, clientTimeout, request))
		time.Sleep(time.Second / newConnectionRate)
	}
	for range keepAliveClients {
		transport := &http.Transport{DialContext: l.sockets.dial, MaxConnsPerHost: 1}
		t.Cleanup(transport.CloseIdleConnections)
		request := func(ctx context.Context) error { return fetchWith(ctx, transport, urlOf(c.local), 1) }
		l.keepAlive = append(l.keepAlive, observe.Repeat(time.Second, clientTimeout, request))
		time.Sleep(time.Second / keepAliveClients) // so that a short fault cannot fall between all requests
	}
	for _, address := range slices.Repeat([]netip.Addr{c.single, c.local}, transfersPerService) {
		download, err := c.Download(t.Context(), lab.Client, address)
		expect.Must(t, err)
		end := sync.OnceValue(func() error {
			_, err := download.Stop()
			return err
		})
		if transferTime > 0 {
			time.AfterFunc(transferTime, func() { _ = end() }) // stop gets the same result
		}
		l.transfers = append(l.transfers, connection{fmt.Sprint("transfer from ", address), end})
	}
	return l
}

// requestOnce sends a request over a new connection, and waits for the server to close it first.
func (l *load) requestOnce(ctx context.Context, from, to netip.Addr) error {
	conn, err := startConnect(l.sockets.namespace, from, to)
	if err != nil {
		return err
	}
	defer conn.Close()
	deadline, _ := ctx.Deadline()
	if err := conn.SetDeadline(deadline); err != nil {
		return err
	}
	counted := countedConn{conn, &l.sockets}
	if _, err := io.WriteString(counted, "GET / HTTP/1.0\r\n\r\n"); err != nil {
		return err
	}
	info, err := tcpInfo(conn.(*net.TCPConn))
	if err != nil {
		return err
	}
	if info.Total_retrans > 0 {
		l.repeatedSYNs.Add(1)
	}
	response, err := io.ReadAll(counted)
	if err == nil && !bytes.HasPrefix(response, []byte("HTTP/1.0 200 ")) {
		return fmt.Errorf("the response is %q", response)
	}
	return err
}

// startConnect sends a SYN to port 80, and returns a connection whose first write waits for the
// handshake. netns.Dialer would hold a thread for each handshake, which is too slow at this rate.
func startConnect(namespace string, from, to netip.Addr) (net.Conn, error) {
	var fd int
	err := netns.Do(namespace, func() (err error) {
		fd, err = unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
		return err
	})
	if err != nil {
		return nil, err
	}
	file := os.NewFile(uintptr(fd), "socket")
	defer file.Close()
	if err := unix.Bind(fd, &unix.SockaddrInet4{Addr: from.As4()}); err != nil {
		return nil, fmt.Errorf("bind to %s: %w", from, err)
	}
	err = unix.Connect(fd, &unix.SockaddrInet4{Addr: to.As4(), Port: 80})
	if err != nil && !errors.Is(err, unix.EINPROGRESS) {
		return nil, fmt.Errorf("connect to %s: %w", to, err)
	}
	return net.FileConn(file)
}

func tcpInfo(conn *net.TCPConn) (info *unix.TCPInfo, err error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return nil, err
	}
	controlErr := raw.Control(func(fd uintptr) { info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) })
	return info, errors.Join(controlErr, err)
}

// stop ends the clients, and fails the test if a request has failed or a connection has broken. It
// returns how many in 1,000 short connections have repeated their SYN.
func (l *load) stop(t *testing.T) float64 {
	t.Helper()
	elapsed := time.Since(l.began)
	short, keepAlive := observe.StopAll(l.short...), observe.StopAll(l.keepAlive...)
	rate := float64(len(short)) / elapsed.Seconds()
	t.Logf("new connections: %.0f a second, %d repeated their SYN; %s", rate, l.repeatedSYNs.Load(), short)
	t.Logf("keep-alive: %d connections; %s", l.sockets.opened.Load(), keepAlive)
	endAll(t, l.transfers)
	if failed := slices.Concat(short, keepAlive).Failed(); len(failed) > 0 {
		t.Errorf("%d requests failed, beginning with %v", len(failed), failed[:min(len(failed), 10)])
	}
	if resets := l.sockets.reset.Load(); resets > 0 {
		t.Errorf("%d connections were reset", resets)
	}
	if rate < minNewConnectionRate {
		t.Errorf("%.0f new connections a second, want at least %d", rate, minNewConnectionRate)
	}
	return 1000 * float64(l.repeatedSYNs.Load()) / float64(len(short))
}
