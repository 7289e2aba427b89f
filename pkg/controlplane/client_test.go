package controlplane

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/owner"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/report"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// get fetches url from h over a new connection, without retries, and returns the body.
func get(h *wire.Host, url string) (string, error) {
	client := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
		DialContext: func(_ context.Context, _, address string) (net.Conn, error) { return dial(h, "tcp", address) },
	}}
	response, err := client.Get(url)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return string(body), err
}

func hostPort(address string, port uint16) string { return net.JoinHostPort(address, fmt.Sprint(port)) }

// connect opens a persistent TLS connection to each of the VIPs in m's flags.
func (l *lan) connect(from *wire.Host, m *machine) (conns []net.Conn) {
	l.t.Helper()
	for _, address := range m.flags.Addresses {
		conn, err := dial(from, "tcp", hostPort(address, m.flags.Port))
		from.Must(err)
		l.t.Cleanup(func() { conn.Close() })
		secure := tls.Client(conn, &tls.Config{InsecureSkipVerify: true})
		from.Must(sendRequest(secure))
		conns = append(conns, secure)
	}
	return conns
}

// sendRequest sends an HTTP request over a persistent connection and waits for the response.
func sendRequest(conn net.Conn) error {
	conn.SetDeadline(time.Now().Add(10 * time.Second))
	if _, err := io.WriteString(conn, "GET / HTTP/1.1\r\nHost: api\r\n\r\n"); err != nil {
		return err
	}
	_, err := conn.Read(make([]byte, 1024))
	return err
}

// wantReset fails the test unless all connections have been reset, as opposed to working or
// hanging.
func (l *lan) wantReset(conns []net.Conn) {
	l.t.Helper()
	for _, conn := range conns {
		if err := sendRequest(conn); !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, syscall.ECONNABORTED) {
			l.t.Errorf("a request from %s to the old owner ends in %v, want a reset", conn.LocalAddr(), err)
		}
	}
}

func (l *lan) alive(conns []net.Conn) {
	l.t.Helper()
	for _, conn := range conns {
		if err := sendRequest(conn); err != nil {
			l.t.Errorf("the connection from %s has ended: %v", conn.LocalAddr(), err)
		}
	}
}

// losesNoRequest keeps sending requests from hosts to m's VIPs while change runs, and fails the
// test if a request is lost.
func (l *lan) losesNoRequest(m *machine, hosts []*wire.Host, change func()) {
	var requests sync.WaitGroup
	ctx, cancel := context.WithCancel(l.t.Context())
	defer requests.Wait()
	defer cancel()
	requests.Go(func() {
		for i := 0; sleep(ctx, 40*time.Millisecond); i++ {
			from, address := hosts[i%len(hosts)], m.flags.Addresses[i/len(hosts)%len(m.flags.Addresses)]
			requests.Go(func() {
				begin := time.Now()
				_, err := get(from, "https://"+hostPort(address, m.flags.Port))
				took := time.Since(begin)
				reset := errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.ECONNABORTED)
				overdue := reset && took > owner.PausePeriod // the documented time for a request to finish
				if err != nil && !overdue || suite.Exact() && took > promises.ControlPlaneHandOver.Figure {
					l.t.Errorf("from %s to %s after %v: %v", from.Name, address, took, err)
				}
			})
		}
	})
	time.Sleep(time.Second)
	change()
}

func (m *machine) report() (r report.Report, err error) {
	body, err := get(m.Host, fmt.Sprintf("http://127.0.0.1:%d%s", report.Port, report.Path))
	if err == nil {
		err = json.Unmarshal([]byte(body), &r)
	}
	return r, err
}

func (l *lan) eventually(check func() error) {
	l.t.Helper()
	wire.Eventually(l.t, 40*time.Second, 50*time.Millisecond, check)
}

// agree waits until the given hosts see exactly each other and agree that want has the VIP. If want
// is nil, any of them will do. It returns the host that has the VIP.
func (l *lan) agree(want *machine, machines ...*machine) (active *machine) {
	l.t.Helper()
	l.eventually(func() error {
		active = want
		for _, m := range machines {
			r, err := m.report()
			if err != nil {
				return err
			}
			for _, candidate := range machines {
				if active == nil && candidate.Name == r.Owner {
					active = candidate
				}
			}
			for _, seen := range r.Machines {
				if active == nil || len(r.Machines) != len(machines) || seen.Passive || (seen.Term > 0) != (seen.Name == active.Name) {
					return fmt.Errorf("%s reports %+v", m.Name, r)
				}
			}
			if len(r.Machines) == 0 {
				return fmt.Errorf("%s reports %+v", m.Name, r)
			}
		}
		return nil
	})
	return active
}

// reaches waits until one of machines serves the requests that from sends to all VIPs, and returns
// that host.
func (l *lan) reaches(from *wire.Host, machines ...*machine) (found *machine) {
	l.t.Helper()
	l.eventually(func() (err error) {
		for _, found = range machines {
			if err = leadsTo(from, found); err == nil {
				break
			}
		}
		return err
	})
	return found
}

func leadsTo(from *wire.Host, m *machine) error {
	for _, address := range m.flags.Addresses {
		if name, err := get(from, "https://"+hostPort(address, m.flags.Port)); name != m.Name {
			return fmt.Errorf("%s leads from %s to %q, want %s: %v", address, from.Name, name, m.Name, err)
		}
	}
	return nil
}

func (l *lan) reportsProblem(m *machine, text string) {
	l.t.Helper()
	l.eventually(func() error {
		if r, err := m.report(); !strings.Contains(strings.Join(r.Problems, "\n"), text) {
			return fmt.Errorf("%s reports %+v, want %q: %v", m.Name, r, text, err)
		}
		return nil
	})
}

// reportsNoProblem waits until none of the hosts reports a problem.
func (l *lan) reportsNoProblem(machines ...*machine) {
	l.t.Helper()
	for _, m := range machines {
		l.reportsExactly(m)
	}
}

// reportsExactly waits until m reports exactly the given problems.
func (l *lan) reportsExactly(m *machine, problems ...string) {
	l.t.Helper()
	l.eventually(func() error {
		if r, err := m.report(); err != nil || !slices.Equal(r.Problems, problems) {
			return fmt.Errorf("%s reports %q, want %q: %v", m.Name, r.Problems, problems, err)
		}
		return nil
	})
}

// neverMoved fails the test unless every host has logged exactly one owner.
func (l *lan) neverMoved() {
	l.t.Helper()
	for _, m := range l.machines {
		if n := strings.Count(m.log.String(), `"owner changed"`); n != 1 {
			l.t.Errorf("%s has seen %d changes of owner, want only the first", m.Name, n)
		}
	}
}
