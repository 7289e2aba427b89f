package detector

import (
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"math"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// MaxName is the longest name of a member, which is that of a Node.
const MaxName = 253

// The bounds of a member's links on the wire. A table at all its bounds has about 50 KiB.
const (
	maxLinks      = 64
	maxPrefixes   = 32 // per link
	maxLinkName   = 64 // a kernel gives 15, an alternative name may have more
	maxMAC        = 32
	maxMisses     = 8         // per link
	maxRoutesVia  = 512       // of all links together
	maxReports    = 8         // likewise
	maxNumber     = 1<<31 - 1 // an index or a metric
	maxTableBytes = 64 << 10  // encoded
	maxStateBytes = 8 << 20   // all tables, encoded; memberlist takes 20 MiB in all
)

// The flags of a link. Changing one is a change of the format.
const (
	linkUp byte = 1 << iota
	linkNodeIP
	linkDefault

	linkUnheard   byte = 0x20
	linkNoStandIn byte = 0x40
	linkDropsIPv4 byte = 0x80
)

// linkTable is the links of one member. It travels apart from the metadata, which has no room for it.
type linkTable struct {
	name       string // of the member
	instanceID uint64 // of the process that published the table
	seq        uint64 // rises with each change within the instance; 0: there is no table
	links      []plan.Link

	encoded    []byte    // the wire form, kept to be passed on
	receivedAt time.Time // when putLinks stored the table
}

// newLinkTable makes the table of this announcer. It encodes the links and decodes them again, so
// that this node elects with exactly what the others read.
func newLinkTable(name string, life, seq uint64, links []plan.Link) linkTable {
	b := appendChunk(nil, name)
	b = binary.BigEndian.AppendUint64(b, life)
	b = binary.AppendUvarint(b, seq)
	links = truncateLinks(links)
	b = binary.AppendUvarint(b, uint64(len(links)))
	for _, l := range links {
		b = appendChunk(b, encodeLink(l))
	}
	t, err := decodeLinkTable(appendPortMACs(b, links))
	if err != nil {
		panic("detector: decode own links: " + err.Error())
	}
	return t
}

// decodeLinkTable reads what newLinkTable encoded, and later versions of it. The
// table's encoding is that buffer.
func decodeLinkTable(b []byte) (linkTable, error) {
	if len(b) > maxTableBytes {
		return linkTable{}, ErrMalformed
	}
	r := reader{buf: b}
	t := linkTable{name: r.text(MaxName), instanceID: r.uint64(), seq: r.uvarint(), encoded: b}
	n := r.number(maxLinks)
	t.links = make([]plan.Link, 0, min(n, maxLinks))
	for range n {
		l, err := decodeLink(r.chunk(maxTableBytes))
		if r.bad || err != nil {
			return linkTable{}, ErrMalformed
		}
		t.links = append(t.links, l)
	}
	r.portMACs(t.links)
	if r.bad || t.name == "" {
		return linkTable{}, ErrMalformed
	}
	return t, nil
}

// truncateLinks fits links into the bounds. Of more than 64, it keeps those with the Node's
// address, then those with a default route, then those with the lowest index.
func truncateLinks(links []plan.Link) []plan.Link {
	links = keepFirst(slices.Clone(links), maxLinks, func(a, b plan.Link) int {
		return cmp.Or(trueFirst(a.NodeIP, b.NodeIP), trueFirst(a.Default, b.Default), cmp.Compare(a.Index, b.Index))
	})
	room := maxRoutesVia
	reports := maxReports
	for i := range links {
		links[i].RoutesVia = links[i].RoutesVia[:min(len(links[i].RoutesVia), room)]
		room -= len(links[i].RoutesVia)
		links[i].Forwarding = links[i].Forwarding[:min(len(links[i].Forwarding), reports)]
		reports -= len(links[i].Forwarding)
	}
	return links
}

// truncatePrefixes keeps, of more than 32, those that hold most addresses.
func truncatePrefixes(prefixes []netip.Prefix) []netip.Prefix {
	valid := slices.DeleteFunc(slices.Clone(prefixes), func(p netip.Prefix) bool { return !p.IsValid() })
	return keepFirst(valid, maxPrefixes, func(a, b netip.Prefix) int {
		return cmp.Compare(hostBits(b), hostBits(a))
	})
}

// hostBits returns how many bits of an address a prefix leaves open.
func hostBits(p netip.Prefix) int { return p.Addr().BitLen() - p.Bits() }

// keepFirst keeps the first items by some order if there are too many.
func keepFirst[T any](items []T, limit int, order func(a, b T) int) []T {
	if len(items) <= limit {
		return items
	}
	slices.SortStableFunc(items, order)
	return items[:limit]
}

// trueFirst orders what is true before what is not.
func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// encodeLink returns the wire form of a link. It leaves out the last fields if they are empty.
func encodeLink(l plan.Link) []byte {
	b := []byte{flag(l.Up, linkUp) | flag(l.NodeIP, linkNodeIP) | flag(l.Default, linkDefault)}
	b[0] |= flag(l.Unheard, linkUnheard) | flag(l.NoStandIn, linkNoStandIn) | flag(l.DropsIPv4, linkDropsIPv4)
	b = appendChunk(b, strings.ToValidUTF8(l.Name[:min(len(l.Name), maxLinkName)], ""))
	b = binary.AppendUvarint(b, uint64(min(max(l.Index, 0), maxNumber)))
	b = appendChunk(b, parseMAC(l.MAC))
	b = binary.AppendUvarint(b, uint64(min(max(l.Metric, 0), maxNumber)))
	prefixes := truncatePrefixes(l.Prefixes)
	b = binary.AppendUvarint(b, uint64(len(prefixes)))
	for _, p := range prefixes {
		b = append(b, byte(p.Bits()))
		b = appendChunk(b, p.Addr().AsSlice())
	}
	misses := l.Misses[:min(len(l.Misses), maxMisses)]
	if len(misses)+len(l.RoutesVia)+len(l.Forwarding) == 0 {
		return b
	}
	b = binary.AppendUvarint(b, uint64(len(misses)))
	for _, mac := range misses {
		b = appendChunk(b, parseMAC(mac))
	}
	if len(l.RoutesVia)+len(l.Forwarding) == 0 {
		return b
	}
	b = binary.AppendUvarint(b, uint64(len(l.RoutesVia)))
	for _, address := range l.RoutesVia {
		b = appendChunk(b, address.AsSlice())
	}
	if len(l.Forwarding) == 0 {
		return b
	}
	b = binary.AppendUvarint(b, uint64(len(l.Forwarding)))
	for _, report := range l.Forwarding {
		b = appendChunk(b, string(report.Kind))
		b = appendChunk(b, report.Node)
		b = appendChunk(b, report.Control)
		b = appendChunk(b, report.Target.Addr().AsSlice())
		b = binary.AppendUvarint(b, uint64(report.Target.Port()))
	}
	return b
}

// decodeLink reads what encodeLink wrote, in this release or another.
func decodeLink(b []byte) (plan.Link, error) {
	r := reader{buf: b}
	flags := r.byte()
	l := plan.Link{
		Up:      flags&linkUp != 0,
		NodeIP:  flags&linkNodeIP != 0,
		Default: flags&linkDefault != 0,
		Name:    r.text(maxLinkName),
		Index:   r.number(maxNumber),
		MAC:     formatMAC(r.chunk(maxMAC)),
		Metric:  r.number(maxNumber),
	}
	for range r.number(maxPrefixes) {
		l.Prefixes = append(l.Prefixes, r.prefix())
	}
	l.Unheard = flags&linkUnheard != 0
	l.NoStandIn = flags&linkNoStandIn != 0
	l.DropsIPv4 = flags&linkDropsIPv4 != 0

	// The remaining fields are optional.
	if len(r.buf) > 0 {
		for range r.number(maxMisses) {
			l.Misses = append(l.Misses, formatMAC(r.chunk(maxMAC)))
		}
	}
	if len(r.buf) > 0 {
		for range r.number(maxRoutesVia) {
			address, ok := netip.AddrFromSlice(r.chunk(maxAddress))
			r.bad = r.bad || !ok
			l.RoutesVia = append(l.RoutesVia, address)
		}
	}
	if len(r.buf) > 0 {
		for range r.number(maxReports) {
			l.Forwarding = append(l.Forwarding, r.report())
		}
	}
	return l, r.err()
}

// report reads a forwarding report. It keeps a kind that it does not know, which then matches nothing.
func (r *reader) report() plan.ForwardingReport {
	report := plan.ForwardingReport{Kind: plan.ReportKind(r.alphanumeric(maxUnfit)), Node: r.text(MaxName), Control: r.text(MaxName)}
	address, _ := netip.AddrFromSlice(r.chunk(maxAddress)) // a report may have none
	report.Target = netip.AddrPortFrom(address, uint16(r.number(math.MaxUint16)))
	return report
}

// prefix reads a prefix: its length in bits, then its address.
func (r *reader) prefix() netip.Prefix {
	bits := int(r.byte())
	address, ok := netip.AddrFromSlice(r.chunk(maxAddress))
	if !ok || bits > address.BitLen() {
		r.bad = true
		return netip.Prefix{}
	}
	return netip.PrefixFrom(address, bits)
}

// parseMAC reads what formatMAC wrote. It returns nothing for any other text.
func parseMAC(text string) []byte {
	mac, err := hex.DecodeString(strings.ReplaceAll(text, ":", ""))
	if err != nil || len(mac) > maxMAC {
		return nil
	}
	return mac
}

// formatMAC prints a MAC as package net does, which a pure package does not import.
func formatMAC(mac []byte) string {
	var text []byte
	for i := range mac {
		text = hex.AppendEncode(append(text, ':'), mac[i:i+1])
	}
	return strings.TrimPrefix(string(text), ":")
}
