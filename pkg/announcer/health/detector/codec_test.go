package detector

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

var allowUnexported = cmp.AllowUnexported(metadata{}, message{}, linkTable{})

func exampleLinks() []plan.Link {
	return []plan.Link{
		{
			Name: "eth0", Index: 2, MAC: "02:00:00:00:00:01", Up: true, NodeIP: true, Default: true, Metric: 100,
			Prefixes: []netip.Prefix{netip.MustParsePrefix("192.0.2.7/24"), netip.MustParsePrefix("2001:db8::7/64")},
		},
		{Name: "bond0.12", Index: 7, MAC: "02:00:00:00:00:02"},
	}
}

func padded(d metadata) []byte {
	d.padding = MaxPadding
	return d.encode()
}

// later encodes d as a future release might, with an additional field.
func later(d metadata) []byte {
	b := padded(d)
	if d.thirdFlags() == 0 {
		b = append(b, 0) // the third byte of flags is left out only at the end
	}
	return append(b, "a later field"...)
}

func TestMetadataRoundTrip(t *testing.T) {
	for _, d := range []metadata{
		{},
		{passive: true, rules: 1, instanceID: 0xfeedfacefeedface, incarnation: 3, seq: 12, linksSeq: 4},
		{draining: true, leaving: true, rules: maxRules, instanceID: 1<<64 - 1, incarnation: 1<<64 - 1, seq: 1<<64 - 1, linksSeq: 1<<64 - 1},
		{watchesHosts: true, restarting: true, echoAddress: netip.MustParseAddr("2001:db8::7")},
		{digest: 1<<64 - 1},
		{lostSessions: "AAAAA"},
		{lostSessions: "AAAAABBBBB", proxy: plan.ProxyEnded, digest: 1},
		{digest: 1, bondDelay: time.Second},
		{booted: true, config: "0123456789ab", keyIDs: "abcd"},
		{settling: true, noSession: true, config: "0123456789ab", keyIDs: "abcd"},
		{
			stale: true, noAPI: true, established: true, instanceID: 1<<64 - 1, incarnation: 1<<64 - 1, seq: 1<<64 - 1, linksSeq: 1<<64 - 1,
			config: strings.Repeat("f", maxConfig), unfit: strings.Repeat("x", maxUnfit), keyIDs: strings.Repeat("k", MaxKeyIDs),
		},
	} {
		b := d.encode()
		if len(b) > 140 {
			t.Errorf("%+v takes %d bytes, want at most 140", d, len(b))
		}
		if n := len(padded(d)); n > 140+MaxPadding {
			t.Errorf("padded it takes %d bytes", n)
		}
		got, err := decodeMetadata(later(d))
		if err != nil || got != d {
			t.Errorf("read back %+v, %v, want %+v", got, err, d)
		}
	}
}

// Older encodings are prefixes of the current encoding.
func TestMetadataIsReadOneVersionBack(t *testing.T) {
	first := []byte{1, flagPassive, 1, 0, 0, 0, 0, 0, 0, 0, 7, 0, 12, 4, 2, 0, 0}
	want := metadata{passive: true, rules: 1, instanceID: 7, seq: 12, linksSeq: 4}
	if got, err := decodeMetadata(first); err != nil || got != want {
		t.Errorf("read %+v, %v, want %+v", got, err, want)
	}
	want.padding, want.config = 2, "0123456789ab"
	if got := want.encode(); !bytes.HasPrefix(got, first) {
		t.Errorf("wrote %v, which does not begin like %v", got, first)
	}
	withoutEcho := append(first, "\x0c0123456789ab\x00\x00"...)
	if got, err := decodeMetadata(withoutEcho); err != nil || got.watchesHosts || got.config != want.config || !bytes.HasPrefix(want.encode(), withoutEcho) {
		t.Errorf("of a release that sends no pings: read %+v, %v", got, err)
	}
}

