package cloudprovider

import (
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
	"testing/synctest"
	"time"

	coordination "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/fence"
)

type acceptingServer struct{}

func (acceptingServer) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
}

func TestOnlyTheLeaderReleasesTheLease(t *testing.T) {
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		holder   string
		renewed  time.Duration // how long ago; 0 means never
		released bool
	}{
		"leader":                       {host + "_a", time.Second, true},
		"standby on the leader's host": {host + "_a", 0, false},
		"leader that was paused":       {host + "_a", time.Minute, false},
		"Lease taken by hand":          {"somebody", time.Second, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			client := fake.NewClientset(&coordination.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: "a", Name: "b"}, Spec: coordination.LeaseSpec{HolderIdentity: &c.holder}})
			l := &leadership{fence.New("b", 10*time.Second), client.CoordinationV1().Leases("a"), "b"}
			if c.renewed > 0 {
				renewal := httptest.NewRequest(http.MethodPut, "/apis/coordination.k8s.io/v1/namespaces/a/leases/b", nil)
				if _, err := l.fence.Wrap(acceptingServer{}).RoundTrip(renewal); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(c.renewed)
			err := l.resign(t.Context())
			lease, getErr := l.leases.Get(t.Context(), "b", metav1.GetOptions{})
			if err = errors.Join(err, getErr); err != nil || (*lease.Spec.HolderIdentity == "") != c.released {
				t.Errorf("%s: %+v, %v", name, lease, err)
			}
		})
	}
}

// oneConnection accepts the same connection each time.
type oneConnection struct {
	net.Listener
	conn net.Conn
}

func (c oneConnection) Accept() (net.Conn, error) { return c.conn, nil }

func TestOnlyAStandbyHangsUpOnASharedPort(t *testing.T) {
	for _, leads := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			scraper, conn := net.Pipe()
			_, err := standbyListener{oneConnection{conn: conn}, func() bool { return leads }}.Accept()
			if err = errors.Join(err, scraper.SetDeadline(time.Now().Add(time.Minute))); err != nil {
				t.Fatal(err)
			}
			if _, err := scraper.Read(make([]byte, 1)); errors.Is(err, io.EOF) == leads {
				t.Errorf("leads: %t, read: %v", leads, err)
			}
		})
	}
}
