// Package bgp advertises addresses to routers. It speaks BGP-4 (RFC 4271) on
// its own, with the messages of github.com/osrg/gobgp: a session for each peer,
// on which it announces what it is told to and nothing else. It opens no port,
// and it takes no route from anybody: what routers offer is counted and dropped
// before it is even parsed, so a router that offers the whole Internet costs
// nothing.
//
// Every session has a goroutine, a socket and a table of its own. One that
// hangs holds up no other, and never the caller.
//
// gobgp's server does not fit. Per-router routes need export policies and soft
// resets. It stores even rejected routes, which can cost gigabytes. After a
// graceful restart it waits for every End-of-RIB. It has one router ID, does not
// say why a connection fails, and adds 19 modules.
//
// There is no RFC 8538: routers would keep a dead node's routes beyond the hold
// time. Nor is there a retry without capabilities, despite RFC 5492: that session
// would silently lack IPv6, four-byte AS numbers and graceful restart.
package bgp
