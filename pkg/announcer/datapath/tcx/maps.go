package tcx

import (
	"encoding/binary"
	"errors"
	"maps"
	"net/netip"
	"reflect"
	"slices"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// mapName is the name of a map, as bpftool shows it.
type mapName string

const (
	mapInterfaces mapName = "ccm_interfaces" // index : attachment
	mapOwn        mapName = "ccm_own"        // address
	mapSockets    mapName = "ccm_sockets"    // socket : decide.ListID
	mapRanges     mapName = "ccm_ranges"     // sourceRange
	mapExempt     mapName = "ccm_exempt"     // the address or MAC of a node
	mapNoted      mapName = "ccm_noted"      // address : punts
	mapNotes      mapName = "ccm_notes"      // the noted connections; only the program adds to it
	mapVariables  mapName = "ccm_variables"  // the program's variables, for each CPU
)

// attachment is an Interface, as a value of mapInterfaces.
type attachment struct {
	MAC   [6]byte
	Flags uint16
}

// The values of attachment.Flags.
const (
	flagEthernet = 1 << iota
	flagRelays
	flagBridged
)

// maxNotes sizes the Bloom filter of mapNotes, to 1 MiB. The filter never evicts a note, which would
// reset a new connection. When it is full, it mistakes 2 % of the draining connections for noted ones.
const maxNotes = 1 << 20

// The following keys are also the fields of workspace, in which the program builds them. They must have
// no implicit padding, which the library would not encode.

// address is an IP or a MAC, followed by zeros. The family keeps an IPv4-mapped IPv6 address from
// matching an IPv4 range.
type address struct {
	Family uint32 // AF_INET or AF_INET6, or zero for a MAC
	Bytes  [16]byte
}

// socket is a decide.Socket. For a node port, Address has only its Family.
type socket struct {
	Address  address
	Protocol uint16
	Port     [2]byte
}

// sourceRange is a key of the longest-prefix trie. Length counts the bits from List on.
type sourceRange struct {
	Length  uint32
	List    uint32
	Network address
}

// bitsBeforeNetwork is the length of List and Family in a sourceRange.
const bitsBeforeNetwork = 8 * int(source+addressBytes-list)

func familyNumber(f config.Family) uint32 {
	if f == config.IPv4 {
		return unix.AF_INET
	}
	return unix.AF_INET6
}

func addressOf(ip netip.Addr) address {
	a := address{Family: familyNumber(config.FamilyOf(ip))}
	copy(a.Bytes[:], ip.AsSlice())
	return a
}

// recipe describes how to build one map.
type recipe struct {
	name      mapName
	unchanged bool // the map of the previous Config has the same contents
	build     func(mapName) (*ebpf.Map, error)
}

// mapsOf returns the recipes of all maps for c. was is the previous Config.
func mapsOf(c, was Config) []recipe {
	sameFilters := reflect.DeepEqual(c.Filters, was.Filters) // returns at once for equal pointers
	return []recipe{
		{mapInterfaces, maps.Equal(c.Interfaces, was.Interfaces), c.buildInterfaces},
		{mapOwn, slices.Equal(c.Own, was.Own), c.buildOwn},
		{mapSockets, sameFilters, c.buildSockets},
		{mapRanges, sameFilters, c.buildRanges},
		{mapExempt, slices.Equal(c.Cluster, was.Cluster) && slices.Equal(c.NodeMACs, was.NodeMACs), c.buildExempt},
		{mapNoted, maps.Equal(c.Noted, was.Noted), c.buildNoted},
		{mapNotes, c.NeedsNotes || !was.NeedsNotes, buildNotes},
		{mapVariables, true, buildVariables},
	}
}

func (c Config) buildInterfaces(name mapName) (*ebpf.Map, error) {
	var e entries[uint32, attachment]
	for index, i := range c.Interfaces {
		var flags uint16
		if i.Ethernet {
			flags |= flagEthernet
		}
		if i.Relays {
			flags |= flagRelays
		}
		if i.Bridged {
			flags |= flagBridged
		}
		e.add(uint32(index), attachment{i.MAC, flags})
	}
	return e.build(name, ebpf.Hash)
}

func (c Config) buildOwn(name mapName) (*ebpf.Map, error) {
	var e entries[address, uint32]
	for _, ip := range c.Own {
		e.add(addressOf(ip), 0)
	}
	return e.build(name, ebpf.Hash)
}

func (c Config) buildSockets(name mapName) (*ebpf.Map, error) {
	var e entries[socket, uint32]
	for family, filter := range c.Filters {
		for s, list := range filter.Sockets {
			key := socket{Address: address{Family: familyNumber(family)}, Protocol: uint16(s.Protocol)}
			copy(key.Address.Bytes[:], s.Address.AsSlice())
			binary.BigEndian.PutUint16(key.Port[:], s.Number)
			e.add(key, uint32(list))
		}
	}
	return e.build(name, ebpf.Hash)
}

func (c Config) buildRanges(name mapName) (*ebpf.Map, error) {
	var e entries[sourceRange, uint32]
	for _, filter := range c.Filters {
		for list, ranges := range filter.Lists {
			for _, p := range ranges {
				e.add(sourceRange{uint32(bitsBeforeNetwork + p.Bits()), uint32(list), addressOf(p.Addr())}, 0)
			}
		}
	}
	return e.build(name, ebpf.LPMTrie)
}

func (c Config) buildExempt(name mapName) (*ebpf.Map, error) {
	var e entries[address, uint32]
	for _, ip := range c.Cluster {
		e.add(addressOf(ip), 0)
	}
	for _, mac := range c.NodeMACs {
		var key address
		copy(key.Bytes[:], mac[:])
		e.add(key, 0)
	}
	return e.build(name, ebpf.Hash)
}

func (c Config) buildNoted(name mapName) (*ebpf.Map, error) {
	var e entries[address, uint32]
	for ip, punts := range c.Noted {
		var value uint32
		if punts {
			value = 1
		}
		e.add(addressOf(ip), value)
	}
	return e.build(name, ebpf.Hash)
}

func buildNotes(name mapName) (*ebpf.Map, error) {
	return ebpf.NewMap(&ebpf.MapSpec{Name: string(name), Type: ebpf.BloomFilter, ValueSize: connectionSize, MaxEntries: maxNotes})
}

func buildVariables(name mapName) (*ebpf.Map, error) {
	return ebpf.NewMap(&ebpf.MapSpec{Name: string(name), Type: ebpf.PerCPUArray, KeySize: 4, ValueSize: variablesSize, MaxEntries: 1})
}

// entries collects the contents of a map.
type entries[Key, Value any] struct {
	keys   []Key
	values []Value
}

func (e *entries[Key, Value]) add(key Key, value Value) {
	e.keys = append(e.keys, key)
	e.values = append(e.values, value)
}

// build creates a map that is just large enough for the entries.
//
// Only a trie cannot be preallocated. The kernel fills such a map without reclaiming memory, which can
// fail under a memory limit that the page cache has filled.
func (e *entries[Key, Value]) build(name mapName, kind ebpf.MapType) (*ebpf.Map, error) {
	var key Key
	var value Value
	spec := ebpf.MapSpec{
		Name: string(name), Type: kind, KeySize: uint32(binary.Size(key)), ValueSize: uint32(binary.Size(value)), MaxEntries: uint32(len(e.keys) + 1),
	}
	if kind == ebpf.LPMTrie {
		spec.Flags = unix.BPF_F_NO_PREALLOC
	}
	m, err := ebpf.NewMap(&spec)
	if err != nil || len(e.keys) == 0 {
		return m, err
	}
	if _, err := m.BatchUpdate(e.keys, e.values, nil); err != nil {
		return nil, errors.Join(err, m.Close())
	}
	return m, nil
}
