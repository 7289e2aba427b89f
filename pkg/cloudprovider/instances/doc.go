// Package instances describes the machines behind Nodes to the cloud provider framework. It
// implements InstancesV2 from in-memory state, keeps Node labels up to date after the framework has
// set them once, and watches the BareMetalHosts of a Metal3 management cluster.
//
// Package decide makes the decisions. This package gathers their inputs and acts on the results.
// When information is missing, it returns an error instead of guessing.
//
// The framework's own controllers manage the Nodes, through InstancesV2. This package adds the
// label updates, and reacts to changes in the configuration and the hosts. It reports no addresses
// for a Node whose addresses are correct; otherwise the framework would patch some Nodes every five
// minutes.
//
// Read instances.go first. metadata.go initializes a Node, addresspatch.go writes its addresses,
// existence.go decides whether to delete it, and metal3.go watches the management cluster.
package instances
