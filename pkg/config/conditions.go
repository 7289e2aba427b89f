package config

import (
	"net/netip"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
)

// ConditionAllocated is the type of the condition that reports whether a Service has been allocated
// its addresses and, if not, why. Changing it is an API change.
//
// The condition confirms the allocation: announcers announce only the addresses in its message.
// Trusting the ingress alone would announce whatever another writer put there. Checking the pools
// instead would make Services unreachable as soon as their pool is removed.
const ConditionAllocated = "ccm-baremetal.io/Allocated"

// ConditionAnnounced is the type of the condition that reports whether and how a Service's
// addresses are announced. The announcers write it. If no announcer is running, the controller
// writes it, with status Unknown and the reason NoAnnouncer. Changing either is an API change.
const (
	ConditionAnnounced = "ccm-baremetal.io/Announced"
	NoAnnouncer        = "NoAnnouncer"
)

// MaxAddressCount is the maximum number of addresses per family that a Service can request. The
// Allocated and Announced conditions list every address, and their messages are limited in size.
const MaxAddressCount = 16

// A Confirmation is the entry for one allocated address in the Allocated condition.
type Confirmation struct {
	Address netip.Addr
	Pool    string // the pool that it was allocated from; empty if unknown
	Note    string // optional extra text

	// Joined is positive if a Service in another namespace already had the address when this
	// Service got it. Of two Services that share an address, the higher number joined later.
	Joined int
}

// String formats c as it appears in the message of the Allocated condition.
func (c Confirmation) String() string { return condition.Confirmation(c).String() }

// Confirmed parses the message of an Allocated condition and returns the allocated addresses, in
// message order. It leaves Note empty.
func Confirmed(message string) []Confirmation {
	var out []Confirmation
	for _, c := range condition.Confirmed(message) {
		out = append(out, Confirmation(c))
	}
	return out
}
