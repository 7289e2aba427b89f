package clusterapi

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"
	"testing"
	"time"

	"k8s.io/client-go/rest"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
)

const (
	longestWait = 1500 * time.Millisecond // of a request during a rollout
	pause       = 50 * time.Millisecond   // between two requests
)

// whileRequestsRun sends requests to the API servers' address and to the Service
// during a rollout. Each must succeed within longestWait.
func (c *cluster) whileRequestsRun(t *testing.T, rollout func()) {
	config := c.RESTConfig()
	tls, err := rest.TLSConfigFor(config)
	expect.Must(t, err)
	client := &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DialContext: config.Dial, TLSClientConfig: tls, DisableKeepAlives: true}}
	var clients sync.WaitGroup
	defer clients.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	for _, url := range []string{"https://" + endpoint + ":6443/api/v1/namespaces/default", "http://" + serviceAddress} {
		clients.Go(func() { t.Logf("%s: %s", url, keepAsking(ctx, t, client, url)) })
	}
	rollout()
	time.Sleep(3 * time.Second)
}

// keepAsking sends one request after the other until ctx ends. Parallel requests would
// pile up in a stall, and their handshakes would prolong it.
func keepAsking(ctx context.Context, t *testing.T, client *http.Client, url string) (attempts observe.Attempts) {
	for ; ctx.Err() == nil; time.Sleep(pause) {
		a := observe.Attempt{Begin: time.Now()}
		first := get(client, url)
		for a.Err = first; a.Err != nil && time.Since(a.Begin) < time.Minute; a.Err = get(client, url) {
			time.Sleep(pause) // clients retry, so an error counts as waiting time
		}
		if a.Took = time.Since(a.Begin); a.Took > longestWait {
			t.Errorf("%s: the request at %s took %v (first error: %v)", url, a.Begin.Format(time.StampMilli), a.Took, first)
		}
		attempts = append(attempts, a)
	}
	return attempts
}

func get(client *http.Client, url string) error {
	response, err := client.Get(url)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if body, err := io.ReadAll(response.Body); err != nil || response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s: %v", response.Status, body, err)
	}
	return nil
}