// Earlier releases ignore the bit, and never set it.
func TestNoSessionIsOneSpareBit(t *testing.T) {
	without := []byte{1, 0, 4, 0, 0, 0, 0, 0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 0, 0b1001_0001, 0}
	with := []byte{1, 0, 4, 0, 0, 0, 0, 0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 0, 0b1001_0101, 0}
	d, err := decodeMetadata(without)
	if err != nil || d.standing().NoSession {
		t.Fatalf("read %+v, %v", d, err)
	}
	if d.noSession = true; !bytes.Equal(d.encode(), with) {
		t.Errorf("wrote %v, want %v", d.encode(), with)
	}
}

// An older static pod reads up to the third byte of flags, and ignores its unknown bit and the rest.
func TestLostSessionsAreTheLastField(t *testing.T) {
	without := []byte{1, 0, 4, 0, 0, 0, 0, 0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 0, 0b1001_0001, 0}
	d, err := decodeMetadata(append(without, 0b001))
	if err != nil || !d.standing().HasAllSessions() {
		t.Fatalf("read %+v, %v", d, err)
	}
	d.lostSessions = "ABCDE"
	if want := append(without, "\x05\x05ABCDE"...); !bytes.Equal(d.encode(), want) {
		t.Errorf("wrote %v, want %v", d.encode(), want)
	}
}

func TestLongestMetadataFitsIntoMemberlist(t *testing.T) {
	const most = 1<<64 - 1
	d := metadata{
		rules: maxRules, instanceID: most, incarnation: most, seq: most, linksSeq: most, digest: most, bondDelay: maxBondDelay,
		config: strings.Repeat("f", maxConfig), unfit: strings.Repeat("x", maxUnfit), keyIDs: strings.Repeat("k", MaxKeyIDs),
		echoAddress: netip.MustParseAddr("2001:db8::7"), lostSessions: plan.PeerFamilies(strings.Repeat("A", plan.MaxPeerFamiliesLength)),
	}
	if got, err := decodeMetadata(padded(d)); err != nil || got != d {
		t.Errorf("read back %+v, %v from %d bytes", got, err, len(padded(d)))
	}
}

func TestGarbledMetadataIsRefused(t *testing.T) {
	good := metadata{rules: 1, instanceID: 7, seq: 300}.encode()
	good = good[:len(good)-5] // without the optional fields
	for name, b := range map[string][]byte{
		"nothing":        nil,
		"other version":  append([]byte{formatVersion + 1}, good[1:]...),
		"rules too high": {formatVersion, 0, 0xff, 0xff, 0xff, 0xff, 0xff, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0},
		"endless number": append([]byte{formatVersion, 0}, bytes.Repeat([]byte{0xff}, 30)...),
		"too long":       append(good, make([]byte, 512)...),
		"foreign":        []byte("{\"role\":\"speaker\"}"),
		"strange lost":   metadata{lostSessions: "no\nid"}.encode(),
		"strange unfit":  metadata{unfit: "no\nroom"}.encode(),
		"strange config": metadata{config: "<b>"}.encode(),
		"too many keys":  append(good, 0, 0, MaxKeyIDs+4),
	} {
		if d, err := decodeMetadata(b); err == nil {
			t.Errorf("%s: read %+v, want an error", name, d)
		}
	}
	for i := range good {
		if _, err := decodeMetadata(good[:i]); err == nil {
			t.Errorf("cut after %d bytes: no error", i)
		}
	}
}

func TestTableRoundTrip(t *testing.T) {
	links := exampleLinks()
	got, err := decodeLinkTable(newLinkTable("node-a", 9, 4, links).encoded)
	if err != nil {
		t.Fatal(err)
	}
	if got.name != "node-a" || got.instanceID != 9 || got.seq != 4 {
		t.Errorf("read back %s, life %d, seq %d", got.name, got.instanceID, got.seq)
	}
	if d := cmp.Diff(links, got.links, cmpopts.EquateComparable(netip.Prefix{}, netip.Addr{})); d != "" {
		t.Error(d)
	}
	if n := len(got.encoded); n > 120 {
		t.Errorf("two links take %d bytes, want at most 120", n)
	}
}

