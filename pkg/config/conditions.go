package config

// ConditionAllocated is the type of the condition that reports whether a Service has been allocated
// its addresses and, if not, why. Changing it is an API change.
//
// The condition confirms the allocation: announcers announce only the addresses in its message.
// Trusting the ingress alone would announce whatever another writer put there. Checking the pools
// instead would make Services unreachable as soon as their pool is removed.
const ConditionAllocated = "ccm-baremetal.io/Allocated"

// ConditionAnnounced is the type of the condition that reports whether and how a Service's
// addresses are announced. The announcers write it. If no announcer is running, the controller
// writes it, with status Unknown and the reason NoAnnouncer. So does one of two announcers, for a
// Service that only the missing one could serve. Changing either is an API change.
const (
	ConditionAnnounced = "ccm-baremetal.io/Announced"
	NoAnnouncer        = "NoAnnouncer"
)

// MaxAddressCount is the maximum number of addresses per family that a Service can request. The
// Allocated and Announced conditions list every address, and their messages are limited in size.
const MaxAddressCount = 16
