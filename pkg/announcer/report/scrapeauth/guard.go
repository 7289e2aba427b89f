// Package scrapeauth restricts the announcer's metrics to clients that may read them.
//
// [Listen] lets one port accept both TLS and plain HTTP. A [Guard] passes a request from outside
// loopback only if it has arrived by TLS, with a bearer token that may get /metrics. [NewReviewer]
// leaves that decision to the API server.
//
// The controller uses the filter of k8s.io/apiserver instead. That filter would double the size of
// the announcer, and it refuses every scrape while the API server is down.
package scrapeauth

import (
	"context"
	"crypto/sha256"
	"log/slog"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"
	"k8s.io/utils/lru"
)

const (
	// reviewInterval is how long an accepted token needs no review, and retryInterval is the time
	// between reviews while the API server does not respond.
	reviewInterval = 5 * time.Minute
	retryInterval  = 10 * time.Second

	reviewTimeout = 8 * time.Second // below the default scrape timeout of Prometheus

	// renewalWait is how long a request with an accepted token waits for that token's next review.
	// An API server that hangs must not make the scrape time out.
	renewalWait = 500 * time.Millisecond

	// unknownTokenInterval is the least time between two reviews of unknown tokens from one client
	// address. There is no limit for all clients together, which a stranger could use up.
	unknownTokenInterval = time.Second

	// A full cache forgets its least recently used entry. Strangers can fill only the cache of
	// clients, and a forgotten client is not locked out.
	maxTokens  = 256
	maxClients = 4096
)

// A Guard decides which requests may read the metrics. It is safe for concurrent use.
type Guard struct {
	review   Reviewer
	log      *slog.Logger
	warnings rate.Sometimes

	mu       sync.Mutex
	accepted *lru.Cache // the time of the next review, by tokenHash
	clients  *lru.Cache // the earliest time for the review of an unknown token, by netip.Addr
}

// tokenHash identifies a token, so that no token stays in memory.
type tokenHash [sha256.Size]byte

// NewGuard returns a Guard that has accepted no token yet.
func NewGuard(review Reviewer, log *slog.Logger) *Guard {
	return &Guard{
		review: review, log: log, warnings: rate.Sometimes{Interval: reviewInterval},
		accepted: lru.New(maxTokens), clients: lru.New(maxClients),
	}
}

// A refusal is the response to a request that may not read the metrics.
type refusal struct {
	status int
	text   string
}

var (
	notEncrypted = &refusal{http.StatusForbidden, "outside loopback, /metrics needs https and a bearer token that may get /metrics"}
	noToken      = &refusal{http.StatusUnauthorized, "/metrics needs a bearer token that may get /metrics"}
	tooMany      = &refusal{http.StatusTooManyRequests, "only one unknown token a second is reviewed for each client address"}
	notReviewed  = &refusal{http.StatusServiceUnavailable, "the API server has not reviewed the token; the announcer's log has the cause"}

	refusals = map[Verdict]*refusal{
		Unauthenticated: {http.StatusUnauthorized, "the API server does not accept the token"},
		Forbidden:       {http.StatusForbidden, "the token may not get the non-resource URL /metrics"},
	}
)

// Protect returns a handler that passes the permitted requests to next. Its server must use
// [Listen] and [ConnContext].
func (g *Guard) Protect(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		refused := g.check(r)
		if refused == nil {
			next.ServeHTTP(w, r)
			return
		}
		if refused.status == http.StatusUnauthorized {
			w.Header().Set("WWW-Authenticate", "Bearer") // RFC 9110, section 15.5.2
		}
		http.Error(w, refused.text, refused.status)
	})
}

// check returns nil if r may read the metrics.
func (g *Guard) check(r *http.Request) *refusal {
	remote, _ := netip.ParseAddrPort(r.RemoteAddr) // all other kinds of address count as one remote client
	client := remote.Addr().Unmap()
	if client.IsLoopback() {
		return nil
	}
	if !encrypted(r.Context()) {
		return notEncrypted
	}
	credentials := strings.Fields(r.Header.Get("Authorization"))
	if len(credentials) != 2 || !strings.EqualFold(credentials[0], "Bearer") {
		return noToken
	}
	token := credentials[1]
	hash := tokenHash(sha256.Sum256([]byte(token)))

	accepted, due := g.lookUp(hash)
	switch {
	case due:
		return g.renew(r.Context(), token, hash)
	case accepted:
		return nil
	case !g.takeTurn(client):
		return tooMany
	}
	// This review ends with its request, so the limit on connections also bounds the reviews.
	verdict, err := g.reviewAndRecord(r.Context(), token, hash)
	if err != nil {
		return notReviewed
	}
	return refusals[verdict]
}

// lookUp reports whether a token is accepted, and whether the caller must review it again. Only one
// caller in each retryInterval must.
func (g *Guard) lookUp(hash tokenHash) (accepted, due bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	next, accepted := g.accepted.Get(hash)
	if !accepted || time.Now().Before(next.(time.Time)) {
		return accepted, false
	}
	g.accepted.Add(hash, time.Now().Add(retryInterval))
	return true, true
}

// takeTurn reports whether an unknown token of client may be reviewed now, and if so counts that
// review.
func (g *Guard) takeTurn(client netip.Addr) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	next, seen := g.clients.Get(client)
	if seen && time.Now().Before(next.(time.Time)) {
		return false
	}
	g.clients.Add(client, time.Now().Add(unknownTokenInterval))
	return true
}

// renew reviews an accepted token again. The token stays accepted unless the API server refuses it,
// because alerts matter most while the API server is down.
func (g *Guard) renew(ctx context.Context, token string, hash tokenHash) *refusal {
	result := make(chan *refusal, 1)
	go func() {
		// The review outlives the request. Otherwise a client could keep a revoked token by hanging up.
		verdict, err := g.reviewAndRecord(context.WithoutCancel(ctx), token, hash)
		if err != nil {
			result <- nil
			return
		}
		result <- refusals[verdict]
	}()
	select {
	case refused := <-result:
		return refused
	case <-time.After(renewalWait):
		return nil
	}
}

// reviewAndRecord sends a token to the API server, and accepts or forgets it. An error changes
// nothing.
func (g *Guard) reviewAndRecord(ctx context.Context, token string, hash tokenHash) (Verdict, error) {
	bounded, cancel := context.WithTimeout(ctx, reviewTimeout)
	defer cancel()
	verdict, err := g.review(bounded, token)
	if err != nil {
		if ctx.Err() == nil { // the client has not hung up
			g.warnings.Do(func() { g.log.Warn("cannot review tokens for /metrics, so only accepted tokens work", "err", err) })
		}
		return verdict, err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if verdict == Allowed {
		g.accepted.Add(hash, time.Now().Add(reviewInterval))
	} else {
		g.accepted.Remove(hash)
	}
	return verdict, nil
}
