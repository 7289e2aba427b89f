package fakeapi

import (
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer/streaming"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes/scheme"
	restwatch "k8s.io/client-go/rest/watch"
)

// resourcePath captures the group, version, namespace, resource and name in a URL path.
var resourcePath = regexp.MustCompile(`^/(?:api|apis/([^/]+))/([^/]+)(?:/namespaces/([^/]+))?/([^/]+)(?:/([^/]+))?`)

// query is a parsed request for stored objects. Label selectors are ignored.
type query struct {
	kind            schema.GroupVersionKind
	namespace, name string
	fields          fields.Selector
	format          runtime.SerializerInfo // JSON or Protobuf, as the client prefers
}

// parseQuery returns false if r is not a request for a built-in resource.
func parseQuery(r *http.Request) (query, bool) {
	parts := resourcePath.FindStringSubmatch(r.URL.Path)
	if parts == nil {
		return query{}, false
	}
	q := query{namespace: parts[3], name: parts[5], fields: fields.ParseSelectorOrDie(r.URL.Query().Get("fieldSelector"))}
	mediaType := runtime.ContentTypeJSON
	if strings.HasPrefix(r.Header.Get("Accept"), runtime.ContentTypeProtobuf) {
		mediaType = runtime.ContentTypeProtobuf
	}
	q.format, _ = runtime.SerializerInfoForMediaType(scheme.Codecs.SupportedMediaTypes(), mediaType)

	group := schema.GroupVersion{Group: parts[1], Version: parts[2]}
	for kind := range scheme.Scheme.KnownTypes(group) {
		q.kind = group.WithKind(kind)
		if plural, _ := meta.UnsafeGuessKindToResource(q.kind); plural.Resource == parts[4] {
			return q, true
		}
	}
	return query{}, false
}

// selects reports whether o matches the query's kind, namespace and field selector. o may be nil.
func (q query) selects(o Object) bool {
	if o == nil || kindOf(o) != q.kind {
		return false
	}
	values := fields.Set{metav1.ObjectNameField: o.GetName()}
	if service, ok := o.(*v1.Service); ok {
		values["spec.type"] = string(service.Spec.Type)
	}
	inNamespace := q.namespace == "" || q.namespace == o.GetNamespace()
	return inNamespace && q.fields.Matches(values)
}

// serve handles a request for stored objects. Errors in writing the response are ignored, because
// they only mean that the client has disconnected.
func (s *Store) serve(w http.ResponseWriter, r *http.Request) {
	q, ok := parseQuery(r)
	switch {
	case !ok:
		writeError(w, notFound(r.URL.Path))
	case r.Method != http.MethodGet:
		_, _ = io.WriteString(w, "{}")
	case r.URL.Query().Has("watch"):
		s.watch(w, r, q)
	default:
		s.getOrList(w, r, q)
	}
}

func (s *Store) getOrList(w http.ResponseWriter, r *http.Request, q query) {
	found, version := s.find(q)
	var response runtime.Object
	switch {
	case q.name == "":
		response = newObject(q.kind.GroupVersion().WithKind(q.kind.Kind+"List"), version)
		utilruntime.Must(meta.SetList(response, found))
	case len(found) == 0:
		writeError(w, notFound(r.URL.Path))
		return
	default:
		response = found[0]
	}
	w.Header().Set("Content-Type", q.format.MediaType)
	_ = q.format.Serializer.Encode(response, w)
}

// watch streams events until the client disconnects or CutWatches is called.
func (s *Store) watch(w http.ResponseWriter, r *http.Request, q query) {
	s.mu.Lock()
	compacted, cut := s.compacted, s.cut
	s.mu.Unlock()
	version, _ := strconv.Atoi(r.URL.Query().Get("resourceVersion"))
	streamsList := r.URL.Query().Has("sendInitialEvents")
	switch {
	case streamsList && !s.StreamLists:
		writeError(w, apierrors.NewInvalid(schema.GroupKind{Kind: "ListOptions"}, "", nil))
		return
	case !streamsList && version < compacted:
		writeError(w, apierrors.NewResourceExpired("too old resource version"))
		return
	}

	w.Header().Set("Content-Type", q.format.MediaType+";stream=watch")
	stream := q.format.StreamSerializer
	encoder := restwatch.NewEncoder(streaming.NewEncoder(stream.NewFrameWriter(w), stream.Serializer), q.format.Serializer)
	send := func(t watch.EventType, o runtime.Object) { _ = encoder.Encode(&watch.Event{Type: t, Object: o}) }
	if streamsList {
		version = s.streamList(q, send)
	}
	for {
		changes, changed := s.changesSince(version)
		version += len(changes)
		for _, c := range changes {
			// To the client, an object exists only while it matches the selector.
			switch existed, exists := q.selects(c.before), q.selects(c.after); {
			case existed && exists:
				send(watch.Modified, c.after)
			case exists:
				send(watch.Added, c.after)
			case existed:
				send(watch.Deleted, c.before)
			}
		}
		w.(http.Flusher).Flush()
		select {
		case <-changed:
		case <-cut:
			return
		case <-r.Context().Done():
			return
		}
	}
}

// streamList sends the selected objects and the closing bookmark, and returns their resourceVersion.
func (s *Store) streamList(q query, send func(watch.EventType, runtime.Object)) int {
	found, version := s.find(q)
	for _, o := range found {
		send(watch.Added, o)
	}
	bookmark := newObject(q.kind, version).(Object)
	bookmark.SetAnnotations(map[string]string{metav1.InitialEventsAnnotationKey: "true"})
	send(watch.Bookmark, bookmark)
	return version
}

// newObject returns an empty object or list with the given resourceVersion.
func newObject(kind schema.GroupVersionKind, version int) runtime.Object {
	o, err := scheme.Scheme.New(kind)
	utilruntime.Must(err)
	o.GetObjectKind().SetGroupVersionKind(kind)
	o.(metav1.Common).SetResourceVersion(strconv.Itoa(version))
	return o
}
