// Package dryrun lets a program run its real code on a cluster without changing the cluster. API
// requests go in, and only the reads reach the API server.
//
// A Filter wraps the API transport. It passes reads, and reviews of tokens and permissions. It
// withholds every other request, counts it, and logs it once until its content changes. The
// caller gets ErrWithheld, a transport error, so it does not treat the write as refused by the
// API server. Only events appear to succeed.
//
// The filter is one half of --observe-only. In a dry run the controller also takes no Lease, and
// treats pool addresses in a status as adopted. The announcer's speakers open no sockets, it
// leaves the node's record alone, and it gossips under a label of its own.
package dryrun

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// ErrWithheld is why a write was not made: the program only observes.
var ErrWithheld = errors.New("only observing")

const (
	maxBodyBytes   = 64 << 10 // how much of a withheld body is read
	maxLoggedBytes = 1 << 10  // how much of that body is logged

	// maxRemembered bounds lastLogged. When it is full it is cleared, and writes are logged
	// anew.
	maxRemembered = 10_000
)

// A Filter withholds writes. Its methods may be called concurrently.
type Filter struct {
	log *slog.Logger

	mu         sync.Mutex
	lastLogged map[string]string // what was last withheld, by method and path
	counts     map[Count]uint64  // with N = 0
}

// A Count says how often one kind of write was withheld.
type Count struct {
	Verb     string // create, update, patch or delete
	Resource string // as in services/status
	N        uint64
}

// New returns a Rehearsal that has withheld nothing yet.
func New(log *slog.Logger) *Filter {
	return &Filter{log: log, lastLogged: map[string]string{}, counts: map[Count]uint64{}}
}

// Withheld returns what was withheld since the start, sorted by resource and verb.
func (f *Filter) Withheld() []Count {
	f.mu.Lock()
	defer f.mu.Unlock()
	out := make([]Count, 0, len(f.counts))
	for c, n := range f.counts {
		c.N = n
		out = append(out, c)
	}
	slices.SortFunc(out, func(a, b Count) int {
		return cmp.Or(cmp.Compare(a.Resource, b.Resource), cmp.Compare(a.Verb, b.Verb))
	})
	return out
}

// Wrap returns a transport that filters the requests to next.
func (f *Filter) Wrap(next http.RoundTripper) http.RoundTripper {
	return &transport{filter: f, next: next}
}

type transport struct {
	filter *Filter
	next   http.RoundTripper
}

// RoundTrip lets r pass, or withholds it. It never blocks on what is withheld.
func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if isReadOnly(r) {
		return t.next.RoundTrip(r)
	}
	body := readBody(r)
	t.filter.withhold(r, body)
	if ResourceOf(r.URL.Path) == events {
		return fakeEventResponse(r), nil
	}
	return nil, fmt.Errorf("%s %s was not sent: %w", r.Method, r.URL.Path, ErrWithheld)
}

const events = "events"

// fakeEventResponse answers as if an event had been written: nobody decides by what becomes
// of one, and the client library would try it a dozen times.
func fakeEventResponse(r *http.Request) *http.Response {
	const event = `{"apiVersion":"v1","kind":"Event"}`
	return &http.Response{
		Status: "200 OK", StatusCode: http.StatusOK, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
		Header:        http.Header{"Content-Type": {"application/json"}},
		Body:          io.NopCloser(strings.NewReader(event)),
		ContentLength: int64(len(event)),
		Request:       r,
	}
}

// WrappedRoundTripper lets the client library find the transport below.
func (t *transport) WrappedRoundTripper() http.RoundTripper { return t.next }

// isReadOnly tells whether a request changes nothing.
func isReadOnly(r *http.Request) bool {
	switch r.Method {
	case http.MethodGet, http.MethodHead, http.MethodOptions:
		return true
	}
	return strings.Contains(r.URL.Path, "/apis/authentication.k8s.io/") && strings.HasSuffix(r.URL.Path, "reviews") ||
		strings.Contains(r.URL.Path, "/apis/authorization.k8s.io/")
}

// readBody reads the body and closes it, as a RoundTripper must.
func readBody(r *http.Request) []byte {
	if r.Body == nil {
		return nil
	}
	body, _ := io.ReadAll(io.LimitReader(r.Body, maxBodyBytes)) // what cannot be read is not shown
	_ = r.Body.Close()
	return body
}

// withhold counts a write, and logs it if it is not the one that was withheld
// before. Events have new names all the time, and are not remembered.
func (f *Filter) withhold(request *http.Request, body []byte) {
	resource := ResourceOf(request.URL.Path)
	count := Count{Verb: verbOf(request.Method), Resource: resource}
	shown := loggableBody(request, resource, body)
	key, content := request.Method+" "+request.URL.Path, volatile.ReplaceAllString(shown, "")
	level := slog.LevelInfo
	f.mu.Lock()
	f.counts[count]++
	before, known := f.lastLogged[key]
	switch {
	case resource == events:
		level = slog.LevelDebug
	case known && before == content:
		f.mu.Unlock()
		return
	default:
		if len(f.lastLogged) >= maxRemembered {
			clear(f.lastLogged)
		}
		f.lastLogged[key] = content
	}
	f.mu.Unlock()
	f.log.Log(context.Background(), level, "only observing, would "+count.Verb, "resource", resource, "path", request.URL.Path, "body", shown)
}

// volatile is what differs each time although the same is meant.
var volatile = regexp.MustCompile(`\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z|"(renewTime|resourceVersion)":"[^"]*"`)

// loggableBody returns of a body what may be logged: text, and nothing of a Secret.
func loggableBody(r *http.Request, resource string, body []byte) string {
	switch {
	case len(body) == 0:
		return ""
	case strings.HasPrefix(resource, "secrets"):
		return "of a Secret, not shown"
	case !strings.Contains(r.Header.Get("Content-Type"), "json"):
		return fmt.Sprintf("%d bytes, not text", len(body))
	}
	text := string(bytes.TrimSpace(body))
	if len(text) > maxLoggedBytes {
		text = strings.ToValidUTF8(text[:maxLoggedBytes], "") + "..."
	}
	return text
}

func verbOf(method string) string {
	switch method {
	case http.MethodPost:
		return "create"
	case http.MethodPut:
		return "update"
	}
	return strings.ToLower(method)
}

// ResourceOf returns the resource that the path of a request is about, and its
// subresource: services/status, for example, or "other" if it is about none.
func ResourceOf(path string) string {
	parts := strings.Split(strings.Trim(path, "/"), "/")
	skip := map[string]int{"api": 2, "apis": 3}[parts[0]] // and version, with or without a group
	if skip == 0 || len(parts) <= skip {
		return "other"
	}
	parts = parts[skip:]
	if parts[0] == "namespaces" && len(parts) > 2 && parts[2] != "status" && parts[2] != "finalize" {
		parts = parts[2:]
	}
	if len(parts) > 2 {
		return parts[0] + "/" + parts[2]
	}
	return parts[0]
}
