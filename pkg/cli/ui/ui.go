// Package ui implements the ui command, which serves a read-only status page on a loopback address.
// For each request it reads the cluster like the status command, and renders page.html. page.go
// builds the template's data with nodes.go, services.go, and lanes.go and events.go (the history).
// failures.go keeps failed probes from one request to the next. page.js only filters and refreshes,
// so the page works without JavaScript.
package ui

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/gather"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/status"
)

const uiHelp = `Serve a read-only status page on this machine. It shows whether everything is served,
the nodes with their IPs, a filterable list of Services, the pools, BGP sessions and the
last day's moves.

Once a minute it probes a sample of 16 IPs, and one IP of each further owner. Up to 8
recently changed IPs come first, and then the IPs that were never probed. So while nothing
changes, an open page probes 400 IPs in 25 minutes. From then on, a sample has 8 recently
changed IPs, and the 8 that have waited longest. --try-all probes all IPs each minute.

A healthy Service is shown as "served" if it is in the sample, and otherwise as
"announced". A Service that fails its probe keeps that state, also on a new IP of the
same family, until it passes or can no longer be probed. Each refresh probes up to 16
such IPs again, the longest waiting first. A restart discards these results.

The page refreshes every 10 seconds, from the API server and up to 64 announcers
(by port-forward), with your permissions. After 30 seconds without an answer, it shows
that it is out of date. It listens on a loopback address only. Anyone who can log in to
this machine can see it. It is one file, and loads no other resources. Stop it with
Ctrl-C.

Exit code: 0 when it is stopped, 1 if it cannot listen.`

const uiExamples = `  kubectl baremetal ui
  kubectl baremetal ui --once > status.html`

// refreshSeconds is the interval at which the browser reloads the page.
const refreshSeconds = 10

// NewCommand returns the ui command.
func NewCommand(c *cluster.Cluster) *cobra.Command {
	var listen string
	var once, tryAll bool
	cmd := &cobra.Command{
		Use:     "ui",
		Short:   "Serve a read-only status page on this machine",
		Long:    uiHelp,
		Example: uiExamples,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			scope := status.Scope()
			scope.History = true
			scope.SessionHistory = true
			scope.Endpoints = true
			scope.Repeated = !once
			if tryAll {
				scope.Try = gather.All
			}
			read, err := pageReader(c, scope)
			if err != nil {
				return err
			}
			if once {
				p, err := read(cmd.Context())
				if err != nil {
					return err
				}
				return render(cmd.OutOrStdout(), p)
			}
			listener, err := listenLoopback(listen)
			if err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "http://%s/ (stop with Ctrl-C)\n", listener.Addr())
			return serve(cmd.Context(), listener, read)
		},
	}
	cmd.Flags().StringVar(&listen, "listen", "127.0.0.1:8958", "loopback `address` and port; port 0 picks a free port")
	cmd.Flags().BoolVar(&once, "once", false, "write the page to the standard output, and serve nothing")
	cmd.Flags().BoolVar(&tryAll, "try-all", false, gather.TryAllUsage)
	return cmd
}

// pageReader returns a function that reads the cluster and builds the status page's data.
// Concurrent calls of that function run one at a time. With an error, it also returns a page that
// explains the error.
func pageReader(c *cluster.Cluster, scope gather.Scope) (func(context.Context) (uiPage, error), error) {
	r, err := gather.New(c)
	if err != nil {
		return nil, err
	}
	var mu sync.Mutex
	var failed failures
	return func(ctx context.Context) (uiPage, error) {
		mu.Lock()
		defer mu.Unlock()
		scope.Failed = failed.addresses()
		m, err := status.Read(ctx, r, scope)
		var p uiPage
		if err != nil {
			p = errorPage(time.Now(), err)
		} else {
			report := diagnose.Status(m)
			failed = failed.next(m, report.Services)
			p = newPage(m, report, failed)
		}
		p.Context, p.Server = c.Identity()
		return p, err
	}, nil
}

// listenLoopback opens a TCP listener on address. It fails unless address is localhost or a
// loopback IP, with a port.
func listenLoopback(address string) (net.Listener, error) {
	literal := address
	if port, found := strings.CutPrefix(address, "localhost:"); found {
		literal = "127.0.0.1:" + port // a resolver might return another address
	}
	at, err := netip.ParseAddrPort(literal)
	if err != nil {
		return nil, fmt.Errorf("--listen %s: want localhost or a loopback IP, and a port, as in localhost:8958", address)
	}
	if !at.Addr().IsLoopback() {
		return nil, fmt.Errorf("--listen %s: not a loopback address; anyone who reaches the page sees the cluster with your permissions", address)
	}
	listener, err := net.Listen("tcp", literal)
	if err != nil {
		return nil, fmt.Errorf("--listen: %w", err)
	}
	return listener, nil
}

// serve serves the status page on listener until ctx is cancelled. It calls read for each request.
func serve(ctx context.Context, listener net.Listener, read func(context.Context) (uiPage, error)) error {
	server := &http.Server{Handler: handler(listener.Addr().String(), read), ReadHeaderTimeout: 5 * time.Second}
	stop := context.AfterFunc(ctx, func() { _ = server.Close() }) // only closing the listener can fail
	defer stop()
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve on %s: %w", listener.Addr(), err)
	}
	return nil
}

// handler returns the HTTP handler for the status page. To prevent DNS rebinding, it rejects
// requests unless their Host header names this machine. host is the listener's address.
func handler(host string, read func(context.Context) (uiPage, error)) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, r *http.Request) {
		p, err := read(r.Context())
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		if err != nil {
			w.WriteHeader(http.StatusBadGateway)
		}
		p.Refresh = refreshSeconds
		_ = render(w, p) // the client has disconnected
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", Policy())
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("Cache-Control", "no-store")
		if !isLoopbackHost(r.Host) {
			http.Error(w, "open this page at "+host, http.StatusMisdirectedRequest)
			return
		}
		mux.ServeHTTP(w, r)
	})
}

// isLoopbackHost reports whether a Host header is localhost or a loopback IP. It ignores the port,
// which a tunnel such as ssh -L may change.
func isLoopbackHost(header string) bool {
	name := (&url.URL{Host: header}).Hostname()
	return name == "localhost" || net.ParseIP(name).IsLoopback()
}
