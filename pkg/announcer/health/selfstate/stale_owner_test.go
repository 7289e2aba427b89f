package selfstate

import (
	"net/netip"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

func TestMemberIsPassedOverOnlyWhileItHasNoAPIServer(t *testing.T) {
	address := netip.MustParseAddr("192.0.2.100")
	took, tookNothing := plan.DigestOf([]plan.Announcement{{Address: address}}), plan.DigestOf(nil)
	for _, c := range []struct {
		what, nodes string
		claims      plan.Digest
		want        string
	}{
		{"it lacks an API server", "yny", tookNothing, "n1"},
		{"it lacks one, and has taken the address", "yny", took, ""},
		{"it has one, and waits for another reason", "yyy", tookNothing, ""},
		{"it runs a release that tells no claims", "yny", 0, ""},
	} {
		n := newNode(t, c.nodes, nil)
		n.Cluster.Members[1].Claims = c.claims
		n.after(time.Minute)
		n.RecordDecision(nil, nil, plan.SysctlEffect{})
		n.after(0)
		n.RecordDecision([]plan.Verdict{{Address: address, Owner: "n1"}}, nil, plan.SysctlEffect{})
		n.now = n.now.Add(offerTimeout - 1)
		if early := n.after(0).Snapshot.Unaware; early != nil {
			t.Errorf("%s: %v are passed over early", c.what, early)
		}
		n.now = n.now.Add(1)
		if got := n.after(0).Snapshot.Unaware[address]; got != c.want {
			t.Errorf("%s: %q is passed over, want %q", c.what, got, c.want)
		}
		n.Cluster.Members[1].NoAPI = false
		if late := n.after(0).Snapshot.Unaware; late != nil {
			t.Errorf("%s: %v are passed over with an API server", c.what, late)
		}
	}
}
