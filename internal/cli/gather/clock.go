package gather

import (
	"net/http"
	"sync"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/model"
)

// clockRecorder takes the time from the answers of the API server. They have it by
// the second only.
type clockRecorder struct {
	mu    sync.Mutex
	clock model.Clock
}

// wrap makes a client's answers known to r.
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

// seen returns the last that was noted.
func (r *clockRecorder) seen() model.Known[model.Clock] {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.clock.Time.IsZero() {
		return model.Known[model.Clock]{Why: "the API server did not send its time"}
	}
	return model.Known[model.Clock]{Value: r.clock}
}

// dateReader passes the date of each answer on to a clock.
type dateReader struct {
	next  http.RoundTripper
	clock *clockRecorder
}

// RoundTrip sends a request.
func (d dateReader) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := d.next.RoundTrip(r)
	if err == nil {
		d.clock.note(response.Header.Get("Date"), time.Now())
	}
	return response, err
}

// WrappedRoundTripper lets client-go cancel a request without a warning.
func (d dateReader) WrappedRoundTripper() http.RoundTripper { return d.next }
