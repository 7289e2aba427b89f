package decide

import (
	"fmt"
	"hash/crc32"
	"maps"
	"net/netip"
	"reflect"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// A Filter says which clients may open connections to the Services of one IP family. It depends on no
// election, so every node filters whether or not it announces anything. It must not be modified.
//
// Sockets refer to lists by number, so that the size is the sum of the ports and the ranges, and not
// their product.
type Filter struct {
	Sockets map[Socket]ListID         // a missing Socket admits everybody, unless it is a filtered node port
	Lists   map[ListID][]netip.Prefix // without Everybody and Nobody
	Lengths []int                     // the prefix lengths in Lists, sorted
}

// A Socket is an IP and a port at which a Service is reached. For a node port, Address is invalid.
type Socket struct {
	Address netip.Addr
	plan.Port
}

// A ListID identifies a list of admitted clients. It is derived from the list, so that a change to
// one Service rewrites no set element of another.
type ListID uint16

// The lists that have no ranges.
const (
	Everybody ListID = iota
	Nobody
)

const (
	// maxExternalSockets limits one Service's external IPs times its ports. Kubernetes limits neither.
	maxExternalSockets = 10_000

	// maxLists keeps half of the ListIDs free. It is three times the number of Services that
	// Kubernetes supports.
	maxLists = 1 << 15

	// maxUnionRanges limits the ranges in all lists of Sockets that several Services claim. Each
	// combination of Services needs a list, so a few Services could otherwise need millions.
	maxUnionRanges = 100_000
)

// filtersOf returns the Filter of each family in which a Service of s admits only some clients.
func filtersOf(s plan.Snapshot) map[config.Family]*Filter {
	var filters map[config.Family]*Filter
	for _, family := range []config.Family{config.IPv4, config.IPv6} {
		isFiltered := func(svc plan.Service) bool {
			_, filtered := svc.Exposure.Admits(family)
			return filtered
		}
		if !slices.ContainsFunc(s.Services, isFiltered) {
			continue
		}
		if filters == nil {
			filters = map[config.Family]*Filter{}
		}
		filters[family] = newFilter(s, family)
	}
	return filters
}

// sameFilters reports whether filtersOf is certain to return equal results for a and b. It is much
// cheaper than filtersOf, and true after any change of pods or members.
func sameFilters(a, b plan.Snapshot) bool {
	sameService := func(a, b plan.Service) bool {
		sameExposure := a.Exposure == b.Exposure || reflect.DeepEqual(a.Exposure, b.Exposure)
		return sameExposure && a.Parting == b.Parting && slices.Equal(a.Addresses, b.Addresses) && slices.Equal(a.Ports, b.Ports)
	}
	sameNode := func(a, b plan.Node) bool { return slices.Equal(a.Addresses, b.Addresses) }
	return slices.EqualFunc(a.Services, b.Services, sameService) && slices.EqualFunc(a.Nodes, b.Nodes, sameNode)
}

// newFilter returns the Filter of one family. No Service's ranges keep a client from another Service:
//
//   - An IP in a Service's status obeys only that Service at its ports. Anybody can name the IP in
//     spec.externalIPs, or edit a Service on a shared IP to have the same port.
//   - If several Services have an equal claim to a Socket, it admits the clients of all of them.
//   - A node port applies only to IPs at which no Service has that port.
func newFilter(s plan.Snapshot, family config.Family) *Filter {
	f := &Filter{Sockets: map[Socket]ListID{}, Lists: map[ListID][]netip.Prefix{}}
	strong, weak := claims{}, claims{}
	for i := range s.Services {
		svc, list := &s.Services[i], Everybody
		if ranges, filtered := svc.Exposure.Admits(family); filtered {
			list = f.addList(ranges)
		}
		if svc.Parting {
			weak.add(family, svc.Addresses, svc.Ports, list)
		} else {
			strong.add(family, svc.Addresses, svc.Ports, list)
		}
		if e := svc.Exposure; e != nil {
			covered := min(len(e.ExternalIPs), maxExternalSockets/max(len(svc.Ports), 1))
			weak.add(family, e.ExternalIPs[:covered], svc.Ports, list)
			for _, port := range e.NodePorts {
				strong[Socket{Port: port}] = append(strong[Socket{Port: port}], list)
			}
		}
	}
	nodeIPs := map[netip.Addr]bool{}
	for i := range s.Nodes {
		for _, address := range s.Nodes[i].Addresses {
			nodeIPs[address] = true
		}
	}
	for socket, lists := range weak {
		if nodeIPs[socket.Address] { // the external IP and port may be another Service's node port
			lists = append(lists, strong[Socket{Port: socket.Port}]...)
		}
		if _, taken := strong[socket]; !taken {
			strong[socket] = lists
		}
	}
	f.addSockets(strong)
	return f
}

// claims contains, for each Socket, the lists of the Services that use it.
type claims map[Socket][]ListID

// add claims each of ports at each of the addresses that belong to family.
func (c claims) add(family config.Family, addresses []netip.Addr, ports []plan.Port, list ListID) {
	for _, address := range addresses {
		if config.FamilyOf(address) != family {
			continue
		}
		for _, port := range ports {
			c[Socket{address, port}] = append(c[Socket{address, port}], list)
		}
	}
}

// addSockets fills in f.Sockets. It lists an open Socket only to exempt it from a filtered node port.
func (f *Filter) addSockets(all claims) {
	contested := map[string][]Socket{} // by their lists
	for socket, lists := range all {
		slices.Sort(lists)
		lists = slices.Compact(lists)
		all[socket] = lists
		switch {
		case lists[0] == Everybody:
		case len(lists) == 1:
			f.Sockets[socket] = lists[0]
		default:
			key := fmt.Sprint(lists)
			contested[key] = append(contested[key], socket)
		}
	}
	room := maxUnionRanges
	for _, key := range slices.Sorted(maps.Keys(contested)) {
		lists, size := all[contested[key][0]], 0
		for _, list := range lists {
			size += len(f.Lists[list])
		}
		list := Everybody // as for any claim without ranges, so that no Service loses a client
		if size <= room {
			list = f.addUnion(lists)
			room -= size
		}
		for _, socket := range contested[key] {
			f.Sockets[socket] = list
		}
	}
	for socket, lists := range all {
		if lists[0] == Everybody && f.Sockets[Socket{Port: socket.Port}] != Everybody {
			f.Sockets[socket] = Everybody
		}
	}
}

// addUnion adds the list that admits the clients of all the given lists, and returns its ID.
func (f *Filter) addUnion(lists []ListID) ListID {
	var union []netip.Prefix
	for _, list := range lists {
		union = append(union, f.Lists[list]...)
	}
	slices.SortFunc(union, netip.Prefix.Compare)
	return f.addList(slices.Compact(union))
}

// addList adds sorted ranges to f.Lists unless an equal list is there, and returns their ID.
func (f *Filter) addList(ranges []netip.Prefix) ListID {
	if len(ranges) == 0 {
		return Nobody
	}
	var text []byte
	for _, p := range ranges {
		text = p.AppendTo(text)
	}
	id := ListID(crc32.ChecksumIEEE(text))
	for ; id <= Nobody || f.Lists[id] != nil; id++ {
		if slices.Equal(f.Lists[id], ranges) {
			return id
		}
	}
	if len(f.Lists) == maxLists {
		return Everybody
	}
	f.Lists[id] = ranges
	for _, p := range ranges {
		if at, found := slices.BinarySearch(f.Lengths, p.Bits()); !found {
			f.Lengths = slices.Insert(f.Lengths, at, p.Bits())
		}
	}
	return id
}