func TestNoLinksIsNotUnknownLinks(t *testing.T) {
	if got := newLinkTable("node-a", 9, 1, []plan.Link{}); got.links == nil {
		t.Error("links are nil, want an empty list")
	}
}

func TestTooManyLinksAreCutByTheRule(t *testing.T) {
	var links []plan.Link
	for i := range 100 {
		l := plan.Link{Name: fmt.Sprintf("%s%d", strings.Repeat("x", 70), i), Index: 100 - i, MAC: "02:00:00:00:00:01"}
		for bits := range 100 {
			l.Prefixes = append(l.Prefixes, netip.PrefixFrom(netip.MustParseAddr("2001:db8::1"), bits+20))
		}
		links = append(links, l)
	}
	links[3].Default = true // index 97
	links[5].NodeIP = true  // index 95
	got := newLinkTable(strings.Repeat("n", MaxName), 1, 1, links)

	if len(got.encoded) > maxTableBytes {
		t.Errorf("the table takes %d bytes, want at most %d", len(got.encoded), maxTableBytes)
	}
	if len(got.links) != maxLinks {
		t.Fatalf("%d links, want %d", len(got.links), maxLinks)
	}
	if got.links[0].Index != 95 || got.links[1].Index != 97 || got.links[2].Index != 1 || got.links[63].Index != 62 {
		t.Errorf("kept %d, %d, %d ... %d", got.links[0].Index, got.links[1].Index, got.links[2].Index, got.links[63].Index)
	}
	if p := got.links[0].Prefixes; len(p) != maxPrefixes || p[0].Bits() != 20 || p[31].Bits() != 51 {
		t.Errorf("kept prefixes %v, want the 32 widest", p)
	}
}

func TestStateSkipsWhatItCannotRead(t *testing.T) {
	a, b := newLinkTable("a", 1, 1, exampleLinks()), newLinkTable("b", 2, 1, nil)
	bad := linkTable{encoded: []byte{1, 'x', 0}}
	got, _, err := decodeState(encodeState([]linkTable{a, bad, b}))
	if err == nil {
		t.Error("no error for a table that cannot be read")
	}
	if len(got) != 2 || got[0].name != "a" || got[1].name != "b" {
		t.Errorf("read %d tables, want a and b", len(got))
	}
}

func TestUnknownMessagesAreNoFault(t *testing.T) {
	if m, err := decodeMessage([]byte{formatVersion, 77, 1, 2, 3}); err != nil || m.kind != 77 {
		t.Errorf("got kind %d, %v", m.kind, err)
	}
}

func exampleMessages() []message {
	return []message{
		{kind: kindMetadata, name: "node-a", meta: metadata{draining: true, rules: 1, instanceID: 5, seq: 6}},
		{kind: kindLinks, links: newLinkTable("node-a", 5, 1, exampleLinks())},
		{kind: kindLinksRequest, name: "node-b"},
		{kind: kindDeathNotice, instanceID: 99},
		{kind: kindDeathNotice, instanceID: 99, incarnation: 3},
	}
}

func FuzzMetadata(f *testing.F) {
	f.Add(metadata{passive: true, rules: 1, instanceID: 5, seq: 1}.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		d, err := decodeMetadata(b)
		if err != nil {
			return
		}
		if again, err := decodeMetadata(d.encode()); err != nil || again != d {
			t.Errorf("%+v became %+v, %v", d, again, err)
		}
	})
}

func FuzzMessage(f *testing.F) {
	for _, m := range exampleMessages() {
		f.Add(m.encode())
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := decodeMessage(b)
		if err != nil {
			return
		}
		again, err := decodeMessage(m.encode())
		if err != nil {
			t.Fatalf("%+v cannot be read again: %v", m, err)
		}
		if d := cmp.Diff(m, again, allowUnexported, cmpopts.EquateComparable(netip.Prefix{}, netip.Addr{})); d != "" {
			t.Error(d)
		}
		if m.kind == kindLinks && (len(m.links.links) > maxLinks || len(m.links.encoded) > maxTableBytes) {
			t.Error("a table exceeds its bounds")
		}
	})
}

