package main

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

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/debugpage"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/ask"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/input"
)

const (
	// askNextAfter is how long an announcer has to itself before others are asked too.
	askNextAfter = 250 * time.Millisecond

	// Many are waited for at a time, so dead nodes cost one wait and not one each.
	// Few are read at a time, because a page can have many megabytes.
	waitTogether = 64
	readTogether = 4
)

// open requests a page of one announcer. The caller closes it.
func (a *announcers) open(ctx context.Context, t target, path string) (io.ReadCloser, error) {
	return openPatiently(ctx, a.patience, func(ctx context.Context) (io.ReadCloser, error) {
		url, err := a.way.reach(ctx, t)
		if err != nil {
			return nil, err
		}
		return ask.Get(ctx, &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}, url, path) // no proxy knows the way
	})
}

// get returns a page of one announcer. It fails once that has been silent for a.patience.
func (a *announcers) get(ctx context.Context, t target, path string) ([]byte, error) {
	return readAll(a.open(ctx, t, path))
}

// readAll reads and closes a page that may have failed to open.
func readAll(page io.ReadCloser, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	defer page.Close()
	return input.Limited(page, "the page", ask.PageAtMost)
}

// reply is a page of one announcer, or why there is none.
type reply struct {
	page  []byte
	err   error
	began time.Time // when its first bytes came; it may have waited to be read
}

// each gets a page of some announcers at once. It calls see for one at a time.
func (a *announcers) each(ctx context.Context, targets []target, path string, see func(target, reply)) {
	var mu sync.Mutex
	reading := make(chan struct{}, readTogether)
	var g errgroup.Group
	g.SetLimit(waitTogether)
	for _, t := range targets {
		g.Go(func() error {
			body, err := a.open(ctx, t, path)
			r := reply{began: time.Now()}
			reading <- struct{}{}
			defer func() { <-reading }()
			r.page, r.err = readAll(body, err)
			mu.Lock()
			defer mu.Unlock()
			see(t, r)
			return nil
		})
	}
	_ = g.Wait() // see has had the errors
}

// pageResult is an announcer's plan, or why there is none.
type pageResult struct {
	node string
	page []byte
	plan debugpage.Plan
	err  error
}

func newPageResult(t target, page []byte, err error) pageResult {
	h := pageResult{node: t.node, page: page, err: err}
	if err != nil {
		return h
	}
	h.plan, h.err = ask.Read(bytes.NewReader(page))
	if says := h.plan.World.Node; h.node == "" && len(validation.IsDNS1123Subdomain(says)) == 0 {
		h.node = says // it alone knows where it is
	}
	return h
}

// all gives the plan of every announcer to see, one at a time: the pages of a
// whole cluster are too much to be kept.
func (a *announcers) all(ctx context.Context, see func(pageResult)) {
	a.each(ctx, a.targets, debugpage.PlanPath, func(t target, r reply) { see(newPageResult(t, r.page, r.err)) })
}

// plan returns the plan of the announcer on a node, of any if that is empty.
func (a *announcers) plan(ctx context.Context, node string) (debugpage.Plan, error) {
	h := a.one(ctx, node)
	return h.plan, h.err
}

// one asks the announcer on a node, or any if that is empty.
func (a *announcers) one(ctx context.Context, node string) pageResult {
	if node == "" {
		return a.best(ctx)
	}
	t, ok := a.on(node)
	if !ok {
		return pageResult{err: fmt.Errorf("no announcer runs on a node %q", node)}
	}
	return a.fetch(ctx, t)
}

func (a *announcers) fetch(ctx context.Context, t target) pageResult {
	page, err := a.get(ctx, t, debugpage.PlanPath)
	h := newPageResult(t, page, err)
	if h.err != nil {
		h.err = t.blame(h.err)
	}
	return h
}

// best returns the first plan of an announcer that sees a majority. One that is cut
// off takes all others for dead, so it counts only if there is no better one.
func (a *announcers) best(ctx context.Context) pageResult {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	targets := a.targets[:min(len(a.targets), waitTogether)]
	results, hurry := make(chan pageResult, len(targets)), make(chan struct{}, 1)
	go inWaves(ctx, targets, hurry, func(t target) { results <- a.fetch(ctx, t) })
	var best pageResult
	var errs []error
	for range targets {
		switch h := <-results; {
		case h.err != nil:
			errs = append(errs, h.err)
		case h.plan.Sure():
			return h
		case best.page == nil || len(h.plan.World.Members) > len(best.plan.World.Members):
			best = h
		}
		select {
		case hurry <- struct{}{}:
		default:
		}
	}
	if best.page == nil {
		best.err = errors.Join(errs[:min(len(errs), 3)]...) // the others will say the same
	}
	if len(targets) == 0 {
		best.err = errors.New("there is no Node")
	}
	return best
}

// inWaves starts do for each target: one first, and then four times as many after
// each pause. A signal on hurry ends a pause, and so does the end of ctx.
func inWaves(ctx context.Context, targets []target, hurry <-chan struct{}, do func(target)) {
	for size := 1; len(targets) > 0; size *= 4 {
		size = min(size, len(targets))
		for _, t := range targets[:size] {
			go do(t)
		}
		targets = targets[size:]
		select {
		case <-ctx.Done():
		case <-hurry:
		case <-time.After(askNextAfter):
		}
	}
}
