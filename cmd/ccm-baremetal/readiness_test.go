package main

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apiserver/pkg/authentication/request/anonymous"
	"k8s.io/apiserver/pkg/authorization/path"
	"k8s.io/apiserver/pkg/server"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/rest"
	controllerapp "k8s.io/controller-manager/app"
)

// statusTransport answers with a status code. With zero, it refuses the connection.
type statusTransport struct{ code atomic.Int64 }

func (s *statusTransport) RoundTrip(*http.Request) (*http.Response, error) {
	if code := s.code.Load(); code != 0 {
		return &http.Response{StatusCode: int(code), Body: http.NoBody}, nil
	}
	return nil, syscall.ECONNREFUSED
}

func TestReadinessWaitsForTheFirstAnswer(t *testing.T) {
	onlyHealth, err := path.NewAuthorizer([]string{"/healthz"})
	if err != nil {
		t.Fatal(err)
	}
	authn, authz := &server.AuthenticationInfo{Authenticator: anonymous.NewAuthenticator(nil)}, &server.AuthorizationInfo{Authorizer: onlyHealth}
	ready := &readiness{}
	ready.install(authn, authz)
	handler := controllerapp.BuildHandlerChain(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), authz, authn)

	api := &statusTransport{}
	for _, step := range []struct{ api, readiness int }{{0, 403}, {401, 403}, {502, 403}, {200, 200}, {0, 200}} {
		api.code.Store(int64(step.api))
		synctest.Test(t, func(t *testing.T) {
			client := discovery.NewDiscoveryClientForConfigOrDie(&rest.Config{Host: "http://api.invalid", Transport: api})
			go ready.await(t.Context(), client.RESTClient())
			time.Sleep(3 * contactInterval)
		})
		for url, want := range map[string]int{"/healthz": step.readiness, "/healthz?exclude=configuration-controller": 200, "/metrics": 403} {
			w := httptest.NewRecorder()
			handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, url, nil))
			if w.Code != want {
				t.Errorf("the API server answers %d: %s gives %d, want %d", step.api, url, w.Code, want)
			}
		}
	}
}
