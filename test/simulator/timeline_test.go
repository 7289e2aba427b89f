package simulator

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"sync"
	"time"
)

// A timeline records the events of a run: faults, writes to the API server, moves that a client
// saw, and the announcers' logs.
type timeline struct {
	began time.Time

	mu      sync.Mutex
	entries []entry
}

type entry struct {
	at        time.Duration
	who, text string
}

// faultMark labels the entries for the start and end of a fault.
const faultMark = "FAULT"

// warningMark is the prefix of logged warnings and errors.
const warningMark = "WARN "

// shownEntries is how much of the timeline a failure prints, besides the faults.
const shownEntries = 120

// notes returns a printf-style function that adds entries labelled with who.
func (tl *timeline) notes(who string) func(format string, args ...any) {
	return func(format string, args ...any) {
		tl.mu.Lock()
		defer tl.mu.Unlock()
		tl.entries = append(tl.entries, entry{time.Since(tl.began), who, fmt.Sprintf(format, args...)})
	}
}

// insert adds an entry at an earlier time.
func (tl *timeline) insert(e entry) {
	tl.mu.Lock()
	defer tl.mu.Unlock()
	tl.entries = append(tl.entries, e)
	slices.SortStableFunc(tl.entries, func(a, b entry) int { return cmp.Compare(a.at, b.at) })
}

// whole returns all entries.
func (tl *timeline) whole() string { return tl.upTo(math.MaxInt64, math.MaxInt) }

// text returns all faults, and the last few other entries.
func (tl *timeline) text(few int) string { return tl.upTo(math.MaxInt64, few) }

// upTo is like text, but ignores entries after end.
func (tl *timeline) upTo(end time.Duration, few int) string {
	tl.mu.Lock()
	defer tl.mu.Unlock()
	entries := slices.DeleteFunc(slices.Clone(tl.entries), func(e entry) bool { return e.at > end })
	var out strings.Builder
	for i, e := range entries {
		if e.who == faultMark || len(entries)-i <= few {
			fmt.Fprintf(&out, "%8.3fs %-6s %s\n", e.at.Seconds(), e.who, e.text)
		}
	}
	return out.String()
}

// logHandler writes the log of a process into the timeline, until ctx ends.
type logHandler struct {
	ctx   context.Context
	note  func(format string, args ...any)
	attrs string
}

func (h logHandler) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelInfo && h.ctx.Err() == nil
}

func (h logHandler) Handle(_ context.Context, r slog.Record) error {
	repeats := false
	r.Attrs(func(a slog.Attr) bool {
		h.attrs += fmt.Sprintf(" %.80s", a)
		repeats = repeats || a.Key == "what" && a.Value.String() != "Nodes" // all watches fail together
		return true
	})
	if r.Level >= slog.LevelWarn {
		r.Message = warningMark + r.Message
	}
	if !repeats {
		h.note("%s%s", r.Message, h.attrs)
	}
	return nil
}

func (h logHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	for _, a := range attrs {
		h.attrs += " " + a.String()
	}
	return h
}

func (h logHandler) WithGroup(string) slog.Handler { return h }
