// Package suite decides how much a test does, and how strict its bounds are. The variable CCM_SOAK
// selects a level, and each level includes the one before it:
//
//	CCM_SOAK  Adds                                                    Used by
//	empty                                                             CI
//	once      the slow tests and steps                                make release-check
//	exact     the documented bounds, which need an idle machine       its last parts
//	1         long runs, repetitions, fresh seeds and the benchmarks  make soak
//
// It imports only the standard library, so that the tests of every module can use it.
package suite

import (
	"fmt"
	"os"
	"slices"
	"testing"
)

// includes reports whether CCM_SOAK selects level or a higher level. It panics for an unknown
// value, with which a run could pass without the tests that were requested.
func includes(level string) bool {
	levels := []string{"", "once", "exact", "1"}
	value := os.Getenv("CCM_SOAK")
	if !slices.Contains(levels, value) {
		panic(fmt.Sprintf("CCM_SOAK=%s: want once, exact or 1", value))
	}
	return slices.Index(levels, value) >= slices.Index(levels, level)
}

// All reports whether to run the steps that CI leaves out.
func All() bool { return includes("once") }

// Exact reports whether the test has the machine to itself, and so must meet the documented bounds.
func Exact() bool { return includes("exact") }

// Soak reports whether to run for long, with many repetitions and fresh seeds.
func Soak() bool { return includes("1") }

// Slow skips a test that CI leaves out. The release check runs it.
func Slow(t testing.TB, reason string) {
	t.Helper()
	if !All() {
		t.Skipf("%s: set CCM_SOAK=once, as make release-check does", reason)
	}
}

// SoakOnly skips a benchmark, or a test that is too slow for the release check.
func SoakOnly(t testing.TB, reason string) {
	t.Helper()
	if !Soak() {
		t.Skipf("%s: only make soak runs it, with CCM_SOAK=1", reason)
	}
}

// Length returns a duration, a size or a number of repetitions: long in a soak, and otherwise short.
func Length[T any](short, long T) T {
	if Soak() {
		return long
	}
	return short
}

// Bound returns exact if the test has the machine to itself, and otherwise shared.
func Bound[T any](shared, exact T) T {
	if Exact() {
		return exact
	}
	return shared
}
