package cluster

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/portforward"
	"k8s.io/client-go/transport/spdy"
	"k8s.io/klog/v2"
	"k8s.io/streaming/pkg/httpstream"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/kubeclient"
)

// portForward reaches announcers through the API server and the kubelet, as
// kubectl port-forward does.
type portForward struct {
	config    *rest.Config
	client    kubeclient.Client
	namespace string
	port      int
}

func (f *portForward) reach(ctx context.Context, t Target) (string, error) {
	if err := ctx.Err(); err != nil {
		return "", err
	}
	dialer, err := f.dialer(t.pod)
	if err != nil {
		return "", err
	}
	ready := make(chan struct{})
	var errOut strings.Builder                   // read only after ForwardPorts has returned
	quiet := klog.NewContext(ctx, klog.Logger{}) // client-go would log each cancelled request
	ports, err := portforward.NewOnAddressesForStreamingWithContext(quiet, dialer, []string{"127.0.0.1"}, []string{fmt.Sprintf("0:%d", f.port)}, ready, io.Discard, &errOut)
	if err != nil {
		return "", fmt.Errorf("forward a port to %s: %w", t.pod, err)
	}
	ended := make(chan error, 1)
	go func() { ended <- ports.ForwardPorts() }() // its dial ignores ctx, so nobody waits for it
	select {
	case err := <-ended:
		return "", fmt.Errorf("forward a port to %s: %w %s", t.pod, cmp.Or(err, ctx.Err()), errOut.String())
	case <-ctx.Done():
		return "", fmt.Errorf("forward a port to %s: %w", t.pod, ctx.Err())
	case <-ready:
	}
	local, err := ports.GetPorts()
	if err != nil {
		return "", fmt.Errorf("forward a port to %s: %w", t.pod, err)
	}
	return fmt.Sprintf("http://127.0.0.1:%d", local[0].Local), nil
}

// dialer returns a port-forward dialer for pod. It uses SPDY over WebSocket, which API servers
// support since 1.31, and falls back to plain SPDY.
func (f *portForward) dialer(pod string) (httpstream.Dialer, error) {
	url := f.client.CoreV1().RESTClient().Post().Resource("pods").Namespace(f.namespace).Name(pod).SubResource("portforward").URL()
	round, upgrader, err := spdy.RoundTripperFor(f.config)
	if err != nil {
		return nil, fmt.Errorf("forward a port: %w", err)
	}
	plain := spdy.NewDialerForStreaming(upgrader, &http.Client{Transport: round}, http.MethodPost, url)
	socket, err := portforward.NewSPDYOverWebsocketDialerForStreaming(url, f.config)
	if err != nil {
		return nil, fmt.Errorf("forward a port: %w", err)
	}
	return portforward.NewFallbackDialerForStreaming(socket, plain, func(err error) bool {
		return httpstream.IsUpgradeFailure(err) || httpstream.IsHTTPSProxyError(err)
	}), nil
}
