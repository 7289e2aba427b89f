package scrapeauth

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	authorizationv1 "k8s.io/api/authorization/v1"
	"k8s.io/client-go/rest"
)

func pemOf(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}

// reviewerOf returns a Reviewer for an API server that runs handler. Its configuration has every
// kind of credentials.
func reviewerOf(t *testing.T, handler http.HandlerFunc) Reviewer {
	t.Helper()
	api := httptest.NewUnstartedServer(handler)
	api.TLS = &tls.Config{ClientAuth: tls.RequestClientCert}
	api.StartTLS()
	t.Cleanup(api.Close)
	key, err := x509.MarshalPKCS8PrivateKey(api.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	certificate := pemOf("CERTIFICATE", api.Certificate().Raw)
	review, err := NewReviewer(&rest.Config{
		Host: api.URL + "/prefix", BearerToken: "the announcer's", Impersonate: rest.ImpersonationConfig{UserName: "admin"},
		TLSClientConfig: rest.TLSClientConfig{CAData: certificate, CertData: certificate, KeyData: pemOf("PRIVATE KEY", key)},
	})
	if err != nil {
		t.Fatal(err)
	}
	return review
}

func TestReviewUsesOnlyTheScrapersToken(t *testing.T) {
	review := reviewerOf(t, func(w http.ResponseWriter, r *http.Request) {
		var body authorizationv1.SelfSubjectAccessReview
		if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
			t.Error(err)
		}
		got := fmt.Sprint(r.Method, " ", r.URL.Path, r.Header["Authorization"], r.Header["Impersonate-User"], r.TLS.PeerCertificates, *body.Spec.NonResourceAttributes)
		if want := "POST /prefix/apis/authorization.k8s.io/v1/selfsubjectaccessreviews[Bearer scraper] [] [] {/metrics get}"; got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
		fmt.Fprint(w, `{"status": {"allowed": true}}`)
	})
	if verdict, err := review(t.Context(), "scraper"); verdict != Allowed || err != nil {
		t.Errorf("verdict %d, error %v", verdict, err)
	}
}

func TestReviewSeparatesRefusalsFromOutages(t *testing.T) {
	for _, c := range []struct {
		status int
		body   string
		want   Verdict
		outage bool
	}{
		{status: 201, body: `{"status": {"allowed": true}}`, want: Allowed},
		{status: 201, body: `{"status": {"allowed": false}}`, want: Forbidden},
		{status: 201, body: `{"status": {"allowed": false, "evaluationError": "clusterrole not found"}}`, want: Forbidden},
		{status: 401, want: Unauthenticated},
		{status: 403, want: Forbidden},
		{status: 200, body: "<html>a proxy</html>", outage: true},
		{status: 429, outage: true},
		{status: 500, outage: true},
		{status: 503, body: `{"status": {"allowed": true}}`, outage: true},
	} {
		verdict, err := reviewerOf(t, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(c.status)
			fmt.Fprint(w, c.body)
		})(t.Context(), "scraper")
		if verdict != c.want || (err != nil) != c.outage {
			t.Errorf("%d %s: verdict %d, error %v", c.status, c.body, verdict, err)
		}
	}
}
