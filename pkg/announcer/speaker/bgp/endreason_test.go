package bgp_test

import (
	"strings"
	"testing"
	"testing/synctest"

	wire "github.com/osrg/gobgp/v4/pkg/packet/bgp"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
)

// refuse closes the next connection before the router's OPEN, as FRR does after its prefix limit.
func refuse(ends <-chan *routerConn) {
	f := <-ends
	f.expect(wire.BGP_MSG_OPEN)
	_ = f.Close()
	synctest.Wait()
}

func TestEndReasonIsKeptUntilTheNextSession(t *testing.T) {
	inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
		s.Set([]plan.Peering{peering("r1", "192.0.2.1", nil)})
		f := <-ends
		f.answer(usual(90))
		f.write(framed(wire.BGP_MSG_NOTIFICATION, wire.BGP_ERROR_CEASE, wire.BGP_ERROR_SUB_MAXIMUM_NUMBER_OF_PREFIXES_REACHED))
		const reason = "the router closed the session: its prefix limit was reached (raise the limit, then clear the session on the router)"
		for range 3 {
			refuse(ends)
			if got, want := s.Sessions()[0].Why, reason+"; last attempt: the router closed the connection"; got != want {
				t.Fatalf("got  %q\nwant %q", got, want)
			}
		}

		f = <-ends
		f.answer(usual(90))
		synctest.Wait()
		if got := s.Sessions()[0]; got.State != bgp.Established || got.Why != "" || got.LastLoss.Reason != reason {
			t.Errorf("the next session is %s, because of %q, after the loss %+v", got.State, got.Why, got.LastLoss)
		}
	})
}

// BIRD refuses a node for minutes after an error, so the error must stay visible. It must not hide the
// usual advice, because the neighbour may have been removed since.
func TestOpenFailureIsKeptUntilTheNextSession(t *testing.T) {
	for name, tt := range map[string]struct {
		reply []byte // to the node's OPEN
		want  string
	}{
		"wrong localASN": {
			framed(wire.BGP_MSG_NOTIFICATION, wire.BGP_ERROR_OPEN_MESSAGE_ERROR, wire.BGP_ERROR_SUB_BAD_PEER_AS),
			"the router closed the session: Bad Peer AS, it expects a different localASN; last attempt: the router closed the connection: add this node's address",
		},
		"wrong asn": {
			opening(90, 2, 6, 65, 4, 0, 0, 0, 7),
			"the router has AS 7, not 64501; last attempt: the router closed the connection",
		},
		"no wrong setting": {
			framed(wire.BGP_MSG_NOTIFICATION, wire.BGP_ERROR_CEASE, wire.BGP_ERROR_SUB_CONNECTION_REJECTED),
			"the router closed the connection: add this node's address",
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
				s.Set([]plan.Peering{peering("r1", "192.0.2.1", nil)})
				f := <-ends
				f.expect(wire.BGP_MSG_OPEN)
				f.write(tt.reply)
				_ = f.Close()
				for range 3 {
					refuse(ends)
					if got := s.Sessions()[0].Why; !strings.HasPrefix(got, tt.want) {
						t.Fatalf("got  %q\nwant %q", got, tt.want)
					}
				}

				f = <-ends
				f.answer(usual(90))
				f.expect(wire.BGP_MSG_UPDATE)
				synctest.Wait()
				_ = f.Close()
				refuse(ends)
				if got := s.Sessions()[0].Why; !strings.HasPrefix(got, "the router closed the connection; last attempt: ") {
					t.Errorf("after a later session, the reason is %q", got)
				}
			})
		})
	}
}

// A router that restarts without its configuration sends no NOTIFICATION.
func TestNeighbourAdviceFollowsAnEndWithoutNotification(t *testing.T) {
	inBubble(t, func(t *testing.T, s *bgp.Speaker, ends <-chan *routerConn) {
		s.Set([]plan.Peering{peering("r1", "192.0.2.1", nil)})
		f := <-ends
		f.answer(usual(90))
		f.expect(wire.BGP_MSG_UPDATE)
		synctest.Wait()
		_ = f.Close()
		refuse(ends)
		const want = "the router closed the connection; last attempt: the router closed the connection: add this node's address"
		if got := s.Sessions()[0].Why; !strings.HasPrefix(got, want) {
			t.Errorf("got  %q\nwant %q", got, want)
		}
	})
}
