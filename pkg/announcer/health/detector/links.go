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

// MaxName is the maximum length of a member name, the same as for a Node.
const MaxName = 253

// Limits of a member's interface list on the wire. A list that reaches all of them is about 50 KiB.
const (
	maxLinks      = 64
	maxPrefixes   = 32 // per interface
	maxLinkName   = 64 // kernel names have up to 15 bytes, alternative names more
	maxMAC        = 32
	maxMisses     = 8         // per interface
	maxRoutesVia  = 512       // across all interfaces
	maxReports    = 8         // across all interfaces
	maxNumber     = 1<<31 - 1 // an index or a metric
	maxTableBytes = 64 << 10  // encoded
	maxStateBytes = 8 << 20   // all lists, encoded; memberlist's limit is 20 MiB
)

// Interface flags. Their values are part of the wire format.
const (
	linkUp byte = 1 << iota
	linkNodeIP
	linkDefault

	linkUnheard   byte = 0x20
	linkNoStandIn byte = 0x40
	linkDropsIPv4 byte = 0x80
)

// linkTable is the interface list of one member. It is sent separately because it does not fit in
// the metadata.
type linkTable struct {
	name       string // the member's name
	instanceID uint64 // identifies the process that published the list
	seq        uint64 // incremented on each change within an instance; 0 if there is no list
	links      []plan.Link

	encoded    []byte    // the wire form, kept for relaying
	receivedAt time.Time // when putLinks stored the list
}

// newLinkTable builds this announcer's interface list. It encodes links and decodes them again, so
// that this node runs the election on exactly the data that other members receive.
func newLinkTable(name string, instanceID, seq uint64, links []plan.Link) linkTable {
	b := appendChunk(nil, name)
	b = binary.BigEndian.AppendUint64(b, instanceID)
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

// decodeLinkTable decodes an interface list, ignoring fields added by later releases. The result
// retains b.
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

// truncateLinks returns a copy of links that fits the wire limits. If there are more than 64
// interfaces, it prefers interfaces with the Node's address, then with a default route, then with
// the lowest index.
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

// truncatePrefixes returns the valid prefixes, or the 32 widest if there are more.
func truncatePrefixes(prefixes []netip.Prefix) []netip.Prefix {
	valid := slices.DeleteFunc(slices.Clone(prefixes), func(p netip.Prefix) bool { return !p.IsValid() })
	return keepFirst(valid, maxPrefixes, func(a, b netip.Prefix) int {
		return cmp.Compare(hostBits(b), hostBits(a))
	})
}

// hostBits returns the number of host bits in p.
func hostBits(p netip.Prefix) int { return p.Addr().BitLen() - p.Bits() }

// keepFirst returns items unchanged if there are at most limit. Otherwise it sorts them in place by
// order and returns the first limit items.
func keepFirst[T any](items []T, limit int, order func(a, b T) int) []T {
	if len(items) <= limit {
		return items
	}
	slices.SortStableFunc(items, order)
	return items[:limit]
}

// trueFirst is a comparison function that sorts true before false.
func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// encodeLink returns the wire form of an interface. Empty trailing fields are omitted.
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

// decodeLink decodes an interface that was encoded by encodeLink in any release.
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

// report decodes a forwarding report. An unknown kind is kept, and has no effect.
func (r *reader) report() plan.ForwardingReport {
	report := plan.ForwardingReport{Kind: plan.ReportKind(r.alphanumeric(maxUnfit)), Node: r.text(MaxName), Control: r.text(MaxName)}
	address, _ := netip.AddrFromSlice(r.chunk(maxAddress)) // the target is optional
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

// parseMAC parses a colon-separated hardware address. It returns nil if text is invalid.
func parseMAC(text string) []byte {
	mac, err := hex.DecodeString(strings.ReplaceAll(text, ":", ""))
	if err != nil || len(mac) > maxMAC {
		return nil
	}
	return mac
}

// formatMAC formats mac like net.HardwareAddr.String. A pure package may not import net.
func formatMAC(mac []byte) string {
	var text []byte
	for i := range mac {
		text = hex.AppendEncode(append(text, ':'), mac[i:i+1])
	}
	return strings.TrimPrefix(string(text), ":")
}
