package config_test

import (
	"os"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Hashes are stored, and releases that run side by side compare them. These values come from
// v0.14.0, and must never change.
func TestHashesKeepTheirValues(t *testing.T) {
	const pools = "pools: [{addresses: [192.0.2.200]}]\n"
	for want, document := range map[string]string{
		"175912f134d0": head + pools,
		"623c40c0fc1a": head + pools + "# a comment\r\n",
		"1a97c5182ac1": "\ufeff" + head + pools,
		"7ebb4214ef62": head + `pools: [{addresses: [192.0.2.200], priority: "-1"}]` + "\n",
		"a6c80f50cff9": head + "pools: [{addresses: [192.0.2.200], namespaces: [shop]}]\n",
		"70eaacd561d9": head + pools + "bgp: {backend: frr, localASN: 64500, peers: [{address: 192.0.2.1, asn: 64501, vrf: default}]}\n",
	} {
		if got := load(t, document).Hash; got != want {
			t.Errorf("the hash is %s, want %s, for\n%s", got, want, document)
		}
	}

	resolved, err := os.ReadFile("testdata/host-parts-resolved.yaml")
	if err != nil {
		t.Fatal(err)
	}
	c, _, err := config.LoadAccepted(resolved)
	if err != nil || c.Hash != "cd635cc8c254" || c.WrittenHash() != "0fa25958a898" {
		t.Errorf("resolved host parts have the hash %s, were written with the hash %s, and give the error %v", c.Hash, c.WrittenHash(), err)
	}
}
