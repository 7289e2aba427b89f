package samples

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

// Frozen returns a handler that blocks until the test ends.
func Frozen(t *testing.T) http.HandlerFunc {
	return func(http.ResponseWriter, *http.Request) { <-t.Context().Done() }
}

// Serving returns a handler that responds to every request with value as JSON.
func Serving(value any) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(value) }
}

// ByNode serves the handlers as the announcers n1, n2 and so on. It returns their URL, with the
// placeholder {node}.
func ByNode(t *testing.T, handlers ...http.HandlerFunc) string {
	mux := http.NewServeMux()
	for i, h := range handlers {
		mux.Handle(fmt.Sprintf("/n%d/", i+1), h)
	}
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.URL + "/{node}"
}

// Announcer starts a fake announcer and returns its URL. It responds to request number n, counted
// from 1, with the pages of page(n).
func Announcer(t *testing.T, page func(requests int) debugapi.Plan) string {
	t.Helper()
	var mu sync.Mutex
	requests := 0
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		requests++
		PagesOf(page(requests), nil)(w, r)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// PagesOf serves a plan, and entries as the journal of the plan's node. Like an announcer, it limits
// both to that node if the query has debugapi.NodeScope.
func PagesOf(p debugapi.Plan, entries []debugapi.Entry) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		history := debugapi.History{Node: p.World.Node, Now: time.Now(), Entries: entries}
		isHistory, short := strings.HasSuffix(r.URL.Path, debugapi.HistoryPath), debugapi.HasNodeScope(r.URL.RawQuery)
		switch {
		case isHistory && short:
			Serving(history.OwnEntries())(w, r)
		case isHistory:
			Serving(history)(w, r)
		case short:
			Serving(debugapi.ShortPlan{Summary: new(p.Summary())})(w, r)
		default:
			Serving(p)(w, r)
		}
	}
}
