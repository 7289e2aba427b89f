package scale

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/netns"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// An announcer with the nftables table is scraped while each of its addresses has traffic.
func TestCountingTrafficInABigCluster(t *testing.T) {
	suite.Slow(t, "needs a big cluster of its own")
	node, client := network(t), namespace(t, "client")
	ip(t, node, "link set wire netns "+client)
	ip(t, client, "link set wire up", "address add 192.0.2.254/24 dev wire", "route add default via 192.0.2.1")
	a := current.start(t, node, cluster(allHere, services, nodes), 0, "--datapath")
	a.counts(t, client, services)
	a.fits(t, services, promises.MemoryWithManyServices.Bound())
}

// counts sends datagrams to the first addresses until the metrics have a series for each.
func (a announcer) counts(t *testing.T, client string, addresses int) {
	t.Helper()
	a.owns(t, addresses)
	var conn *net.UDPConn
	must(t, netns.Do(client, func() (err error) {
		conn, err = net.ListenUDP("udp4", nil)
		return err
	}))
	defer conn.Close()
	expect.Eventually(t, "a series for each address", func(context.Context) error {
		for i := range addresses {
			if _, err := conn.WriteToUDPAddrPort(nil, netip.AddrPortFrom(netip.MustParseAddr(addressOf(i)), 9)); err != nil {
				return err
			}
		}
		page, err := a.metrics()
		if series := strings.Count(page, "\nannouncer_traffic_packets_total{"); err == nil && series != addresses {
			return fmt.Errorf("there are %d", series)
		}
		return err
	})
}
