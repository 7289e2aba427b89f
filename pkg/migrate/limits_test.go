package migrate

import (
	"fmt"
	"strings"
	"testing"
)

func TestSourcesThatAreTooLargeAreRefusedBeforeTheyAreConverted(t *testing.T) {
	const head = "---\n{apiVersion: metallb.io/v1beta1, metadata: {name: made-by-a-script-%[1]d}, kind: "
	for name, c := range map[string]struct {
		before, each string
		count        int
		want         string
	}{
		"pools":          {"", head + "IPAddressPool, spec: {addresses: [10.%d.%d.0/24]}}\n", 20_000, "the pools alone need more than the 1 MiB"},
		"old pools":      {"address-pools:\n", "- {name: made-by-a-script-%d, protocol: bgp, addresses: [10.%d.%d.0/24]}\n", 20_000, "the pools alone need more than the 1 MiB"},
		"kube-vip":       {"apiVersion: v1\nkind: ConfigMap\nmetadata: {name: kubevip}\ndata:\n", "  cidr-made-by-a-script-%d: 10.%d.%d.0/24\n", 20_000, "the pools alone need more than the 1 MiB"},
		"peers":          {ipAddressPool, head + "BGPPeer, spec: {myASN: 1, peerASN: 2, peerAddress: 10.%d.%d.1}}\n", 2_001, "more than the 2000 BGP peers"},
		"advertisements": {ipAddressPool, head + "L2Advertisement, spec: {interfaces: [eth%d.%d]}}\n", 5_001, "more than the 5000 advertisements"},
	} {
		t.Run(name, func(t *testing.T) {
			var text strings.Builder
			text.WriteString(c.before)
			for i := range c.count {
				fmt.Fprintf(&text, c.each, i, i/250, i%250)
			}
			r, err := Import([]Source{{Name: "f", Text: []byte(text.String())}})
			if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "\n") || len(r.Losses)+len(r.Notes) > 0 {
				t.Errorf("%d losses, %d notes, %.300v", len(r.Losses), len(r.Notes), err)
			}
		})
	}
}

func TestTooManyValuesAreRefusedWithOneError(t *testing.T) {
	poolOf := func(items int) string {
		return "{apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a}, spec: {addresses: [" + strings.Repeat("x,", items) + "]}}"
	}
	aliased := "---\na: &a [" + strings.Repeat("x,", 300) + "]\nb: [" + strings.Repeat("*a,", 300) + "]\n"
	for name, c := range map[string]struct{ text, want string }{
		"a file":                    {poolOf(8_000_000), "f: too large"},
		"aliases of many documents": {strings.Repeat(aliased, 100), "f: too large"},
		"a pool":                    {poolOf(maxSettings), "f: IPAddressPool a: the input is too large"},
	} {
		_, err := Import([]Source{{Name: "f", Text: []byte(c.text)}})
		if err == nil || !strings.HasPrefix(err.Error(), c.want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%s: %.300v", name, err)
		}
	}
}

// Comparing two mappings in both directions would double the work with each level.
func TestDeepCopiesOfAnObjectAreCompared(t *testing.T) {
	deep := strings.Repeat("{a: ", 100) + "x" + strings.Repeat("}", 100)
	object := "---\n{apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a}, spec: {addresses: [192.0.2.0/28], x: " + deep + "}}\n"
	if _, err := Import([]Source{{Name: "f", Text: []byte(object + object)}}); err != nil {
		t.Error(err)
	}
}
