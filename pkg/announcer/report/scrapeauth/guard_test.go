package scrapeauth

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const (
	prometheus = "192.0.2.1:40000"
	stranger   = "192.0.2.66:40000"
)

// A rig is a Guard with a fake API server, for which the token "good" starts as Allowed.
type rig struct {
	t     *testing.T
	guard *Guard
	log   strings.Builder

	mu      sync.Mutex
	verdict Verdict // for the token "good"
	err     error
	delay   time.Duration
	reviews int
}

// inBubble runs test with a fake clock, and then lets the remaining reviews end.
func inBubble(t *testing.T, test func(*rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{t: t, verdict: Allowed}
		r.guard = NewGuard(r.review, slog.New(slog.NewTextHandler(&r.log, nil)))
		test(r)
		time.Sleep(reviewTimeout)
	})
}

func (r *rig) setAPI(verdict Verdict, err error, delay time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.verdict, r.err, r.delay = verdict, err, delay
}

func (r *rig) review(ctx context.Context, token string) (Verdict, error) {
	r.mu.Lock()
	r.reviews++
	verdict, err, delay := r.verdict, r.err, r.delay
	r.mu.Unlock()
	select {
	case <-ctx.Done():
		return 0, ctx.Err()
	case <-time.After(delay):
	}
	if token != "good" {
		return Unauthenticated, err
	}
	return verdict, err
}

// request returns the response to a request that has arrived on c, and then hangs up.
func (r *rig) request(c *conn, client, authorization string) *httptest.ResponseRecorder {
	ctx, hangUp := context.WithCancel(ConnContext(r.t.Context(), c))
	defer hangUp()
	request := httptest.NewRequestWithContext(ctx, http.MethodGet, "/metrics", nil)
	request.RemoteAddr = client
	request.Header.Set("Authorization", authorization)
	response := httptest.NewRecorder()
	r.guard.Protect(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "the metrics") })).ServeHTTP(response, request)
	if shown := strings.HasSuffix(response.Body.String(), "the metrics"); shown != (response.Code == http.StatusOK) {
		r.t.Errorf("status %d with the body %q", response.Code, response.Body)
	}
	return response
}

// expect sends a token by TLS, and checks the status and the number of reviews so far.
func (r *rig) expect(client, token string, status, reviews int) {
	r.t.Helper()
	got := r.request(&conn{encrypted: &tls.Conn{}}, client, "Bearer "+token).Code
	r.mu.Lock()
	defer r.mu.Unlock()
	if got != status || r.reviews != reviews {
		r.t.Fatalf("%s with the token %s: status %d after %d reviews, want %d after %d", client, token, got, r.reviews, status, reviews)
	}
}

func TestGuardDecidesWithoutAReview(t *testing.T) {
	plain, secure := &conn{}, &conn{encrypted: &tls.Conn{}}
	inBubble(t, func(r *rig) {
		for _, c := range []struct {
			conn                  *conn
			client, authorization string
			want                  int
		}{
			{plain, "127.0.0.1:1", "", http.StatusOK},
			{plain, "[::1]:1", "", http.StatusOK},
			{plain, "[::ffff:127.0.0.2]:1", "", http.StatusOK},
			{secure, "127.0.0.1:1", "Bearer bad", http.StatusOK},
			{plain, prometheus, "", http.StatusForbidden},
			{plain, prometheus, "Bearer good", http.StatusForbidden},
			{plain, "[fe80::1%eth0]:1", "", http.StatusForbidden},
			{plain, "no address", "", http.StatusForbidden},
			{secure, prometheus, "", http.StatusUnauthorized},
			{secure, prometheus, "Bearer ", http.StatusUnauthorized},
			{secure, prometheus, "Bearer good extra", http.StatusUnauthorized},
			{secure, prometheus, "Basic good", http.StatusUnauthorized},
		} {
			if got := r.request(c.conn, c.client, c.authorization).Code; got != c.want || r.reviews != 0 {
				t.Errorf("%s with %q, TLS %t: status %d after %d reviews, want %d", c.client, c.authorization, c.conn == secure, got, r.reviews, c.want)
			}
		}
	})
}

func TestAcceptedTokenIsRefusedInPlainText(t *testing.T) {
	inBubble(t, func(r *rig) {
		r.expect(prometheus, "good", http.StatusOK, 1)
		if got := r.request(&conn{}, prometheus, "Bearer good").Code; got != http.StatusForbidden {
			t.Errorf("status %d", got)
		}
	})
}

