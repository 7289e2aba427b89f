// Package observe measures, from a client on the LAN, which host responds for an address and
// whether packets arrive.
//
// A Watcher sends ARP requests and Neighbor Solicitations at a fixed rate. It records each reply
// with the kernel's receive timestamp, so that a busy machine does not skew the results. Requests
// use different source addresses, which the replies repeat, so each reply can be matched to its
// request.
//
// An Echo sends numbered datagrams and counts how many return. A Series repeats any other
// operation, such as opening a connection.
package observe
