package config

import (
	"net/netip"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
)

// EstablishedAfter is how long an address must have been announced, with no other host claiming it,
// for its Service to keep it when a node adds a route via it. The owner detects a conflicting host
// within 10 s.
const EstablishedAfter = time.Minute

// Evidence is the information in the Announced condition that shows whether an address used as a
// next hop belongs to its Service or to a router.
type Evidence struct {
	Served    []netip.Addr // announced by layer 2 or BGP
	Contested []netip.Addr // claimed by a host outside the cluster
	Kept      []netip.Addr // used as a next hop by a node that considers them established

	// Since is the time from which the Served addresses have been announced, or zero if unknown.
	// See ServedSince.
	Since time.Time
}

// EvidenceIn parses the message of an Announced condition into the addresses that are announced,
// claimed by another host, or kept despite being next hops. since is copied to the result.
func EvidenceIn(message string, since time.Time) Evidence {
	e := condition.EvidenceIn(message)
	return Evidence{Served: e.Served, Contested: e.Contested, Kept: e.Kept, Since: since}
}

// ServedSince returns the time from which a Service's current addresses have been announced. The
// arguments are the transition times of its Allocated and Announced conditions, both True. The
// result is the later time, or zero if announced is zero. Both are needed because Announced stays
// True when the Service gets new addresses.
func ServedSince(allocated, announced time.Time) time.Time {
	if announced.IsZero() || announced.After(allocated) {
		return announced
	}
	return allocated
}
