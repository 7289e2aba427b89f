// Package dryrun lets a program run its real code against a cluster without changing the cluster.
//
// A Filter wraps the API transport. It lets reads, token reviews and access reviews through. It
// blocks every other request, counts it, and logs it once until its content changes. The caller
// gets ErrBlocked as a transport error, so it does not treat the write as rejected by the API
// server. Only writes of events appear to succeed.
//
// The filter is one half of --observe-only. In a dry run the controller also takes no Lease, and
// treats pool addresses in a status as adopted. The announcer's speakers open no sockets, and the
// announcer leaves the node's state file alone and gossips under a separate label.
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

	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
)

// ErrBlocked is returned for a write that a dry run has blocked.
var ErrBlocked = errors.New("only observing")

const (
	maxBodyBytes   = 64 << 10 // how much of a blocked request's body is read
	maxLoggedBytes = 1 << 10  // how much of that body is logged

	// maxRemembered bounds lastLogged. A full map is cleared, so writes are logged again.
	maxRemembered = 10_000
)

// A Filter blocks writes to the API server. It is safe for concurrent use.
type Filter struct {
	log *slog.Logger

	mu         sync.Mutex
	lastLogged map[string]string // the last blocked body, by method and path
	counts     map[Count]uint64  // the keys have N = 0
}

// A Count is the number of blocked writes for one verb and resource.
type Count struct {
	Verb     string // create, update, patch or delete
	Resource string // for example services/status
	N        uint64
}

// New returns a Filter that logs blocked writes to log.
func New(log *slog.Logger) *Filter {
	return &Filter{log: log, lastLogged: map[string]string{}, counts: map[Count]uint64{}}
}

// Blocked returns the counts of all writes blocked so far, sorted by resource and verb.
func (f *Filter) Blocked() []Count {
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

// Wrap returns a transport that forwards read-only requests to next and blocks writes.
func (f *Filter) Wrap(next http.RoundTripper) http.RoundTripper {
	return &transport{filter: f, next: next}
}

type transport struct {
	filter *Filter
	next   http.RoundTripper
}

// RoundTrip forwards a read-only request. For a write it returns at once without sending: with a
// fake success for an event, and otherwise with ErrBlocked.
func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if isReadOnly(r) {
		return t.next.RoundTrip(r)
	}
	body := readBody(r)
	t.filter.recordBlocked(r, body)
	if ResourceOf(r.URL.Path) == events {
		return fakeEventResponse(r), nil
	}
	return nil, fmt.Errorf("%s %s was not sent: %w", r.Method, r.URL.Path, ErrBlocked)
}

const events = "events"

// fakeEventResponse returns a 200 response, as if the event in r had been written. No decision
// depends on the result, and client-go would retry a failure a dozen times.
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

// WrappedRoundTripper returns the underlying transport, for client-go.
func (t *transport) WrappedRoundTripper() http.RoundTripper { return t.next }

// isReadOnly reports whether r leaves the cluster unchanged: it is a read, a token review or an
// access review.
func isReadOnly(r *http.Request) bool {
	switch r.Method {
	case http.MethodGet, http.MethodHead, http.MethodOptions:
		return true
	}
	return strings.Contains(r.URL.Path, "/apis/authentication.k8s.io/") && strings.HasSuffix(r.URL.Path, "reviews") ||
		strings.Contains(r.URL.Path, "/apis/authorization.k8s.io/")
}

// readBody returns up to maxBodyBytes of r's body. It closes the body, as a RoundTripper must.
func readBody(r *http.Request) []byte {
	if r.Body == nil {
		return nil
	}
	body, _ := io.ReadAll(io.LimitReader(r.Body, maxBodyBytes)) // the body is only used for logging
	_ = r.Body.Close()
	return body
}

// recordBlocked counts a blocked write, and logs it unless it repeats the last write with the same
// method and path. Events always have new names, so they are logged at debug level and not
// deduplicated.
func (f *Filter) recordBlocked(request *http.Request, body []byte) {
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

// volatile matches the timestamps and resourceVersions that differ between otherwise identical
// writes.
var volatile = regexp.MustCompile(`\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z|"(renewTime|resourceVersion)":"[^"]*"`)

// loggableBody returns body as truncated text for the log. It returns a placeholder for Secrets and
// for bodies that are not JSON.
func loggableBody(r *http.Request, resource string, body []byte) string {
	switch {
	case len(body) == 0:
		return ""
	case strings.HasPrefix(resource, "secrets"):
		return "Secret data, not shown"
	case !strings.Contains(r.Header.Get("Content-Type"), "json"):
		return fmt.Sprintf("%d bytes, not text", len(body))
	}
	return sanitize.Cut(string(bytes.TrimSpace(body)), maxLoggedBytes)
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

// ResourceOf returns the resource and subresource in an API request path, such as
// "services/status". It returns "other" if the path names no resource.
func ResourceOf(path string) string {
	parts := strings.Split(strings.Trim(path, "/"), "/")
	skip := map[string]int{"api": 2, "apis": 3}[parts[0]] // api/VERSION or apis/GROUP/VERSION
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
