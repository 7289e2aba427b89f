package simulator

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// pingTimeout is how long a watch survives on a connection that is cut.
const pingTimeout = 10 * time.Second

// kinds are the resources that the API server lists, with their version and kind.
var kinds = map[string]metav1.TypeMeta{
	"nodes":          {APIVersion: "v1", Kind: "Node"},
	"services":       {APIVersion: "v1", Kind: "Service"},
	"secrets":        {APIVersion: "v1", Kind: "Secret"},
	"configmaps":     {APIVersion: "v1", Kind: "ConfigMap"},
	"endpointslices": {APIVersion: "discovery.k8s.io/v1", Kind: "EndpointSlice"},
}

// apiServer supports list, watch and patches of conditions, for real client-go clients. The
// network's mutex guards it.
type apiServer struct {
	down     bool
	oneSided bool // only side 0 of a partition reaches it
	cut      map[*machine]bool

	objects  map[string]map[string]json.RawMessage // by resource and name
	history  map[string][]json.RawMessage          // by resource; an index plus 1 is a resourceVersion
	services map[string]*corev1.Service
	log      func(format string, args ...any)
}

func newAPIServer(log func(format string, args ...any)) *apiServer {
	return &apiServer{
		cut: map[*machine]bool{}, objects: map[string]map[string]json.RawMessage{}, history: map[string][]json.RawMessage{},
		services: map[string]*corev1.Service{}, log: log,
	}
}

// put stores an object, and returns its resourceVersion. The caller is inside change.
func (a *apiServer) put(resource string, o metav1.Object) int {
	o.SetResourceVersion(strconv.Itoa(len(a.history[resource]) + 1))
	text := mustJSON(o)
	if a.objects[resource] == nil {
		a.objects[resource] = map[string]json.RawMessage{}
	}
	a.objects[resource][o.GetName()] = text
	a.history[resource] = append(a.history[resource], text)
	return len(a.history[resource])
}

func mustJSON(v any) []byte {
	text, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return text
}

// reaches reports whether m can reach the API server.
func (a *apiServer) reaches(m *machine) bool {
	return !a.down && !a.cut[m] && m.on(m.side) && (m.side == 0 || !a.oneSided)
}

// apiClient is the transport of one process.
type apiClient struct {
	*process
	api  *apiServer
	seen map[string]int // the resourceVersion that the process has got, by resource
}

// synced reports whether the process has listed every resource at least once.
func (c *apiClient) synced() bool { return len(c.seen) == len(kinds) }

// behind reports whether the API server has a change that the process has not received.
func (c *apiClient) behind() bool {
	for resource, version := range c.seen {
		if version < len(c.api.history[resource]) {
			return true
		}
	}
	return false
}

// RoundTrip implements http.RoundTripper.
func (c *apiClient) RoundTrip(r *http.Request) (*http.Response, error) {
	time.Sleep(2 * time.Millisecond)
	var body []byte
	if r.Body != nil {
		body, _ = io.ReadAll(r.Body) // from memory
	}
	code, answer := 0, io.ReadCloser(nil)
	serve := func() {
		if !c.dead && c.api.reaches(c.machine) {
			code, answer = c.serve(r, body)
		}
	}
	if c.waitedForStall() {
		return nil, syscall.EINTR
	}
	if r.Method == http.MethodPatch {
		c.net.change(serve)
	} else { // a change would wake every watch of every announcer
		c.net.mu.Lock()
		serve()
		c.net.mu.Unlock()
	}
	if answer == nil {
		return nil, syscall.EHOSTUNREACH
	}
	return &http.Response{StatusCode: code, Header: http.Header{"Content-Type": {"application/json"}}, Body: answer, Request: r}, nil
}

func (c *apiClient) serve(r *http.Request, body []byte) (int, io.ReadCloser) {
	resource, query := path.Base(r.URL.Path), r.URL.Query()
	_, listed := kinds[resource]
	kubernetes := query.Get("fieldSelector") == "metadata.name=kubernetes" // a Service that is not there
	switch {
	case strings.Contains(r.URL.Path, "/events"):
		return reply(&corev1.Event{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Event"}})
	case r.URL.Path == "/api/v1/namespaces/kube-system":
		return reply(&corev1.Namespace{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Namespace"}, ObjectMeta: metav1.ObjectMeta{UID: "simulated"}})
	case r.Method == http.MethodPatch && resource == "status":
		return reply(c.patchConditions(path.Base(path.Dir(r.URL.Path)), body))
	case !listed || r.Method != http.MethodGet:
		return http.StatusNotFound, http.NoBody
	case query.Has("sendInitialEvents"):
		return http.StatusUnprocessableEntity, http.NoBody // the client lists instead
	case query.Has("watch"):
		version, _ := strconv.Atoi(query.Get("resourceVersion")) // this server issued it
		if kubernetes {
			resource, version = "", 0
		}
		ctx, cancel := context.WithCancel(r.Context())
		return http.StatusOK, &watch{apiClient: c, ctx: ctx, cancel: cancel, resource: resource, version: version}
	}
	version := len(c.api.history[resource])
	items := []json.RawMessage{}
	if !kubernetes {
		for _, name := range slices.Sorted(maps.Keys(c.api.objects[resource])) {
			items = append(items, c.api.objects[resource][name])
		}
		c.seen[resource] = version
	}
	return reply(map[string]any{
		"apiVersion": kinds[resource].APIVersion, "kind": kinds[resource].Kind + "List",
		"metadata": metav1.ListMeta{ResourceVersion: strconv.Itoa(version)}, "items": items,
	})
}

func reply(v any) (int, io.ReadCloser) {
	return http.StatusOK, io.NopCloser(bytes.NewReader(mustJSON(v)))
}

func (c *apiClient) patchConditions(name string, body []byte) *corev1.Service {
	var patch corev1.Service
	if err := json.Unmarshal(body, &patch); err != nil {
		panic(err)
	}
	svc := c.api.services[name]
	for _, condition := range patch.Status.Conditions {
		meta.SetStatusCondition(&svc.Status.Conditions, condition)
		c.api.log("%s writes %s=%s (%s) on %s: %s", c.machine, condition.Type, condition.Status, condition.Reason, name, condition.Message)
	}
	c.api.put("services", svc)
	return svc
}

// watch is the body of a watch request.
type watch struct {
	*apiClient
	ctx      context.Context
	cancel   context.CancelFunc
	resource string
	version  int
	unread   bytes.Buffer
}

func (w *watch) Read(b []byte) (int, error) {
	for w.unread.Len() == 0 {
		if err := w.next(); err != nil {
			return 0, err
		}
	}
	return w.unread.Read(b)
}

// next waits for an event. If the connection is cut, it waits up to pingTimeout for it to recover.
func (w *watch) next() error {
	cut := func() bool { return w.dead || !w.api.reaches(w.machine) }
	err := w.await(w.ctx, nil, time.Time{}, func() bool { return cut() || w.version < len(w.api.history[w.resource]) })
	if err == nil && cut() {
		w.net.mu.Unlock()
		err = w.await(w.ctx, nil, time.Now().Add(pingTimeout), func() bool { return w.api.down || !cut() })
	}
	defer w.net.mu.Unlock()
	if err != nil || cut() {
		return io.ErrUnexpectedEOF
	}
	for _, object := range w.api.history[w.resource][w.version:] {
		fmt.Fprintf(&w.unread, `{"type":"MODIFIED","object":%s}`, object)
		w.version++
		w.seen[w.resource] = w.version
	}
	return nil
}

func (w *watch) Close() error {
	w.cancel()
	return nil
}
