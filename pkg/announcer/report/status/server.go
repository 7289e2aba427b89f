package status

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/pprof"
	"time"

	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/scrapeauth"
)

// The limits of a request to the public port.
const (
	maxHeaderBytes  = 16 << 10
	readTimeout     = 5 * time.Second
	responseTimeout = 30 * time.Second // a long poll for dead nodes takes 10 s
	idleTimeout     = 2 * time.Minute  // longer than the usual time between scrapes
)

// livenessMux returns a new mux that serves only /healthz.
func (s *Status) livenessMux() *http.ServeMux {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { writeHealth(w, s.Healthy(time.Now())) })
	return mux
}

// Handler returns the handler for the public port, which serves /healthz, /readyz, /metrics and
// Options.Routes. Outside loopback, /metrics needs TLS and a token.
func (s *Status) Handler() http.Handler {
	mux := s.livenessMux()
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) { writeHealth(w, s.Ready()) })
	// The page is small, and a compressor takes over a MiB of memory.
	metrics := promhttp.HandlerFor(s.registry, promhttp.HandlerOpts{DisableCompression: true})
	mux.Handle("GET /metrics", scrapeauth.NewGuard(s.o.ReviewToken, s.o.Log).Protect(metrics))
	for pattern, handler := range s.o.Routes {
		mux.Handle(pattern, handler)
	}
	return mux
}

// DebugHandler returns the handler for the debug port, which should be reachable only from the
// node. It serves /debug/plan, /debug/history, /debug/traffic, /debug/pprof and
// Options.DebugRoutes.
func (s *Status) DebugHandler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+debugapi.PlanPath, s.servePlan)
	mux.Handle("GET "+debugapi.HistoryPath, s.o.History)
	mux.HandleFunc("GET "+debugapi.TrafficPath, s.serveTraffic)
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/cmdline", pprof.Cmdline)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	for pattern, handler := range s.o.DebugRoutes {
		mux.Handle(pattern, handler)
	}
	return mux
}

// ServePublic serves Handler on listener, by plain HTTP and by TLS, until ctx is cancelled. It then
// closes listener.
func (s *Status) ServePublic(ctx context.Context, listener net.Listener) error {
	return serveLimited(ctx, scrapeauth.Listen(limit(listener)), s.Handler())
}

// ServeDebug serves DebugHandler on listener until ctx is cancelled, and then closes listener.
func (s *Status) ServeDebug(ctx context.Context, listener net.Listener) error {
	// There is no write timeout, because a profile may take long.
	return runServer(ctx, listener, &http.Server{Handler: s.DebugHandler(), ReadHeaderTimeout: readTimeout, IdleTimeout: idleTimeout})
}

// ServeLiveness serves only /healthz on listener until ctx is cancelled, and then closes listener.
func (s *Status) ServeLiveness(ctx context.Context, listener net.Listener) error {
	return serveLimited(ctx, limit(listener), s.livenessMux())
}

// serveLimited serves handler with the public port's limits on requests.
func serveLimited(ctx context.Context, listener net.Listener, handler http.Handler) error {
	return runServer(ctx, listener, &http.Server{
		Handler: handler, ReadTimeout: readTimeout, WriteTimeout: responseTimeout, IdleTimeout: idleTimeout, MaxHeaderBytes: maxHeaderBytes,
		ConnContext: scrapeauth.ConnContext,
	})
}

// runServer runs server on listener until ctx is cancelled.
func runServer(ctx context.Context, listener net.Listener, server *http.Server) error {
	stop := context.AfterFunc(ctx, func() { _ = server.Close() }) // only closing the listener can fail
	defer stop()
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve on %s: %w", listener.Addr(), err)
	}
	return nil
}
