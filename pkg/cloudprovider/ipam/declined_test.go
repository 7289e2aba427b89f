package ipam

import (
	"fmt"
	"strings"
	"testing"
)

// poolOfFirst returns a world whose pool has the addresses 192.0.2.1 to 192.0.2.last.
func poolOfFirst(t *testing.T, last int) *world {
	w := newWorld(t)
	w.configure(document(t, fmt.Sprintf("- {name: lan, addresses: [192.0.2.1-192.0.2.%d]}", last)))
	return w
}

// reportInUse says that other machines use the addresses of a Service, and returns what it has then.
func (w *world) reportInUse(key Key) string {
	o := w.objects[key]
	o.spec.InUse = o.status
	w.pass(key)
	w.settle()
	return join(o.status)
}

func TestAddressInUseIsReplacedOnlyIfChosenAndUnshared(t *testing.T) {
	for name, c := range map[string]struct {
		asks, otherAsks []string
		want            string
	}{
		"chosen":             {want: "192.0.2.3"},
		"with an unused key": {asks: []string{"key=web"}, want: "192.0.2.3"},
		"requested":          {asks: []string{"addresses=192.0.2.1"}, want: "192.0.2.1"},
		"shared":             {[]string{"key=web", "ports=TCP/80"}, []string{"key=web", "ports=TCP/443"}, "192.0.2.1"},
	} {
		w := poolOfFirst(t, 3)
		w.create(wish(t, "shop/web", c.asks...))
		w.create(wish(t, "shop/other", c.otherAsks...))
		got := w.reportInUse("shop/web")
		if d := w.objects["shop/web"].answer; got != c.want || d.Unmet != "" || strings.Contains(d.Message, "another machine") {
			t.Errorf("%s: it has %s, want %s: %+v", name, got, c.want, d)
		}
	}
}

func TestAddressInUseIsReplacedAFewTimesAndNeverByOneInUse(t *testing.T) {
	// The lists have the last byte of its address after each report.
	for poolSize, lasts := range map[int][]int{20: {2, 3, 4, 5, 6, 6}, 3: {2, 3, 3}} {
		w := poolOfFirst(t, poolSize)
		w.create(wish(t, "shop/web"))
		for _, last := range lasts {
			want := fmt.Sprint("192.0.2.", last)
			if got := w.reportInUse("shop/web"); got != want {
				t.Errorf("with a pool of %d it has %s, want %s", poolSize, got, want)
			}
		}
	}
}
