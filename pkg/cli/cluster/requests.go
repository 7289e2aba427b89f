package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/ccm-baremetal/ccm-baremetal/internal/input"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/query"
)

const (
	// hedgeDelay is how long the plugin waits for one announcer before it queries more.
	hedgeDelay = 250 * time.Millisecond

	// Many requests wait in parallel, so that all dead nodes together cost one timeout.
	// Few responses are read in parallel, because a page can have many megabytes.
	MaxConcurrentRequests = 64
	maxConcurrentReads    = 4

	// In a cluster with more announcers than largeCluster, only maxConcurrentPlans are asked for
	// their whole plan at a time.
	largeCluster       = 16
	maxConcurrentPlans = 2
)

// open requests a page of one announcer. The caller closes it.
func (a *Announcers) open(ctx context.Context, t Target, path string) (io.ReadCloser, error) {
	return OpenWithIdleTimeout(ctx, a.idleTimeout, func(ctx context.Context) (io.ReadCloser, error) {
		url, err := a.transport.reach(ctx, t)
		if err != nil {
			return nil, err
		}
		return query.Get(ctx, &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}, url, path) // bypass any HTTP proxy
	})
}

// Get returns a page of one announcer. It fails if no data arrives for a.idleTimeout.
func (a *Announcers) Get(ctx context.Context, t Target, path string) ([]byte, error) {
	return ReadAll(a.open(ctx, t, path))
}

// ReadAll reads page up to a size limit, and closes it. If err, the error from opening the page, is
// not nil, it returns that error instead.
func ReadAll(page io.ReadCloser, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	defer page.Close()
	return input.Limited(page, "the page", query.MaxPageBytes)
}

// Reply is a page of one announcer, or why there is none.
type Reply struct {
	Page  []byte
	Err   error
	Began time.Time // when the response began to arrive; it may be read later
}

// Each gets a page from several announcers in parallel. It calls handle for one reply at a time.
func (a *Announcers) Each(ctx context.Context, targets []Target, path string, handle func(Target, Reply)) {
	var mu sync.Mutex
	reading := make(chan struct{}, maxConcurrentReads)
	var g errgroup.Group
	g.SetLimit(MaxConcurrentRequests)
	for _, t := range targets {
		g.Go(func() error {
			body, err := a.open(ctx, t, path)
			r := Reply{Began: time.Now()}
			reading <- struct{}{}
			defer func() { <-reading }()
			r.Page, r.Err = ReadAll(body, err)
			mu.Lock()
			defer mu.Unlock()
			handle(t, r)
			return nil
		})
	}
	_ = g.Wait() // errors were passed to handle
}

// PageResult is an announcer's plan, or why there is none.
type PageResult struct {
	Node string
	Page []byte
	Plan debugapi.Plan
	Err  error
}

func newPageResult(t Target, page []byte, err error) PageResult {
	h := PageResult{Node: t.Node, Page: page, Err: err}
	if err != nil {
		return h
	}
	h.Plan, h.Err = query.Read(bytes.NewReader(page))
	if reported := h.Plan.World.Node; h.Node == "" && len(validation.IsDNS1123Subdomain(reported)) == 0 {
		h.Node = reported // with a single URL, only the page identifies the node
	}
	return h
}

// Plans passes the whole plan of each target to handle, one at a time, because all pages of a
// cluster may not fit into memory.
func (a *Announcers) Plans(ctx context.Context, targets []Target, handle func(PageResult)) {
	a.Each(ctx, targets, debugapi.PlanPath, func(t Target, r Reply) { handle(newPageResult(t, r.Page, r.Err)) })
}

// Plan fetches the plan of the announcer on node. If node is empty, it uses any announcer,
// preferably one that sees a majority.
func (a *Announcers) Plan(ctx context.Context, node string) (debugapi.Plan, error) {
	h := a.fetchFrom(ctx, node)
	return h.Plan, h.Err
}

// fetchFrom fetches the plan page of the announcer on node, or of any announcer if node is empty.
func (a *Announcers) fetchFrom(ctx context.Context, node string) PageResult {
	if node == "" {
		return a.fetchBest(ctx)
	}
	t, ok := a.On(node)
	if !ok {
		return PageResult{Err: fmt.Errorf("no announcer runs on a node %q", node)}
	}
	return a.fetch(ctx, t)
}

func (a *Announcers) fetch(ctx context.Context, t Target) PageResult {
	page, err := a.Get(ctx, t, debugapi.PlanPath)
	h := newPageResult(t, page, err)
	if h.Err != nil {
		h.Err = t.WrapError(h.Err)
	}
	return h
}

// fetchInTurn fetches the plan of t while other announcers are queried too. In a large cluster, it
// first requests the short summary to see that t responds, and then waits for a slot in the
// semaphore turns. That avoids downloading megabytes from every announcer over a slow connection.
func (a *Announcers) fetchInTurn(ctx context.Context, t Target, turns chan struct{}) PageResult {
	if len(a.Targets) <= largeCluster {
		return a.fetch(ctx, t)
	}
	short, err := a.open(ctx, t, debugapi.PlanPath+"?"+debugapi.NodeScope)
	if err != nil {
		return PageResult{Node: t.Node, Err: t.WrapError(err)}
	}
	_ = short.Close() // nothing was read
	turns <- struct{}{}
	defer func() { <-turns }()
	return a.fetch(ctx, t)
}

// fetchBest queries the announcers, and returns the first plan from one that sees a majority, or else
// the plan with the most members. An announcer that is cut off considers all others dead, so its
// plan is the last resort.
func (a *Announcers) fetchBest(ctx context.Context) PageResult {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	targets := a.Targets[:min(len(a.Targets), MaxConcurrentRequests)]
	results, skipPause := make(chan PageResult, len(targets)), make(chan struct{}, 1)
	turns := make(chan struct{}, maxConcurrentPlans)
	go inWaves(ctx, targets, skipPause, func(t Target) { results <- a.fetchInTurn(ctx, t, turns) })
	var best PageResult
	var failed []PageResult
	for range targets {
		switch h := <-results; {
		case h.Err != nil:
			failed = append(failed, h)
		case h.Plan.Sure():
			return h
		case best.Page == nil || len(h.Plan.World.Members) > len(best.Plan.World.Members):
			best = h
		}
		select {
		case skipPause <- struct{}{}:
		default:
		}
	}
	if best.Page == nil {
		best.Err = a.joinFailures(failed)
	}
	if len(targets) == 0 {
		best.Err = errors.New("there is no Node")
	}
	return best
}

// inWaves calls do in a goroutine for each target, in waves of 1, 4, 16 and so on that are
// hedgeDelay apart. A signal on skipPause, or cancelling ctx, cuts the pause short.
func inWaves(ctx context.Context, targets []Target, skipPause <-chan struct{}, do func(Target)) {
	for size := 1; len(targets) > 0; size *= 4 {
		size = min(size, len(targets))
		for _, t := range targets[:size] {
			go do(t)
		}
		targets = targets[size:]
		select {
		case <-ctx.Done():
		case <-skipPause:
		case <-time.After(hedgeDelay):
		}
	}
}
