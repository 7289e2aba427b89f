package inspect

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/exit"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/kubeclient"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/reports"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
	"github.com/ccm-baremetal/ccm-baremetal/test/golden"
)

// pluginCluster is a Cluster that, like the plugin, can get the nodes' subnets from an announcer.
type pluginCluster struct {
	Connection
	subnets []netip.Prefix
}

func (c *pluginCluster) Hosts(context.Context) (f reports.Set) {
	f.Plan.World.Links = []plan.Link{{Name: "eth0", Prefixes: c.subnets}}
	return f
}

func (*pluginCluster) APIServerAddresses(context.Context, kubeclient.Client) (all, clusterInfo []netip.AddrPort) {
	return nil, nil
}

// oneNodeCluster serves a Node at 198.51.100.11 and two Services with addresses of fakeapi.LAN.
func oneNodeCluster(t *testing.T, accepted bool) (kubeconfig string) {
	t.Helper()
	node := v1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}}
	node.Status.Addresses = []v1.NodeAddress{{Type: v1.NodeInternalIP, Address: "198.51.100.11"}}
	objects := map[string]any{
		"/api/v1/nodes": v1.NodeList{Items: []v1.Node{node}},
	}
	if accepted {
		objects["/api/v1/namespaces/kube-system/configmaps/ccm-baremetal-accepted"] = fakeapi.Accepted(fakeapi.LAN)
		objects["/api/v1/services"] = v1.ServiceList{Items: []v1.Service{*fakeapi.AllocatedService("web", "192.0.2.1"), *fakeapi.AllocatedService("db", "192.0.2.2")}}
	}
	return fakeapi.Serve(t, objects)
}

func TestCheckConfigScreens(t *testing.T) {
	const (
		peer      = "bgp: {localASN: 64500, peers: [{name: v4, address: 198.51.100.1, asn: 64501}]}\n"
		twoPeers  = "bgp: {localASN: 64500, peers: [{name: v4, address: 198.51.100.1, asn: 64501}, {name: v6, address: '2001:db8::1', asn: 64501}]}\n"
		byBGP     = "advertisements: [{bgp: {}}]\n"
		byBoth    = "advertisements: [{bgp: {}, layer2: {}}]\n"
		dualStack = "pools: [{addresses: [203.0.113.0/28, '2001:db8:100::/120']}]\n"
		inTheLAN  = "pools: [{addresses: [198.51.100.100-198.51.100.190]}]\n"
		far       = "pools: [{addresses: [203.0.113.0/28]}]\n"
	)
	lan := []netip.Prefix{netip.MustParsePrefix("198.51.100.11/24")}
	loopback := []netip.Prefix{netip.MustParsePrefix("198.51.100.100/32")}
	for name, c := range map[string]struct {
		document string
		cluster  Cluster // nil: without --cluster
		inUse    bool
	}{
		"one-family-of-two":            {document: dualStack + byBGP + peer},
		"one-family-of-the-named-peer": {document: dualStack + "advertisements: [{bgp: {peers: [v6]}}]\n" + twoPeers},
		"a-session-for-each-family":    {document: dualStack + "advertisements: [{name: a, bgp: {peers: [v4]}}, {name: b, bgp: {peers: [v6]}}]\n" + twoPeers},
		"other-family-by-layer2":       {document: dualStack + byBoth + peer},
		"datapath-as-a-switch":         {document: far + "datapath: true\n"},
		"values-of-the-chart":          {document: far + "observeOnly: true\ndatapath: {enabled: true}\nnodes: {manage: false}\n"},
		"honor":                        {document: far + "excludeLabel: honor\n"},
		"bgp-pool-in-the-lan":          {document: inTheLAN + byBGP + peer, cluster: &pluginCluster{subnets: lan}},
		"bgp-pool-in-the-lan-guessed":  {document: inTheLAN + byBGP + peer, cluster: &Connection{}},
		"bgp-and-layer2-in-the-lan":    {document: inTheLAN + byBoth + peer, cluster: &pluginCluster{subnets: lan}},
		"bgp-pool-with-a-host-route":   {document: inTheLAN + byBGP + peer, cluster: &pluginCluster{subnets: loopback}},
		"far-pool-without-announcers":  {document: far, cluster: &pluginCluster{}},
		"address-of-the-api-server":    {document: "pools: [{addresses: [127.0.0.1/32]}]\n", cluster: &Connection{}},
		"addresses-in-no-pool":         {document: inTheLAN, cluster: &pluginCluster{subnets: lan}, inUse: true},
	} {
		t.Run(name, func(t *testing.T) {
			options, args := here, []string{"-"}
			if c.cluster != nil {
				options.Cluster = func() Cluster { return c.cluster }
				args = append(args, "--cluster", "--kubeconfig", oneNodeCluster(t, c.inUse))
			}
			var screen strings.Builder
			screen.WriteString(c.document + "\n")
			cmd := NewCheckConfigCommand(options)
			cmd.SetArgs(args)
			cmd.SetIn(strings.NewReader(fakeapi.Head + c.document))
			cmd.SetOut(&screen)
			err := cmd.Execute()
			if err != nil {
				fmt.Fprintln(&screen, err)
			}
			fmt.Fprintln(&screen, "exit code", exit.Code(err))
			golden.Check(t, "testdata/check-config/"+name+".txt", screen.String())
		})
	}
}
