package cluster

import (
	"fmt"
	"net/http"
	"time"

	"k8s.io/client-go/rest"
)

// loginRetryInterval is how long a failed login is cached. A one-shot command therefore prompts
// once, and a watching command recovers from a transient failure.
const loginRetryInterval = time.Minute

// loginFailure is the last login that failed.
type loginFailure struct {
	err error
	at  time.Time
}

// LogIn runs the kubeconfig's exec plugin, unless client-go has valid credentials of it. It has no
// timeout, because a person may have to answer. Left to itself, client-go would run the plugin
// within a request's timeout, and again for each request after a failure.
func (c *Cluster) LogIn() error {
	if last := c.loginFailure.Load(); last != nil && time.Since(last.at) < loginRetryInterval {
		return last.err
	}
	config, err := c.RESTConfig()
	if err != nil || config.ExecProvider == nil {
		return err
	}
	if err := fetchCredentials(config); err != nil {
		err = fmt.Errorf("log in: %w", err)
		c.loginFailure.Store(&loginFailure{err, time.Now()})
		return err
	}
	return nil
}

// fetchCredentials makes client-go run the credential plugin, by authenticating a request that is
// never sent. client-go caches the credentials for all clients in this process.
func fetchCredentials(config *rest.Config) error {
	authenticator, err := rest.HTTPWrappersForConfig(config, discard{})
	if err != nil {
		return err
	}
	request, err := http.NewRequest(http.MethodGet, "/", nil)
	if err != nil {
		return err
	}
	response, err := authenticator.RoundTrip(request)
	if err != nil {
		return err
	}
	return response.Body.Close()
}

// discard is an http.RoundTripper that never uses the network.
type discard struct{}

// RoundTrip returns an empty 200 response without sending the request.
func (discard) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
}
