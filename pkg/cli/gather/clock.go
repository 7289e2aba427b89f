package gather

import (
	"net/http"
	"sync"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
)

// clockRecorder records the API server's time from the Date header of its responses, which has a
// resolution of one second.
type clockRecorder struct {
	mu    sync.Mutex
	clock model.Clock
}

// wrap returns a transport that records the Date header of each response in r.
func (r *clockRecorder) wrap(next http.RoundTripper) http.RoundTripper { return dateReader{next, r} }

func (r *clockRecorder) note(date string, now time.Time) {
	at, err := http.ParseTime(date)
	if err != nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.clock = model.Clock{Time: at, Ahead: at.Sub(now)}
}

// seen returns the API server's time from the latest response, or the reason why it is unknown.
func (r *clockRecorder) seen() model.Known[model.Clock] {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.clock.Time.IsZero() {
		return model.Known[model.Clock]{Why: "the API server did not send its time"}
	}
	return model.Known[model.Clock]{Value: r.clock}
}

// dateReader passes the Date header of each response to a clockRecorder.
type dateReader struct {
	next  http.RoundTripper
	clock *clockRecorder
}

// RoundTrip sends the request, and records the response's Date header.
func (d dateReader) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := d.next.RoundTrip(r)
	if err == nil {
		d.clock.note(response.Header.Get("Date"), time.Now())
	}
	return response, err
}

// WrappedRoundTripper lets client-go cancel a request without a warning.
func (d dateReader) WrappedRoundTripper() http.RoundTripper { return d.next }