func FuzzState(f *testing.F) {
	f.Add(encodeState([]linkTable{newLinkTable("a", 1, 1, exampleLinks()), newLinkTable("b", 2, 1, nil)}))
	f.Fuzz(func(t *testing.T, b []byte) {
		tables, holds, _ := decodeState(b)
		again, _, err := decodeState(encodeState(tables, holds...))
		if err != nil || len(again) != len(tables) {
			t.Errorf("%d tables became %d, %v", len(tables), len(again), err)
		}
	})
}

// FuzzOwnLinks checks that any interface that the kernel reports survives encoding and decoding.
func FuzzOwnLinks(f *testing.F) {
	f.Add("eth0", 2, "02:00:00:00:00:01", 100, []byte{192, 0, 2, 7}, 24)
	f.Add(strings.Repeat("é", 60), -1, "x", -5, []byte{1}, 300)
	f.Fuzz(func(t *testing.T, name string, index int, mac string, metric int, address []byte, bits int) {
		a, _ := netip.AddrFromSlice(address)
		l := plan.Link{Name: name, Index: index, MAC: mac, Metric: metric, Prefixes: []netip.Prefix{netip.PrefixFrom(a, bits)}}
		got := newLinkTable("node-a", 1, 1, []plan.Link{l})
		again := newLinkTable("node-a", 1, 1, got.links)
		if !bytes.Equal(got.encoded, again.encoded) {
			t.Errorf("%+v changes when it is encoded again", got.links)
		}
	})
}

func TestDeathNoticeKeepsItsFormat(t *testing.T) {
	b := []byte{1, 4, 0, 0, 0, 0, 0, 0, 0, 99, 3}
	if m, err := decodeMessage(b); err != nil || m.instanceID != 99 || m.incarnation != 3 || !bytes.Equal(m.encode(), b) {
		t.Errorf("read %+v, %v", m, err)
	}
	if m, err := decodeMessage(b[:len(b)-1]); err != nil || m.instanceID != 99 {
		t.Errorf("without a counter: read %+v, %v", m, err)
	}
}

// The control plane's static pods share this format, and may be of any earlier release.
func TestWireKeepsItsBytes(t *testing.T) {
	meta := metadata{
		draining: true, rules: 3, instanceID: 5, incarnation: 1, seq: 300, linksSeq: 2, settling: true, established: true,
		config: "ab12", unfit: "DataPathDown", keyIDs: "abcd", watchesHosts: true, echoAddress: netip.MustParseAddr("192.0.2.7"),
	}
	links := newLinkTable("n1", 5, 2, exampleLinks())
	held := sharedHold{"n1", netip.MustParseAddr("192.0.2.1"), meta, 90 * time.Second}
	for _, c := range []struct {
		what string
		got  []byte
		want string
	}{
		{"state", message{kind: kindMetadata, name: "n1", meta: meta}.encode(), "0101026e312d014a03000000000000000501ac02020004616231320c4461746150617468446f776e04616263640104c0000207"},
		{"links", message{kind: kindLinks, links: links}.encode(), "0102026e310000000000000005020228070465746830020602000000000164021804c0000207401020010db8000000000000000000000007140008626f6e64302e313207060200000000020000"},
		{"death", message{kind: kindDead, name: "n1", instanceID: 5}.encode(), "0108026e310000000000000005"},
		{"exchange", encodeState([]linkTable{newLinkTable("n1", 5, 2, nil)}, held), "01010d026e31000000000000000502000137026e3104c00002012d014a03000000000000000501ac02020004616231320c4461746150617468446f776e04616263640104c00002075a"},
	} {
		if got := hex.EncodeToString(c.got); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", c.what, got, c.want)
		}
	}
}
