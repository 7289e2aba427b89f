// Package simulator runs whole announcers, as daemon.Run builds them, in simulated
// time. Only their surroundings are models: the network, the kernel, the API
// server, the kubelet, and the controller around the real package homes.
//
// A seed fixes the cluster and the faults. It does not fix the Go scheduler or
// memberlist's own random choices, so a failure may need several runs to return:
//
//	CCM_SEED=17 go test ./test/simulator -run RandomFaults -count 20
//
// With -v that also prints the whole timeline of each run.
//
// The simulator has no IPv6, no BGP and no socket filters, and it loses no packet
// by chance. A stalled process stops at its next read or write, and its timers go
// on. So code that holds a mutex during I/O hangs a run: synctest does not count a
// wait for a mutex as blocked.
package simulator
