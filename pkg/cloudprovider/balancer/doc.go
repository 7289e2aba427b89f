// Package balancer allocates IPs to Service objects, and predicts how a configuration change would
// affect them. It translates API objects for package ipam and does no I/O, so the controller and
// the plugin get the same results.
//
// Read balancer.go first. request.go translates a Service, patch.go builds status patches,
// impact.go has the mass-change guard, and snapshot.go serves callers that list a cluster once.
package balancer
