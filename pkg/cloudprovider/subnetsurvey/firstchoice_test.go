package subnetsurvey

import (
	"context"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/subnet"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func TestFirstChoiceWaitsForNodesThatMayDisagree(t *testing.T) {
	const never = time.Hour
	for name, test := range map[string]struct {
		address string // n2's IP
		within  netip.Prefix
		want    time.Duration
	}{
		"no announcer, same subnet":  {address: "192.0.2.2", want: startupTimeout},
		"no announcer, other subnet": {address: "198.51.100.2", want: 5 * time.Minute},
		"the pool names the subnet":  {address: "198.51.100.2", within: lan[0].Prefix, want: startupTimeout},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster()
				c.announce(announcer("n1", "old"), nil)
				c.Nodes = func(context.Context) ([]*v1.Node, error) {
					return []*v1.Node{node("n1", "192.0.2.1"), node("n2", test.address)}, nil
				}
				state := subnet.State{Family: config.FamilyOf(lan[0].Prefix.Addr())}
				began := time.Now()
				for time.Since(began) < never {
					state = subnet.Decide(state, config.SubnetSelector{Within: test.within}, c.survey(t))
					if state.Subnet.IsValid() {
						break
					}
					time.Sleep(startupTimeout)
				}
				if waited := time.Since(began); waited != test.want {
					t.Errorf("waited %s, want %s: %+v", waited, test.want, state)
				}
			})
		})
	}
}
