package cloudprovider

import (
	"crypto/x509"
	"net/http"
	"net/netip"
	"sync/atomic"
)

// serverCertificate records the certificate that the API server presents. It lists the control
// plane's virtual IP, whichever program provides that, and reading it needs no permission.
type serverCertificate struct {
	latest atomic.Pointer[x509.Certificate]
}

// wrap returns a transport that records the certificate of each response from next.
func (c *serverCertificate) wrap(next http.RoundTripper) http.RoundTripper {
	return certificateTransport{next, c}
}

// ips returns the IPs in the certificate of the latest response. It returns nil before the first
// response, and without TLS.
func (c *serverCertificate) ips() []netip.Addr {
	certificate := c.latest.Load()
	if certificate == nil {
		return nil
	}
	var out []netip.Addr
	for _, ip := range certificate.IPAddresses {
		if a, ok := netip.AddrFromSlice(ip); ok {
			out = append(out, a.Unmap())
		}
	}
	return out
}

type certificateTransport struct {
	next        http.RoundTripper
	certificate *serverCertificate
}

func (t certificateTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := t.next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if response.TLS != nil && len(response.TLS.PeerCertificates) > 0 {
		t.certificate.latest.Store(response.TLS.PeerCertificates[0])
	}
	return response, nil
}

// WrappedRoundTripper lets client-go reach the underlying transport, to close idle connections.
func (t certificateTransport) WrappedRoundTripper() http.RoundTripper { return t.next }