func TestAcceptedTokenIsReviewedEveryFiveMinutes(t *testing.T) {
	for verdict, status := range map[Verdict]int{Forbidden: http.StatusForbidden, Unauthenticated: http.StatusUnauthorized} {
		inBubble(t, func(r *rig) {
			r.expect(prometheus, "good", http.StatusOK, 1)
			time.Sleep(5*time.Minute - time.Second)
			r.expect(prometheus, "good", http.StatusOK, 1)
			time.Sleep(time.Second)
			r.expect(prometheus, "good", http.StatusOK, 2)

			r.setAPI(verdict, nil, 0)
			time.Sleep(5 * time.Minute)
			r.expect(prometheus, "good", status, 3)

			r.setAPI(0, errors.New("connection refused"), 0)
			r.expect(prometheus, "good", http.StatusServiceUnavailable, 4) // an outage does not bring it back

			r.setAPI(Allowed, nil, 0)
			time.Sleep(time.Second)
			r.expect(prometheus, "good", http.StatusOK, 5)
		})
	}
}

func TestAcceptedTokenOutlastsAnAPIOutage(t *testing.T) {
	for name, delay := range map[string]time.Duration{"refuses": 0, "hangs": time.Hour} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(r *rig) {
				r.expect(prometheus, "good", http.StatusOK, 1)
				r.setAPI(0, errors.New("connection refused"), delay)
				time.Sleep(reviewInterval)
				for i := range 20 {
					begin := time.Now()
					r.expect(prometheus, "good", http.StatusOK, 2+i)
					r.expect(prometheus, "good", http.StatusOK, 2+i)
					if took := time.Since(begin); took > renewalWait {
						t.Errorf("two scrapes took %s", took)
					}
					time.Sleep(retryInterval)
				}
				r.expect(stranger, "unknown", http.StatusServiceUnavailable, 22)
				if log := r.log.String(); strings.Count(log, "\n") != 1 || strings.Contains(log, "good") {
					t.Errorf("want one warning without the token:\n%s", log)
				}

				r.setAPI(Forbidden, nil, 0)
				r.expect(prometheus, "good", http.StatusForbidden, 23)
			})
		})
	}
}

func TestSlowReviewRevokesATokenAfterItsRequestHasEnded(t *testing.T) {
	inBubble(t, func(r *rig) {
		r.expect(prometheus, "good", http.StatusOK, 1)
		r.setAPI(Forbidden, nil, 3*time.Second)
		time.Sleep(reviewInterval)
		r.expect(prometheus, "good", http.StatusOK, 2)
		time.Sleep(3 * time.Second)
		r.expect(prometheus, "good", http.StatusForbidden, 3)
	})
}

func TestUnknownTokensAreLimitedForEachClientAddress(t *testing.T) {
	inBubble(t, func(r *rig) {
		r.expect(stranger, "a", http.StatusUnauthorized, 1)
		time.Sleep(time.Second - time.Millisecond)
		r.expect("192.0.2.66:40001", "b", http.StatusTooManyRequests, 1)
		r.expect("[::ffff:192.0.2.66]:40002", "c", http.StatusTooManyRequests, 1)
		r.expect(prometheus, "good", http.StatusOK, 2)
		time.Sleep(time.Millisecond)
		r.expect(stranger, "d", http.StatusUnauthorized, 3)

		// Behind SNAT, Prometheus has the stranger's address.
		time.Sleep(reviewInterval)
		r.expect(stranger, "e", http.StatusUnauthorized, 4)
		r.expect(stranger, "good", http.StatusOK, 5)
	})
}

func TestManyClientsTakeBoundedMemoryAndLockNobodyOut(t *testing.T) {
	inBubble(t, func(r *rig) {
		r.expect(prometheus, "good", http.StatusOK, 1)
		for i := range 2 * maxClients {
			r.expect(fmt.Sprintf("[2001:db8::%x]:1", i), fmt.Sprint("bad", i), http.StatusUnauthorized, 2+i)
		}
		if clients, tokens := r.guard.clients.Len(), r.guard.accepted.Len(); clients != maxClients || tokens != 1 {
			t.Errorf("%d clients and %d tokens are stored", clients, tokens)
		}
		r.expect(prometheus, "good", http.StatusOK, 1+2*maxClients)
		r.expect(stranger, "new", http.StatusUnauthorized, 2+2*maxClients)
	})
}
