package installed

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// These faults make living nodes look dead. The nftables table must reset no connection
// for that, and must stop avoiding a pod as soon as it is reachable again.
func TestTableSparesLivingNodes(t *testing.T) {
	suite.Slow(t, "takes minutes")
	s := newShop(t, lab.Options{}, product.Options{Config: configuration})
	all := []string{"n1", "n2", "n3"}
	for _, c := range []struct {
		name  string
		lasts time.Duration
		begin func(context.Context) (end func() error, err error)
	}{
		{"Pause", 3 * time.Second, func(ctx context.Context) (func() error, error) { return s.PauseNode(ctx, "n1") }},
		{"SwitchOff", 30 * time.Second, func(ctx context.Context) (func() error, error) {
			return func() error { return s.SwitchOn(ctx, 0) }, s.SwitchOff(ctx)
		}},
		{"PortsBlock", 15 * time.Second, func(ctx context.Context) (func() error, error) {
			return func() error { return s.Heal(ctx, all...) }, s.CutSilently(ctx, all...)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s.waitWhole(t)
			owned := s.byOwner(t, s.ofCluster)
			endConnections := s.keepOpen(t, slices.Repeat(slices.Concat(owned["n2"], owned["n3"]), 3))
			end, err := c.begin(t.Context())
			expect.Must(t, err)
			time.Sleep(c.lasts)
			expect.Must(t, end())
			time.Sleep(time.Second)
			for _, node := range all {
				if avoided := s.avoidedBy(t, node); avoided != "" {
					t.Errorf("a second after the fault, %s still avoids %s", node, avoided)
				}
			}
			time.Sleep(15 * time.Second) // by then connections to pods considered dead would be reset
			if err := endConnections().beyond(0); err != nil {
				t.Error(err)
			}
		})
	}
}

// avoidedBy returns the pod IPs that the node's nftables rules skip as dead.
func (s *shop) avoidedBy(t *testing.T, node string) string {
	t.Helper()
	set, err := s.Run(expect.Bounded(t), node, "nft", "list", "set", "ip", "ccm-baremetal", "dead-endpoints")
	expect.Must(t, err)
	_, elements, _ := strings.Cut(set, "elements = ")
	return strings.Join(strings.Fields(elements), " ")
}
