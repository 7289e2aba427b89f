package config_test

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/txtar"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/golden"
)

var someSubnets = []config.PoolSubnet{
	{Pool: "lan", Subnet: netip.MustParsePrefix("2001:db8:2::/64"), Former: []netip.Prefix{netip.MustParsePrefix("2001:db8:1::/64")}},
	{Pool: "default", Subnet: netip.MustParsePrefix("192.168.1.0/24")},
}

// The output format must stay stable, because it is stored and read by other releases.
func TestResolveWritesPlainAddresses(t *testing.T) {
	archive, err := txtar.ParseFile("testdata/host-parts.txtar")
	if err != nil {
		t.Fatal(err)
	}
	c, accepted, err := config.Resolve(archive.Files[0].Data, someSubnets)
	if err != nil {
		t.Fatal(err)
	}
	golden.Check(t, "testdata/host-parts-resolved.yaml", string(accepted))
	if got := c.Pools[0].HostParts[0].Renumbered(netip.MustParseAddr("2001:db8:1::110")); got.String() != "2001:db8:2::110" {
		t.Errorf("the former address becomes %s", got)
	}
	if _, err := config.Load(accepted); err == nil || !strings.Contains(err.Error(), `unknown key "resolvedFrom"`) {
		t.Errorf("as a user's document, the resolved one gives: %v", err)
	}
}

// checkResolved resolves the host parts in document, and checks that the plain pools of the result
// are the same configuration as its resolvedFrom.
func checkResolved(t *testing.T, document []byte, written config.Config) {
	t.Helper()
	for _, subnets := range [][]config.PoolSubnet{nil, someSubnets} {
		c, accepted, err := config.Resolve(document, subnets)
		if err != nil && subnets != nil {
			checkErrors(t, err)
			continue
		}
		if err != nil {
			t.Fatalf("resolve a valid document: %v", err)
		}
		checkConfig(t, c)
		if c.WrittenHash() != written.Hash || c.Origin.Document != string(document) {
			t.Errorf("the user's document is lost: %+v", c.Origin)
		}
		before, after, _ := strings.Cut(string(accepted), "resolvedFrom: \"{")
		plain, ignored, err := config.LoadAccepted([]byte(before + "unknownKey: \"{" + after))
		if err != nil || !slices.Equal(ignored, []string{"unknownKey"}) {
			t.Fatalf("without resolvedFrom, %v is ignored, with error %v, in\n%s", ignored, err, accepted)
		}
		for i := range c.Pools {
			p := &c.Pools[i]
			p.HostParts = nil
			p.Reservations = slices.DeleteFunc(p.Reservations, func(r config.Reservation) bool { return len(r.Ranges) == 0 })
		}
		if render(plain) != render(c) {
			t.Errorf("the plain pools are\n%s\ninstead of\n%s", render(plain), render(c))
		}
	}
}
