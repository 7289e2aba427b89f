package output

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"
)

// Count returns n followed by the matching form of a noun: "1 address", "2 addresses".
func Count(n int, singular, plural string) string {
	if n == 1 {
		return "1 " + singular
	}
	return fmt.Sprintf("%d %s", n, plural)
}

// Addresses returns "1 address", "2 addresses" and so on.
func Addresses(n int) string { return Count(n, "address", "addresses") }

// PoolSize formats a number of addresses in a pool. Such numbers are capped at math.MaxInt64.
func PoolSize(size uint64) string {
	if size == math.MaxInt64 {
		return ">= 2^63"
	}
	return fmt.Sprint(size)
}

// ListOr joins items with commas, or returns fallback if there are none.
func ListOr(items []string, fallback string) string {
	return cmp.Or(strings.Join(items, ", "), fallback)
}

// List joins items for use in a sentence: "n1, n2 and n3".
func List(items []string) string { return join(items, " and ") }

func join(items []string, conjunction string) string {
	last := len(items) - 1
	if last < 1 {
		return strings.Join(items, "")
	}
	return strings.Join(items[:last], ", ") + conjunction + items[last]
}

// ShortList is like List, but abbreviates more than five items: "n1, n2, n3, n4 and 2 more".
func ShortList(items []string) string {
	const maxNamed = 5
	if len(items) <= maxNamed {
		return List(items)
	}
	return FirstN(items, maxNamed-1)
}

// FirstN joins the first n items with commas, and counts the rest, if any: "n1, n2 and 7 more".
func FirstN(items []string, n int) string {
	if len(items) <= n {
		return strings.Join(items, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(items[:n], ", "), len(items)-n)
}

// Clock formats t as a time of day in now's time zone. It adds the date if t is on another day.
func Clock(t, now time.Time) string {
	if t = t.In(now.Location()); t.Format(time.DateOnly) != now.Format(time.DateOnly) {
		return t.Format(time.DateTime)
	}
	return t.Format(time.TimeOnly)
}

// Age formats the time since then as kubectl does, or returns "-" for the zero time.
func Age(then, now time.Time) string {
	if then.IsZero() {
		return "-"
	}
	return duration.HumanDuration(max(0, now.Sub(then)))
}

// Timestamp formats t as RFC 3339 in UTC, or returns "-" for the zero time.
func Timestamp(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.UTC().Format(time.RFC3339)
}

var longCommit = regexp.MustCompile(`\b(commit [0-9a-f]{12})[0-9a-f]{28}\b`)

// ShortCommits abbreviates the hash of each "commit HASH" in text to 12 digits, as in a version.
func ShortCommits(text string) string { return longCommit.ReplaceAllString(text, "$1") }
