package status

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/takeover"
)

func TestPageShowsOnlyOrdersThatDelayAnAddress(t *testing.T) {
	p := Pass{Snapshot: plan.Snapshot{Node: "n1"}}
	var want []string
	for i, c := range []struct {
		row, owner, standIn string
		action              plan.Action
		shown               bool
	}{
		{"Elected", "n1", "", plan.Answer, false},
		{"StandIn", "n2", "n1", plan.StandIn, false},
		{"OtherOwner", "n2", "", plan.Yield, false},
		{"CannotServe", "", "", plan.Silent, false},
		{"NoCarrier", "n1", "", plan.Silent, true},
		{"HomeIsChanging", "n1", "", plan.Yield, true},
		{"KubeProxyPending", "n2", "n1", plan.Wait, true},
		{"OwnAddressAfterOutage", "n2", "", plan.ProbeThenAnswer, true},
	} {
		address := netip.AddrFrom4([4]byte{192, 0, 2, byte(i)})
		p.Verdicts = append(p.Verdicts, plan.Verdict{Address: address, Owner: c.owner, StandIn: c.standIn})
		p.Orders = append(p.Orders, takeover.Order{Address: address, Row: &takeover.Row{Name: c.row, Action: c.action}})
		if c.shown {
			want = append(want, c.row)
		}
	}
	var got []string
	for _, o := range delayedOrders(&p) {
		got = append(got, o.Row)
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
