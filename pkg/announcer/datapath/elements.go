package datapath

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/nft"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/datapath/decide"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// elements returns the desired contents of the nftables sets and maps for this address family,
// except for the source ranges. Elements of a set that is not in the layout are ignored when the
// table is written.
func (r rules) elements(now time.Time) nft.Elements {
	out := nft.Elements{}
	for _, name := range r.want.Links {
		out.Add(setLinks, nft.LinkName(name), nil, nodePortTimeout)
	}
	for _, mac := range r.want.NodeMACs {
		out.Add(setNodeMACs, mac[:], nil, nodePortTimeout)
	}
	for _, e := range r.want.Entries {
		if r.Has(e.Address) {
			r.addEntry(out, e, now)
		}
	}
	for _, address := range r.want.Cluster {
		if r.Has(address) {
			out.Add(setCluster, address.AsSlice(), nil, nodePortTimeout)
		}
	}
	for pod, address := range r.want.Egress {
		if !r.Has(pod) {
			continue
		}
		out.Add(mapEgress, pod.AsSlice(), address.AsSlice(), elementTimeout)
		for _, link := range r.want.Exits[address] {
			out.Add(setExits, slices.Concat(pod.AsSlice(), nft.LinkName(link)), nil, elementTimeout)
		}
		at, found := r.want.FindEntry(address)
		if found && len(r.want.Entries[at].Gateways) > 0 {
			out.Add(setPodsVia(r.want.Entries[at].Gateways[0]), pod.AsSlice(), nil, elementTimeout)
		}
	}
	r.addDeadElements(out)
	return out
}

// portKey encodes the nftables set key address . protocol . port. Each field is padded to four
// bytes. An invalid address is omitted.
func portKey(address netip.Addr, p plan.Port) []byte {
	return slices.Concat(address.AsSlice(), []byte{p.Protocol, 0, 0, 0}, nft.Port(p.Number), []byte{0, 0})
}

func (r rules) addEntry(out nft.Elements, e decide.Entry, now time.Time) {
	address := e.Address.AsSlice()
	out.Add(setAddresses, address, nil, elementTimeout)
	for _, p := range e.Ports {
		out.Add(setPorts, portKey(e.Address, p), nil, elementTimeout)
	}
	if e.Served {
		out.Add(setServed, address, nil, elementTimeout)
	}
	if e.Owned {
		out.Add(setOwned, address, nil, elementTimeout)
	}
	if e.First.IsValid() {
		out.Add(mapFirst, address, e.First.AsSlice(), elementTimeout)
		out.Add(setRelayed, address, nil, elementTimeout)
	}
	if e.Next.IsValid() {
		out.Add(mapNext, address, e.Next.AsSlice(), elementTimeout)
	}
	for _, former := range e.Former {
		out.Add(setFormer, slices.Concat(address, former.Address.AsSlice()), nil, former.Until.Sub(now))
	}
	for _, number := range e.Gateways {
		out.Add(setVia(number), address, nil, elementTimeout+r.want.StandInTime)
	}
}

// Inherit reads the entries that a previous process has left in the nftables table, with the fields
// that decide.Restore needs. It must be called before the first Set.
func (k *Kernel) Inherit(now time.Time) ([]decide.Entry, error) {
	left := map[netip.Addr]decide.Entry{}
	var errs []error
	for f, table := range k.ip {
		if exists, err := table.Exists(); err != nil || !exists {
			errs = append(errs, err)
			continue
		}
		for _, set := range []string{setAddresses, setServed, mapFirst, mapNext, setFormer, mapEgress} {
			contents, err := table.Read(set)
			errs = append(errs, err)
			for key, element := range contents {
				first, second := split(key+element.Value, f.Size)
				if set == mapEgress {
					k.egress[first] = second
					continue
				}
				e := left[first]
				e.Address = first
				left[first] = withElement(e, set, second, now.Add(element.Timeout))
			}
		}
	}
	if err := joinDistinct(errs); err != nil {
		return nil, fmt.Errorf("read the nftables table %s: %w", TableName, err)
	}
	return slices.Collect(maps.Values(left)), nil
}

// split decodes two concatenated IP addresses of size bytes each. A missing address is returned as
// invalid.
func split(b string, size int) (first, second netip.Addr) {
	size = min(size, len(b))
	first, _ = netip.AddrFromSlice([]byte(b[:size]))
	second, _ = netip.AddrFromSlice([]byte(b[size:]))
	return first, second
}

func withElement(e decide.Entry, set string, node netip.Addr, until time.Time) decide.Entry {
	switch set {
	case setServed:
		e.Served = true
	case mapFirst:
		e.First = node
	case mapNext:
		e.Next = node
	case setFormer:
		e.Former = append(e.Former, decide.Former{Address: node, Until: until})
	}
	return e
}
