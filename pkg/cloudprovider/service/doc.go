// Package service allocates IPs to Services of type LoadBalancer. For each Service it computes the
// desired status, and writes it with one patch if it differs. It changes nothing else in a Service,
// and writes nothing in a steady state.
//
// A single goroutine makes all decisions, so they are ordered and the oldest waiting Service is
// served first. Only the writes run concurrently. Package balancer makes the decisions, both for
// this controller and for the upstream service controller.
//
// The inputs are Services, Nodes, Namespaces and the configuration. The outputs are status patches
// and events. Read reconcile.go first, then write.go and resync.go.
//
// The controller runs as service-lb-controller, replacing the upstream controller, which ignores
// loadBalancerClass, cannot wake waiting Services and never repairs a status. The upstream
// controller also needs a finalizer and four writes per Service. Our LoadBalancer (upstream.go)
// still works with it.
//
// Before a new leader allocates anything, it restores all allocations from one consistent list, and
// then waits until the user's configuration has been checked. An allocation counts from the
// decision on, before the informer shows it. Only a watch event frees the IP of a deleted Service,
// because a 404 may come from a proxy.
package service
