package cloudprovider

import (
	"net/http/httptest"
	"net/netip"
	"slices"
	"testing"

	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
)

func TestServerCertificateListsTheIPsOfTheLatestResponse(t *testing.T) {
	withTLS, plain := httptest.NewTLSServer(&writeRecorder{}), httptest.NewServer(&writeRecorder{})
	defer plain.Close()
	var certificate serverCertificate
	request := func(server *httptest.Server) error {
		c := &rest.Config{Host: server.URL, Transport: server.Client().Transport, WrapTransport: certificate.wrap}
		return deleteNode(t, kubernetes.NewForConfigOrDie(c))
	}
	if err := request(plain); err != nil || certificate.ips() != nil {
		t.Errorf("without TLS: got %v and the error %v, want neither", certificate.ips(), err)
	}

	want := []netip.Addr{netip.MustParseAddr("127.0.0.1"), netip.IPv6Loopback()}
	if err := request(withTLS); err != nil || !slices.Equal(certificate.ips(), want) {
		t.Errorf("got %v and the error %v, want %v", certificate.ips(), err, want)
	}

	withTLS.Close()
	if err := request(withTLS); err == nil || !slices.Equal(certificate.ips(), want) {
		t.Errorf("in an outage: got %v and the error %v, want %v and an error", certificate.ips(), err, want)
	}
}
