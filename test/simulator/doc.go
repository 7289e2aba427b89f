// Package simulator runs complete announcers, as daemon.Run builds them, in simulated time. Only
// their environment is modelled: the network, the kernel, the API server, the kubelet, a BGP router,
// and a controller that uses the real package placement.
//
// Simulated clients record what they observe, and package checker compares that record with the
// manual's promises. See docs/development/testing.md for how to run and repeat seeds.
//
// A seed determines the cluster, the faults and all randomness in the models. It does not control
// the Go scheduler or the random choices of the product and of memberlist, so a failure may take
// several runs to reproduce:
//
//	CCM_SEED=17 go test ./test/simulator -run RandomFaults -count 200 -failfast
//
// Add -v to print the whole timeline of each run.
//
// With BGP, the real embedded speaker peers with one router that behaves like FRR (router_test.go). Its
// TCP connections cross the simulated network, but lose no packets at random (tcp_test.go). BFD, the
// FRR backends and fabrics with several hops are not simulated.
//
// Neither are the nftables rules and socket filters, and only Services have IPv6. A stalled process
// blocks at its next read or write, but its timers keep firing, because only a patched runtime
// could stop them. A frame or API request that it begins during the stall fails, since a real
// process would not have sent it. Code that holds a mutex during I/O hangs a run, because synctest
// does not count a wait for a mutex as blocked.
package simulator
