package datapath

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// restorePortsDelay is the least time from setting a pod's egress IP to restorePorts. Earlier, a flow of
// the previous pod may still occupy the port.
const restorePortsDelay = 2 * time.Second

// flushEgressFlows deletes the UDP conntrack entries of pods whose egress IP has changed. A flow
// keeps its initial SNAT address, and a flow with keepalives never expires.
func (k *Kernel) flushEgressFlows(now time.Time) error {
	changed := map[netip.Addr]bool{}
	for _, pods := range []map[netip.Addr]netip.Addr{k.egress, k.want.Egress} {
		for pod := range pods {
			if k.egress[pod] != k.want.Egress[pod] {
				changed[pod] = true
			}
		}
	}
	if len(changed) > 0 {
		if err := deleteUDPFlows(changed); err != nil {
			return fmt.Errorf("end the UDP flows of pods with egress: %w", err)
		}
	}
	k.egress = k.want.Egress
	for pod := range changed {
		delete(k.portsDue, pod)
		if k.egress[pod].IsValid() {
			k.portsDue[pod] = now.Add(restorePortsDelay)
		}
	}
	return k.restorePorts(now)
}

// deleteUDPFlows deletes the conntrack entries of UDP flows that originate from the given pod IPs,
// except flows to a Service.
func deleteUDPFlows(pods map[netip.Addr]bool) error {
	matches := func(f flow) bool {
		source, destination := f.ends(nl.CTA_TUPLE_ORIG)
		replySource, _ := f.ends(nl.CTA_TUPLE_REPLY)
		translated := replySource != destination
		return pods[source] && f.protocol() == unix.IPPROTO_UDP && !translated
	}
	return changeFlows(context.Background(), matches, conntrack.delete)
}

// restorePorts deletes, once for each pod that is due, its UDP flows whose source port the kernel has changed.
//
// Between two fixed ports, the peer's flow to the Service IP gets a random port while the pod's flow still
// has the node's IP. The peer's flow in turn occupies the port that the pod's next flow needs. Once both are
// deleted, the next packet creates one flow for both directions.
func (k *Kernel) restorePorts(now time.Time) error {
	due := map[netip.Addr]netip.Addr{}
	for pod, at := range k.portsDue {
		if !now.Before(at) {
			due[pod] = k.egress[pod]
		}
	}
	if len(due) == 0 {
		return nil
	}
	if err := deleteTogether(func(f flow) bool { return f.hasChangedPort(due) }); err != nil {
		return fmt.Errorf("restore the UDP ports of pods with egress: %w", err)
	}
	maps.DeleteFunc(k.portsDue, func(pod netip.Addr, _ time.Time) bool { return due[pod].IsValid() })
	return nil
}

// hasChangedPort reports whether f is a UDP flow with a changed source port, from or to a pod through its
// IP in egress. A masqueraded client does not count, because it always gets a random port.
func (f flow) hasChangedPort(egress map[netip.Addr]netip.Addr) bool {
	source, destination := f.original()
	replySource, replyDestination := f.ends(nl.CTA_TUPLE_REPLY)
	replyPort := f.number(nl.CTA_TUPLE_REPLY, nl.CTA_TUPLE_PROTO, nl.CTA_PROTO_DST_PORT)
	if f.protocol() != unix.IPPROTO_UDP || replyPort == uint32(source.Port()) {
		return false
	}
	outgoing := egress[source.Addr()] == replyDestination
	incoming := egress[replySource] == destination.Addr() && replyDestination == source.Addr()
	return outgoing || incoming
}

// deleteTogether deletes the matching flows after it has listed them all. In a large table, a flow that
// was deleted during the listing could return, and collide with another before that one is deleted.
func deleteTogether(matches func(flow) bool) error {
	var found []flow
	err := eachFlow(context.Background(), func(f flow) {
		if matches(f) {
			found = append(found, flow{f.family, slices.Clone(f.attributes)})
		}
	})
	if err != nil {
		return err
	}
	c, err := openConntrack()
	if err != nil {
		return err
	}
	defer c.close()
	var firstErr error
	for _, f := range found {
		if err := c.delete(f); !errors.Is(err, unix.ENOENT) {
			firstErr = cmp.Or(firstErr, err)
		}
	}
	return firstErr
}
