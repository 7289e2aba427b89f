// Package bgp advertises Service IPs to routers. A Speaker takes the desired plan.Peerings, sends
// their routes, and reports the state of each Session. It implements BGP-4 sessions (RFC 4271) with
// the codec of github.com/osrg/gobgp, and ties them to BFD (RFC 5882). It accepts no connections
// and learns no routes: received UPDATEs are counted and dropped unparsed, so a full Internet table
// costs nothing.
//
// Read speaker.go first, then peer.go (reconnects), session.go (one connection) and restart.go
// (graceful restart). Packages frrhost and frrcluster do the same job through FRR.
//
// Every session has its own goroutine, socket and Adj-RIB-Out, so a session that hangs blocks
// neither other sessions nor the caller. To "leave" a router is to shut the session down gracefully
// (RFC 8326): the routes get the community GRACEFUL_SHUTDOWN, and are withdrawn after a pause.
// "Implied" timers are the defaults that this backend uses where the configuration sets none.
//
// If a session is down when its node is drained, the router may still retain the routes. The peer
// then tries to reconnect and withdraw them, until the hold time and the restart time have passed.
// The FRR backends do not.
//
// Routes are not suppressed during startup or settling (hold-down). Otherwise a restarted announcer
// would withdraw the routes that its routers had retained.
//
// gobgp's server is unsuitable here. Per-router routes need export policies and soft resets. It
// stores even rejected routes, which can cost gigabytes. After a graceful restart it waits for
// every End-of-RIB. It has a single router ID, does not report why a connection fails, and adds 19
// modules. The price of our own implementation is that it has no passive mode, and that protocol
// bugs are ours to fix.
//
// RFC 8538 is left out on purpose: routers would retain a dead node's routes beyond the hold time.
// So is the retry without capabilities that RFC 5492 suggests: such a session would silently lack
// IPv6, four-byte AS numbers and graceful restart.
package bgp
