package ipam

import (
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
)

func TestForeignNeedsAnUnknownAddressOutsideThePools(t *testing.T) {
	w := newHarness(t)
	w.configure(document(t, "- {name: public, addresses: [192.0.2.10-192.0.2.11]}"))
	w.create(newRequest(t, "web/served"))
	inside, outside := addressList("192.0.2.11"), addressList("203.0.113.1")
	for name, c := range map[string]struct {
		request Request
		want    bool
	}{
		"outside the pools":          {Request{Key: "web/new", Held: outside}, true},
		"in a pool":                  {Request{Key: "web/new", Held: inside}, false},
		"confirmed by the condition": {Request{Key: "web/new", Held: outside, Given: []condition.Confirmation{{Address: outside[0]}}}, false},
		"written over an allocation": {Request{Key: "web/served", Held: outside}, false},
	} {
		if d, got := w.a.Foreign(c.request); got != c.want || d.Foreign != c.want {
			t.Errorf("%s: got %t and %+v, want %t", name, got, d, c.want)
		}
	}
}

// web/b shares an IP with web/a, and is edited. Its status is not written yet.
func TestDecisionExplainsOnlyAForcedEndOfSharing(t *testing.T) {
	for edit, want := range map[string]bool{
		"key=k ports=TCP/1":                          true,
		"key=other ports=TCP/2 addresses=192.0.2.11": false,
	} {
		w := newHarness(t)
		w.configure(document(t, "- {name: public, addresses: [192.0.2.10-192.0.2.11]}"))
		w.create(newRequest(t, "web/a", "key=k", "ports=TCP/1"))
		w.create(newRequest(t, "web/b", "key=k", "ports=TCP/2"))
		w.broken = true
		(&stage{harness: w}).edit(strings.Fields("web/b " + edit))
		if d := w.objects["web/b"].answer; join(d.Addresses) != "192.0.2.11" || (d.Parted != "") != want || d.Reassigned {
			t.Errorf("%s: got %+v", edit, d)
		}
	}
}
