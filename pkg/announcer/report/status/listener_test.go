package status

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"
)

// publicPort starts a status server on loopback. The returned function requests /healthz from
// source IP 127.0.0.n, with header as padding, over a new connection that it leaves open. The
// status code is 0 if the server closed the connection.
func publicPort(t *testing.T) func(n byte, header string) (int, net.Conn) {
	public := listen(t)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- newRig().ServePublic(ctx, public) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("serve: %v", err)
		}
	})
	return func(n byte, header string) (int, net.Conn) {
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, n)}}
		conn, err := dialer.Dial("tcp", public.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		_, _ = fmt.Fprintf(conn, "GET /healthz HTTP/1.1\r\nHost: n1\r\nPadding: %s\r\n\r\n", header) // if this fails, so does the read
		response, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			return 0, conn
		}
		return response.StatusCode, conn
	}
}

func TestPublicPortLimitsConnectionsAndStillAnswersTheKubelet(t *testing.T) {
	get := publicPort(t)
	const kubelet, firstPod, pods = 1, 2, maxRemoteConnections / maxClientConnections
	var last net.Conn
	for pod := byte(firstPod); pod < firstPod+pods; pod++ {
		for i := range maxClientConnections {
			var code int
			if code, last = get(pod, ""); code != http.StatusOK {
				t.Fatalf("connection %d of client %d: status %d", i+1, pod, code)
			}
		}
		if code, _ := get(pod, ""); code != 0 {
			t.Fatalf("client %d got one connection too many", pod)
		}
	}
	if code, _ := get(firstPod+pods, ""); code != 0 {
		t.Errorf("there are more than %d connections", maxRemoteConnections)
	}
	if code, _ := get(kubelet, ""); code != http.StatusOK {
		t.Errorf("the kubelet gets status %d", code)
	}
	if err := last.Close(); err != nil {
		t.Fatal(err)
	}
	for end := time.Now().Add(20 * time.Second); ; time.Sleep(100 * time.Millisecond) {
		if code, _ := get(firstPod+pods, ""); code == http.StatusOK {
			return
		}
		if time.Now().After(end) {
			t.Fatal("a closed connection makes no room")
		}
	}
}

func TestPublicPortRefusesLongHeaders(t *testing.T) {
	if code, _ := publicPort(t)(1, strings.Repeat("x", 2*maxHeaderBytes)); code == http.StatusOK {
		t.Errorf("status %d", code)
	}
}
