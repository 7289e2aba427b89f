package inspect

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/internal/subnet"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

func TestCheckConfigShowsWhatHostPartsResolveTo(t *testing.T) {
	const manifest = "apiVersion: v1\nkind: ConfigMap\ndata:\n  config.yaml: |\n"
	document := fakeapi.Head + "pools: [{name: lan, hostParts: [0.0.0.200-0.0.0.220]}]\n"
	text := manifest + "    " + strings.ReplaceAll(document, "\n", "\n    ")
	in := func(prefix string) *subnet.Survey {
		p := netip.MustParsePrefix(prefix)
		n := subnet.Node{Name: "n1", Answered: true, Addresses: []netip.Addr{p.Addr()}, Subnets: []subnet.Subnet{{Interface: "eth0", Prefix: p, Preferred: true}}}
		return &subnet.Survey{Nodes: []subnet.Node{n}, Complete: true}
	}
	for want, survey := range map[string]*subnet.Survey{
		"in a subnet that is not known yet: --cluster shows it":                        nil,
		"in a subnet that is not known yet: nobody answers":                            {Problem: "nobody answers"},
		"-: pool lan has host parts 0.0.0.200-0.0.0.220 in 192.0.2.0/24\n":             in("192.0.2.0/24"),
		`-:7: pools[0] (lan).hostParts[0]: "0.0.0.200-0.0.0.220" does not fit subnet `: in("192.0.2.0/25"),
	} {
		f := checkFile("-", strings.NewReader(text))
		if survey != nil {
			impactChecker{reports: func() subnet.Survey { return *survey }}.check(&f)
		}
		var out strings.Builder
		f.write(&out)
		if !strings.Contains(out.String(), want) {
			t.Errorf("want %q in\n%s", want, &out)
		}
	}
}
