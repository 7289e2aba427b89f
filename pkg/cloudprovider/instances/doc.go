// Package instances tells the framework about the machines behind Nodes: it
// implements InstancesV2 in memory, keeps labels of Nodes in step after the
// framework has set them once, and follows the BareMetalHosts of a management
// cluster.
//
// Package decide makes the decisions. This one gathers their facts and acts on
// them. It returns an error for what it does not know.
package instances
