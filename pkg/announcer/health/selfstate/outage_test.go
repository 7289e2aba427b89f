package selfstate

import (
	"net/netip"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// By n0's data, an address has become n1's, and n1 has not taken it. Neither has an API server, so
// n0's data may be the older of the two.
func TestNodeWithoutAPIServerPassesNobodyOver(t *testing.T) {
	address := netip.MustParseAddr("192.0.2.100")
	n := newNode(t, "nny", nil)
	n.Cluster.Members[1].Claims = plan.DigestOf(nil)
	n.after(time.Minute)
	n.RecordDecision(nil, nil, plan.SysctlEffect{})
	n.APILostAt = n.now
	n.after(0)
	n.RecordDecision([]plan.Verdict{{Address: address, Owner: "n1"}}, nil, plan.SysctlEffect{})

	n.now = n.now.Add(time.Minute)
	if got := n.after(0).Snapshot.Unaware; got != nil {
		t.Errorf("without an API server it passes over %v", got)
	}
	n.APILostAt = time.Time{}
	if got := n.after(0).Snapshot.Unaware[address]; got != "n1" {
		t.Errorf("with an API server it passes over %q, want n1", got)
	}
}
