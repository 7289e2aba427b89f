package datapath

import (
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/golden"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

const rulesHeader = `# Generated from a real kernel by make update, as root. docs/datapath.md explains the features.
#
# The announcer's nftables rules with every feature in use, as "nft --terse list table" prints them.
# The node has 192.0.2.11 and 2001:db8:1::11 on eth0, where rp_filter is 1. Its gateways
# 198.51.100.1 and 2001:db8:2::1 are on eth1, which has no address. datapath.egressExcept lists
# 10.0.0.0/8 and fd00::/8. Source ranges have the lengths /24 and /32, and /32 for IPv6. The ranges
# and the addresses of Services and pods are elements of the sets, and not shown. The rules with the
# mark 0xc00 and the priority 7956:3 exist only on a node that runs Cilium, as this one does.

`

func TestRulesAsNftPrintsThem(t *testing.T) {
	const program = "/opt/nft-trixie/nft" // releases print differently; scripts/need unpacks this one
	wire.Need(t, program)
	l := newLAN(t, 1, byGateway+"datapath: {egressExcept: [10.0.0.0/8, 'fd00::/8']}")
	n := l.nodes[0]
	n.Sysctl("net/ipv4/conf/eth0/rp_filter", "1")
	for _, links := range []string{"all", "default"} { // a namespace inherits this from the host
		n.Sysctl("net/ipv4/conf/"+links+"/src_valid_mark", "0")
	}
	ip(n.Host, "link add "+ciliumInterface+" type veth peer name cilium_net")
	l.enableEgress()
	l.restrict("192.0.2.0/24", "203.0.113.2/32", "2001:db8::/32")
	l.announceOnSecondLink(n)
	n.leavesOut()
	listed := n.Sh("for family in ip ip6 arp; do " + program + " --terse list table $family " + TableName + "; done")
	golden.Check(t, "../../../docs/reference/nftables.nft", rulesHeader+listed)
}
