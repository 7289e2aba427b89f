package apiserver

import (
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/owner"
)

// fixedStatus is a transport that responds to every request with one status code.
type fixedStatus int

func (s fixedStatus) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: int(s), Status: http.StatusText(int(s)), Body: http.NoBody}, nil
}

func TestProbeAdvisesARenewalOnlyForRejectedCredentials(t *testing.T) {
	for status, want := range map[fixedStatus]string{
		http.StatusUnauthorized: "Unauthorized: renew scheduler.conf",
		http.StatusForbidden:    "Forbidden: that is normal while the API server starts; if the error lasts, allow the user in scheduler.conf to get /readyz",
	} {
		w := &Watcher{
			o:      Options{Kubeconfig: "scheduler.conf", Address: netip.MustParseAddrPort("192.0.2.11:6443")},
			client: &http.Client{Transport: status},
		}
		level, why := w.probe(t.Context())
		if level != owner.Live || why == nil || !strings.HasSuffix(why.Error(), want) {
			t.Errorf("%d: got the level %v and %q, want Live and %q at the end", status, level, why, want)
		}
	}
}
