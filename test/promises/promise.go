// Package promises lists what the manual promises, and the known faults by
// which the product still breaks a promise. Tests take their bounds from here.
//
// It needs no other module, so that the tests of every module can use it.
// test/docs checks that each promise is on the page that it cites, and that its tests exist.
package promises

import (
	"fmt"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// A Claim is a statement in the manual, with the tests that verify it.
type Claim struct {
	Says       string   // the promise in one sentence
	Page       string   // the page that makes it, from the root of the repository
	Words      string   // a few words of that page, which include the figure if there is one
	Conditions string   // when it applies
	Tests      []string // each as "directory TestName"
}

// A Promise is a claim with a figure: a time or a count that the product does not exceed.
type Promise[T time.Duration | int | float64] struct {
	Claim
	Figure T

	// Multiple is the factor by which a test may exceed Figure on a shared machine.
	Multiple float64

	// Without is the result without the feature. The bound for a shared machine must be lower, so
	// that the test fails if the feature breaks. Evidence gives the source of Without. Neither is
	// needed if Multiple is 1.
	Without  T
	Evidence string
}

// A row is a Promise of any type.
type row interface{ claim() Claim }

func (c Claim) claim() Claim { return c }

// Claims returns all claims, with or without a figure.
func Claims() (all []Claim) {
	for _, p := range figures {
		all = append(all, p.claim())
	}
	return append(all, exact...)
}

// Bound returns the largest value that a real-time test accepts: Figure on an idle machine, and
// Figure times Multiple otherwise. A test in simulated time always uses Figure.
func (p Promise[T]) Bound() T { return suite.Bound(p.Shared(), p.Figure) }

// Shared returns the bound on a shared machine.
func (p Promise[T]) Shared() T { return T(float64(p.Figure) * p.Multiple) }

// Check returns an error if a measurement exceeds Bound.
func (p Promise[T]) Check(got T) error {
	if got <= p.Bound() {
		return nil
	}
	return fmt.Errorf("got %v, want %v at most. %s promises: %s", got, p.Bound(), p.Page, p.Says)
}
