// Package decide has the rules for Nodes and their machines, as pure functions: whether a machine
// exists, is off or is gone, which addresses and labels its Node gets, and when a Node may be
// deleted.
//
// Any uncertainty keeps the Node. Only a repeated verdict of Gone leads to a deletion.
//
// Read exists.go first, then gone.go.
package decide
