package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestGateways(t *testing.T) {
	const head = "apiVersion: " + APIVersion + "\nkind: " + Kind + "\npools: [{addresses: [192.0.2.100]}]\nadvertisements:\n"
	one := func(gateways string) string { return "- layer2: {gateways: " + gateways + "}\n" }
	many := ""
	for i := range MaxGateways + 1 {
		many += fmt.Sprintf("- {name: a%d, layer2: {gateways: [192.0.2.1]}}\n", i)
	}
	for advertisements, want := range map[string]string{
		one(`[192.0.2.1/24, "fe80::1"]`): "[{192.0.2.1 192.0.2.0/24} {fe80::1 invalid Prefix}]",
		one("[router]"):                  "is not an address",
		one("[224.0.0.1]"):               "cannot be a router",
		one(`["fe80::1%eth0"]`):          "cannot be a router",
		one("[192.0.2.1, 192.0.2.2]"):    "has two gateways of one family",
		one("[]"):                        "remove the key",
		many:                             "at most 127 advertisements may",
	} {
		c, err := Load([]byte(head + advertisements))
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(c.Advertisements[0].Layer2.Gateways)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%.60s: got %s, want %s", advertisements, got, want)
		}
	}
}
