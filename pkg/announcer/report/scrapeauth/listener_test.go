package scrapeauth

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestListenerServesTLSAndPlainHTTPOnOnePort(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, encrypted(r.Context())) }))
	server.Listener = Listen(server.Listener)
	server.Config.ConnContext = ConnContext
	server.Start()
	defer server.Close()
	dial := func() net.Conn {
		c, err := net.Dial("tcp", server.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		if err := c.SetDeadline(time.Now().Add(time.Minute)); err != nil {
			t.Fatal(err)
		}
		return c
	}
	dial() // a silent client delays nobody

	for _, c := range []struct {
		conn net.Conn
		want string
	}{
		{dial(), "false"},
		{tls.Client(dial(), &tls.Config{InsecureSkipVerify: true}), "true"},
		{tls.Client(dial(), &tls.Config{InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12}), "true"},
	} {
		responses := bufio.NewReader(c.conn)
		for i := range 10 { // together more than maxBytesPerRead
			fmt.Fprintf(c.conn, "GET / HTTP/1.1\r\nHost: n1\r\nPadding: %s\r\n\r\n", strings.Repeat("x", 16<<10))
			response, err := http.ReadResponse(responses, nil)
			if err != nil {
				t.Fatalf("request %d, TLS %s: %v", i, c.want, err)
			}
			if body, err := io.ReadAll(response.Body); string(body) != c.want || err != nil {
				t.Errorf("request %d: encrypted is %s, want %s; error %v", i, body, c.want, err)
			}
		}
	}
}

// discardingConn is a connection that ignores writes.
type discardingConn struct{ readerConn }

func (discardingConn) Write(p []byte) (int, error) { return len(p), nil }

func TestListenerReadsLittleOfAnOversizedHandshake(t *testing.T) {
	hello := append([]byte{1, 0, 0xff, 0xff}, make([]byte, 0xffff)...) // the longest that crypto/tls buffers
	var records bytes.Buffer
	for ; len(hello) >= 256; hello = hello[256:] {
		records.Write([]byte{handshakeRecord, 3, 1, 1, 0})
		records.Write(hello[:256])
	}
	sent := records.Len()
	c := &conn{Conn: discardingConn{readerConn{input: &records}}, config: &tls.Config{}}
	if _, err := c.Read(make([]byte, 1)); err == nil {
		t.Error("the handshake succeeded")
	}
	if read := sent - records.Len(); read != maxBytesPerRead {
		t.Errorf("read %d of %d bytes", read, sent)
	}
}
