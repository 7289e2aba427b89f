// Package fakeapi is a fake Kubernetes API server, for tests that need real HTTP requests: tests of
// commands, of whole processes, and of failing watches. Other tests use client-go's fake clientset.
//
// A server from [New] stores objects and supports get, list and watch. A server from [NewStatic]
// returns a fixed response for each path. Both record write requests without applying them.
package fakeapi

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// Responses maps URL paths to fixed responses. A value is sent as JSON, unless it is a
// *apierrors.StatusError, which fails the request, a string, which is sent as it is, or an
// http.Handler, which serves the request.
type Responses map[string]any

// Request is a request that the server has received.
type Request struct {
	Method, Path, FieldSelector, UserAgent, Body string
}

// Server is a fake API server. Use it as an http.Handler, or call Start.
type Server struct {
	*Store // nil for a static server

	// URL is set by Start.
	URL  string
	stop func()

	mu        sync.Mutex
	responses Responses
	fault     func(Request) *apierrors.StatusError
	requests  []Request
}

// New returns a server that stores the given objects.
func New(objects ...Object) *Server {
	s := &Server{Store: newStore()}
	s.Put(objects...)
	return s
}

// NewStatic returns a server that responds with NotFound to every path that is not in responses.
// The caller may still modify responses, within Update if requests are in flight.
func NewStatic(responses Responses) *Server { return &Server{responses: responses} }

// Update calls change while no request reads the fixed responses.
func (s *Server) Update(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

// SetFault fails each new request for which fault returns an error. A nil fault fails none.
func (s *Server) SetFault(fault func(Request) *apierrors.StatusError) {
	s.Update(func() { s.fault = fault })
}

// Requests returns all requests so far, oldest first.
func (s *Server) Requests() []Request {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.requests)
}

// Start listens on loopback until Stop is called or the test ends, and returns s. After Stop, it
// listens on the same address again.
func (s *Server) Start(t testing.TB) *Server {
	t.Helper()
	address := "127.0.0.1:0"
	switch {
	case s.URL != "":
		address = strings.TrimPrefix(s.URL, "http://")
	case runtime.GOOS == "linux":
		// On 127.0.0.1, the kernel could give the port to another connection while the server is down.
		address = fmt.Sprintf("127.%d.%d.%d:0", 1+rand.IntN(254), rand.IntN(256), 1+rand.IntN(254))
	}
	listener, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	s.StartOn(t, listener)
	return s
}

// StartOn is like Start, but uses listener, which may be in another network namespace. A server can
// have several listeners. URL and Stop refer to the latest.
func (s *Server) StartOn(t testing.TB, listener net.Listener) {
	server := &http.Server{Handler: s}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(listener) })
	s.URL = "http://" + listener.Addr().String()
	s.stop = func() {
		_ = server.Close()
		serving.Wait()
	}
	t.Cleanup(s.stop)
}

// Stop closes the listener and all its connections, as a crash would.
func (s *Server) Stop() { s.stop() }

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // fails only if the client has disconnected
	r.Body = io.NopCloser(bytes.NewReader(body))
	request := Request{
		Method: r.Method, Path: r.URL.Path, FieldSelector: r.URL.Query().Get("fieldSelector"),
		UserAgent: r.UserAgent(), Body: string(body),
	}
	w.Header().Set("Content-Type", "application/json")
	switch response := s.route(request).(type) {
	case *apierrors.StatusError:
		writeError(w, response)
	case string:
		fmt.Fprint(w, response)
	case http.Handler:
		response.ServeHTTP(w, r)
	}
}

// route records a request, and returns its response as an error, a string or a handler.
func (s *Server) route(r Request) any {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests = append(s.requests, r)
	if s.fault != nil {
		if err := s.fault(r); err != nil {
			return err
		}
	}
	if s.Store != nil {
		return http.HandlerFunc(s.serve)
	}
	switch response := s.responses[r.Path].(type) {
	case nil:
		return notFound(r.Path)
	case *apierrors.StatusError, string, http.Handler:
		return response
	default:
		if r.Method != http.MethodGet && r.Method != http.MethodPatch {
			return notFound(r.Path)
		}
		text, err := json.Marshal(response)
		if err != nil {
			return apierrors.NewInternalError(err)
		}
		return string(text)
	}
}

func notFound(path string) *apierrors.StatusError {
	return apierrors.NewNotFound(schema.GroupResource{Resource: "path"}, path)
}

func writeError(w http.ResponseWriter, err *apierrors.StatusError) {
	status := err.Status()
	status.APIVersion, status.Kind = "v1", "Status"
	w.WriteHeader(int(status.Code))
	_ = json.NewEncoder(w).Encode(status)
}
