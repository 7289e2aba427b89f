package gossip

import (
	"log"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	warningInterval = time.Minute // between two warnings of the same kind
	maxWarningKinds = 64          // kinds that are told apart
)

// rejections are parts of the lines that memberlist logs when it refuses something that authTransport
// has let pass: a connection of another cluster or with another key, or unreadable data. memberlist
// has no other way to report those.
var rejections = []string{
	"no installed keys could decrypt",
	"encryption is configured but remote state is not encrypted",
	"remote state is encrypted and encryption is not configured",
	"unsupported encryption version",
	"too small to decrypt",
	"unacceptable label",
	"cannot decode label",
	"label header",
	"Failed to decode",
	"Failed to decompress",
	"msg type (",
	"invalid msgType",
	"missing message type",
	"invalid checksum",
	"truncated messages",
	"exceeds limit",
	"larger than limit",
}

// logAdapter passes memberlist's log lines to slog. Its information becomes Debug, because we log the
// same events ourselves. It repeats its warnings with every packet, so the first of each kind is
// logged, and those that follow within a minute are counted.
type logAdapter struct {
	log *slog.Logger

	mu       sync.Mutex
	rejected int
	warnings map[string]repeatedWarning
}

// repeatedWarning is a kind of line that was logged as a warning.
type repeatedWarning struct {
	last     time.Time // when it was
	repeated int       // since then
}

func newLogAdapter(l *slog.Logger) *logAdapter {
	return &logAdapter{log: l, warnings: map[string]repeatedWarning{}}
}

// logger returns the adapter as memberlist wants it.
func (a *logAdapter) logger() *log.Logger { return log.New(a, "", 0) }

// Write takes one line. It never fails.
func (a *logAdapter) Write(line []byte) (int, error) {
	level, text := parseLine(string(line))
	if level < slog.LevelWarn || isExpected(text) {
		a.log.Debug("memberlist message", "text", text)
		return len(line), nil
	}
	if repeated, say := a.countWarning(text, time.Now()); say {
		a.log.Warn("memberlist warning", "text", text, "repeated", repeated)
	} else {
		a.log.Debug("memberlist warning repeated", "text", text)
	}
	return len(line), nil
}

// isExpected tells whether memberlist warns of something that is no fault, or that we log
// in our own words.
func isExpected(text string) bool {
	// We have refused the member. Or this process has heard of its predecessor's end, as
	// after every restart; one that was declared dead itself logs that it has rejoined.
	return strings.HasPrefix(text, "ignoring alive message") || strings.HasPrefix(text, "Refuting a dead message")
}

// countWarning counts a warning. It reports whether to log it as a warning, and
// how often its kind was not since the last time.
func (a *logAdapter) countWarning(text string, now time.Time) (repeated int, say bool) {
	if isRejection(text) {
		a.mu.Lock()
		a.rejected++
		a.mu.Unlock()
	}
	return a.rateLimit(kindOf(text), now)
}

// rateLimit reports whether to log a kind of warning, and how often it was not
// since the last time. Beyond a number of kinds they share one.
func (a *logAdapter) rateLimit(kind string, now time.Time) (repeated int, say bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	c, known := a.warnings[kind]
	if !known && len(a.warnings) >= maxWarningKinds {
		kind = ""
		c, known = a.warnings[kind]
	}
	if known && now.Sub(c.last) < warningInterval {
		c.repeated++
		a.warnings[kind] = c
		return 0, false
	}
	a.warnings[kind] = repeatedWarning{last: now}
	return c.repeated, true
}

// isRejection reports whether memberlist says that it has refused something. An empty label does not
// count: a connection that was closed before its first byte has none either.
func isRejection(text string) bool {
	if strings.Contains(text, `stream with unacceptable label ""`) {
		return false
	}
	return slices.ContainsFunc(rejections, func(r string) bool { return strings.Contains(text, r) })
}

// refused logs a packet that was not let in: of each source and cause the
// first, and what follows within a minute is counted.
func (a *logAdapter) refused(from netip.Addr, member, cause string) {
	repeated, say := a.rateLimit("refused "+cause+" "+from.String(), time.Now())
	if say {
		a.log.Warn("refused a gossip packet", "from", from, "member", member, "because", cause, "repeated", repeated)
	}
}

// rejections returns how many packets and streams were refused.
func (a *logAdapter) rejections() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.rejected
}

// parseLine splits a line such as "[WARN] memberlist: Refuting ...".
func parseLine(line string) (slog.Level, string) {
	level := slog.LevelInfo
	line = strings.TrimSpace(line)
	if tag, rest, ok := strings.Cut(line, "] "); ok && strings.HasPrefix(tag, "[") {
		line = rest
		switch tag {
		case "[DEBUG":
			level = slog.LevelDebug
		case "[WARN":
			level = slog.LevelWarn
		case "[ERR", "[ERROR":
			level = slog.LevelError
		}
	}
	return level, strings.TrimPrefix(line, "memberlist: ")
}

// kindOf returns a line up to the first part that may differ within its kind:
// a name, a number or what the error was.
func kindOf(text string) string {
	if i := strings.IndexAny(text, `:"'0123456789`); i >= 0 {
		return text[:i]
	}
	return text
}
