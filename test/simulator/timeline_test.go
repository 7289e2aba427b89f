package simulator

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"
)

// timeline is what has happened in a run: faults, writes to the API server, moves
// that a client saw, and the announcers' logs.
type timeline struct {
	began time.Time

	mu      sync.Mutex
	entries []entry
}

type entry struct {
	at        time.Duration
	who, text string
}

// faultMark stands before the beginning and the end of a fault.
const faultMark = "FAULT"

// notes returns a function that adds entries in somebody's name.
func (l *timeline) notes(who string) func(format string, args ...any) {
	return func(format string, args ...any) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.entries = append(l.entries, entry{time.Since(l.began), who, fmt.Sprintf(format, args...)})
	}
}

// text returns all faults, and the last few other entries.
func (l *timeline) text(few int) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var out strings.Builder
	for i, e := range l.entries {
		if e.who == faultMark || len(l.entries)-i <= few {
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
