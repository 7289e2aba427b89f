package l2

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/net/bpf"
)

// This file contains the helpers that the ARP and NDP tests share to check frame classification and
// filters.

func testTable() *lookupTable  { return oneOfEach("192.0.2.1%d") }
func testTable6() *lookupTable { return oneOfEach("2001:db8::1%d") }

// oneOfEach returns a lookup table with one claim in each of four phases. format turns a digit into
// an IP.
func oneOfEach(format string) *lookupTable {
	t := &lookupTable{mac: ourMAC, ownMACs: []mac{ourMAC, ourMAC2}, claims: map[netip.Addr]*claim{}}
	for i, p := range []phase{announcing, yielding, probing, released} {
		c := &claim{address: addr(fmt.Sprintf(format, i))}
		c.state.Store(uint32(p))
		t.claims[c.address] = c
	}
	return t
}

// classifyCase is a frame and its expected classification.
type classifyCase struct {
	name  string
	frame []byte
	cause DropCause
	reply bool
	seen  string // the IP that the sender uses
	all   bool   // the frame is an announcement
}

// checkClassify checks that p classifies want.frame as want describes.
func checkClassify(t *testing.T, p protocol, tab *lookupTable, want classifyCase) {
	t.Helper()
	v := p.classify(tab, want.frame, make([]byte, 0, replyBufferSize))
	got := classifyCase{name: want.name, frame: want.frame, cause: v.cause, reply: v.reply != nil, all: v.announced}
	if v.seen != nil {
		got.seen = v.seen.address.String()
	}
	if diff := cmp.Diff(want, got, cmp.AllowUnexported(classifyCase{})); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// checkFilter checks the BPF filter for tab's IPs against classify. Every frame that classify acts
// on must pass the filter. Frames that it drops for one of the given causes must not.
func checkFilter(t *testing.T, p protocol, tab *lookupTable, cases []classifyCase, asleep ...DropCause) {
	t.Helper()
	vm := filterOf(t, p, slices.Collect(maps.Keys(tab.claims))...)
	for _, c := range cases {
		v := p.classify(tab, c.frame, nil)
		passed := passes(t, vm, c.frame)
		if (v.reply != nil || v.seen != nil) && !passed {
			t.Errorf("%s: dropped by the filter", c.name)
		}
		if slices.Contains(asleep, v.cause) && passed {
			t.Errorf("%s: wakes us up", c.name)
		}
	}
}

// filterOf returns a BPF virtual machine loaded with p's filter for the addresses.
func filterOf(t *testing.T, p protocol, addresses ...netip.Addr) *bpf.VM {
	t.Helper()
	f, err := assembleFilter(p, ourMAC, coveringPrefixes(addresses, maxPrefixes))
	must(t, err)
	return newFilterVM(f)
}

func passes(t *testing.T, vm *bpf.VM, frame []byte) bool {
	t.Helper()
	kept, err := vm.Run(frame)
	if err != nil {
		t.Fatal(err)
	}
	return kept > 0
}
