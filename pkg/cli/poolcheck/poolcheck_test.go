package poolcheck

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

func load(t *testing.T, keys string) config.Config {
	t.Helper()
	c, err := config.Load([]byte(fakeapi.Head + keys))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// wantWarning fails the test unless got is one warning that contains text, or is empty if text is.
func wantWarning(t *testing.T, got []Warning, text string) {
	t.Helper()
	if len(got) != min(len(text), 1) || len(got) > 0 && !strings.Contains(got[0].Message, text) {
		t.Errorf("got %+v, want %q", got, text)
	}
}

func TestInPools(t *testing.T) {
	var addresses []netip.Addr
	for _, text := range []string{"192.0.2.11", "192.0.2.50", "2001:db8::50", "2001:db8:1:0:5054:ff:fe12:3456"} {
		addresses = append(addresses, netip.MustParseAddr(text))
	}
	uses := Uses{
		APIServer:  []netip.AddrPort{netip.MustParseAddrPort("192.0.2.60:6443")},
		Interfaces: InterfacesOf(map[string]debugapi.Summary{"n1": {Host: []debugapi.HostLink{{Name: "eth0", Addresses: addresses}}}}),
	}
	holder := func(address string, port int32) *v1.Service {
		svc := fakeapi.AllocatedService("web", address)
		svc.Spec.Ports = []v1.ServicePort{{Port: port}}
		return svc
	}
	foreign := func(address string, port int32) *v1.Service {
		svc := holder(address, port)
		svc.Status.Conditions = nil
		return svc
	}
	const excluded = "nodes: {excludeAddresses: [192.0.2.50]}\n"
	for name, tt := range map[string]struct {
		pool, more string
		holder     *v1.Service
		want       string
	}{
		"unused addresses":             {pool: "[192.0.2.100/30]"},
		"on an interface":              {pool: "[192.0.2.48/30]", want: "192.0.2.50 is configured on n1 (eth0), and a Service that gets it"},
		"of the API server":            {pool: "[192.0.2.60/32]", want: "192.0.2.60 is the API server's address"},
		"reserved by the controller":   {pool: "[192.0.2.8/29]"},
		"excluded":                     {pool: "[192.0.2.48/30]", more: excluded},
		"excluded too late":            {pool: "[192.0.2.48/30]", more: excluded, holder: holder("192.0.2.50", 80), want: "the Service shop/web has it too"},
		"a draining pool":              {pool: "[192.0.2.48/30], state: draining"},
		"announced by others":          {pool: "[192.0.2.48/30], announcedByOthers: true", more: "advertisements: [{nodeSelector: \"a,!a\", layer2: {}}]\n"},
		"served by another product":    {pool: "[192.0.2.48/30]", holder: foreign("192.0.2.50", 80)},
		"adopted from the API server":  {pool: "[192.0.2.60/32]", holder: foreign("192.0.2.60", 80), want: "is the API server's address, and the Service shop/web has it too"},
		"adopted for the API server":   {pool: "[192.0.2.60/32]", holder: foreign("192.0.2.60", 6443)},
		"adopted although excluded":    {pool: "[192.0.2.70/32]", more: "nodes: {excludeAddresses: [192.0.2.70]}", holder: foreign("192.0.2.70", 80), want: "192.0.2.70 is in nodes.excludeAddresses, and the Service"},
		"allocated and later excluded": {pool: "[192.0.2.70/32]", more: "nodes: {excludeAddresses: [192.0.2.70]}", holder: holder("192.0.2.70", 80)},
		"a Service for the API server": {pool: "[192.0.2.60/32]", holder: holder("192.0.2.60", 6443)},
		"a Service with other ports":   {pool: "[192.0.2.60/32]", holder: holder("192.0.2.60", 80), want: "has it too"},
		"a whole /64 with SLAAC":       {pool: "['2001:db8:1::/64']"},
		"a whole /64 with a fixed one": {pool: "['2001:db8::/64']", want: "2001:db8::50 is configured"},
		"just the address of SLAAC":    {pool: "['2001:db8:1:0:5054:ff:fe12:3456/128']", want: "is configured"},
	} {
		t.Run(name, func(t *testing.T) {
			var services []*v1.Service
			if tt.holder != nil {
				services = append(services, tt.holder)
			}
			c := load(t, fmt.Sprintf("pools: [{name: lan, addresses: %s}]\n%s", tt.pool, tt.more))
			wantWarning(t, uses.InPools(c, services, addresses[:1]), tt.want)
		})
	}
}

func TestOnOtherInterfaces(t *testing.T) {
	link := func(name string, prefixes ...string) plan.Link {
		l := plan.Link{Name: name}
		for _, p := range prefixes {
			l.Prefixes = append(l.Prefixes, netip.MustParsePrefix(p))
		}
		return l
	}
	members := []plan.Member{
		{Links: []plan.Link{link("eth0", "192.0.2.11/24"), link("vlan20", "198.51.100.11/24"), link("eth1", "169.254.0.0/16", "2001:db8::/64")}},
		{Links: []plan.Link{link("ens3", "192.0.2.12/24"), link("wan", "0.0.0.0/0", "203.0.113.1/32")}},
	}
	const (
		one  = "pools: [{name: lan, addresses: [192.0.2.100/30]}]\n"
		two  = "pools: [{name: lan, addresses: [192.0.2.100/30]}, {name: far, addresses: [203.0.113.0/29]}]\n"
		lost = "lies in 192.0.2.0/24, the subnet of eth0, but is announced only on "
	)
	for name, tt := range map[string]struct{ pools, advertisements, want string }{
		"by subnet":                     {two, "{layer2: {}}", ""},
		"on its interface":              {two, "{layer2: {interfaces: [eth0]}}", ""},
		"by the name on another node":   {two, "{layer2: {interfaces: [ens3]}}", ""},
		"on a VLAN":                     {one, "{layer2: {interfaces: [vlan20]}}", lost + "vlan20"},
		"on a VLAN and by subnet":       {two, "{name: a, layer2: {interfaces: [vlan20]}}, {name: b, pools: [lan], layer2: {}}", ""},
		"a VLAN for another pool":       {two, "{pools: [far], layer2: {interfaces: [vlan20]}}", ""},
		"no address, for all pools":     {two, "{layer2: {interfaces: [eth1]}}", lost + "eth1"},
		"no address, for this pool":     {two, "{pools: [lan], layer2: {interfaces: [eth1]}}", ""},
		"no address, for the only pool": {one, "{layer2: {interfaces: [eth1]}}", ""},
		"a gateway in another subnet":   {one, "{layer2: {interfaces: [eth1], gateways: [198.51.100.1/24]}}", lost + "eth1"},
		"a gateway in its subnet":       {two, "{layer2: {interfaces: [eth1], gateways: [192.0.2.1/24]}}", ""},
	} {
		t.Run(name, func(t *testing.T) {
			wantWarning(t, OnOtherInterfaces(load(t, tt.pools+"advertisements: ["+tt.advertisements+"]\n"), members), tt.want)
		})
	}
}

func TestWithClusterIPs(t *testing.T) {
	services := []*v1.Service{
		{Spec: v1.ServiceSpec{Type: v1.ServiceTypeClusterIP, ClusterIP: "10.96.0.10", ExternalIPs: []string{"192.168.1.30", "10.96.1.10"}}},
		{Spec: v1.ServiceSpec{ClusterIP: "10.96.1.10"}},
	}
	const overlaps = "overlaps the range of cluster IPs"
	for name, tt := range map[string]struct{ pool, want string }{
		"an external IP":                      {"192.168.1.10-192.168.1.39", ""},
		"an external IP and a cluster IP":     {"192.168.1.10-192.168.1.39, 10.96.0.1-10.96.0.20", overlaps},
		"a cluster IP that is an external IP": {"10.96.1.0/24", overlaps},
	} {
		t.Run(name, func(t *testing.T) {
			wantWarning(t, WithClusterIPs(load(t, "pools: [{addresses: ["+tt.pool+"]}]\n"), services), tt.want)
		})
	}
}
