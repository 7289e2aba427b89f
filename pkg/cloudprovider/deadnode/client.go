package deadnode

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
)

// NewClient returns an API client with its own connections, and a function that closes the idle
// ones, for Options.Client and Options.CloseIdle. A shared connection might lead to an API server
// on the dead node, and would hang for 45 s.
func NewClient(c *rest.Config) (kubernetes.Interface, func(), error) {
	c = rest.CopyConfig(c)
	c.Dial = redial((&net.Dialer{}).DialContext)
	c.QPS, c.Burst = 200, 500 // enough for a full node at three requests per pod
	httpClient, err := rest.HTTPClientFor(c)
	if err != nil {
		return nil, nil, fmt.Errorf("make a transport: %w", err)
	}
	client, err := kubernetes.NewForConfigAndClient(c, httpClient)
	if err != nil {
		return nil, nil, fmt.Errorf("make a client: %w", err)
	}
	return client, func() { utilnet.CloseIdleConnectionsFor(httpClient.Transport) }, nil
}

// A DialFunc opens a connection, like net.Dialer's DialContext.
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// redial wraps dial so that it retries after short, increasing timeouts. Through the "kubernetes"
// Service, each attempt may reach a different API server.
func redial(dial DialFunc) DialFunc {
	const step, attempts = 100 * time.Millisecond, 10
	return func(ctx context.Context, network, address string) (conn net.Conn, err error) {
		for i := range attempts {
			attempt, cancel := context.WithTimeout(ctx, time.Duration(i+1)*step)
			conn, err = dial(attempt, network, address)
			cancel()
			if e, ok := errors.AsType[net.Error](err); !ok || !e.Timeout() || ctx.Err() != nil {
				break
			}
		}
		return conn, err
	}
}
