package scrapeauth

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"io"
	"net"
	"sync"
	"time"
)

const (
	// handshakeRecord is the first byte of every TLS connection (RFC 8446, section 5.1). No HTTP
	// request starts with it.
	handshakeRecord = 22

	// maxBytesPerRead is how much a TLS client may send before some of it is a request. It has room
	// for a handshake and a whole record. crypto/tls alone would buffer 256 KiB for each connection.
	maxBytesPerRead = 32 << 10
)

// Listen returns a listener whose connections use TLS if the client starts a handshake, and are
// plain otherwise. The certificate is self-signed, and is created for the first such client.
func Listen(l net.Listener) net.Listener {
	certificate := sync.OnceValues(selfSigned)
	return listener{l, &tls.Config{
		MinVersion:             tls.VersionTLS12,
		GetCertificate:         func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return certificate() },
		SessionTicketsDisabled: true, // scrapers keep their connections
	}}
}

type listener struct {
	net.Listener
	config *tls.Config
}

// Accept reads nothing, so that a client that sends nothing delays no other client.
func (l listener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &conn{Conn: raw, config: l.config}, nil
}

// A conn chooses between TLS and plain text in its first Read, so the HTTP server's read timeout
// also covers the handshake. That Read must return before any other Read or Write starts.
type conn struct {
	net.Conn
	config *tls.Config

	input     io.LimitedReader // the client's bytes; R is nil until the first byte has arrived
	encrypted *tls.Conn        // nil for plain text
}

func (c *conn) Read(p []byte) (int, error) {
	if c.input.R == nil {
		first := make([]byte, 1)
		if _, err := io.ReadFull(c.Conn, first); err != nil {
			return 0, err
		}
		c.input.R = io.MultiReader(bytes.NewReader(first), c.Conn)
		if first[0] == handshakeRecord {
			c.encrypted = tls.Server(readerConn{c.Conn, &c.input}, c.config)
		}
	}
	if c.encrypted == nil {
		return c.input.R.Read(p)
	}
	c.input.N = maxBytesPerRead
	return c.encrypted.Read(p)
}

func (c *conn) Write(p []byte) (int, error) {
	if c.encrypted == nil {
		return c.Conn.Write(p)
	}
	return c.encrypted.Write(p)
}

// A readerConn is a connection that is read through input.
type readerConn struct {
	net.Conn
	input io.Reader
}

func (c readerConn) Read(p []byte) (int, error) { return c.input.Read(p) }

type connKey struct{}

// ConnContext is for the field of that name in http.Server. It lets a Guard see which requests have
// arrived by TLS.
func ConnContext(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, c)
}

// encrypted reports whether the request with the context ctx has arrived by TLS.
func encrypted(ctx context.Context) bool {
	c, ok := ctx.Value(connKey{}).(*conn)
	return ok && c.encrypted != nil
}

// selfSigned creates a key and its certificate. Any host can start a handshake, so the key is ECDSA,
// which signs much faster than the RSA keys of client-go's generator.
func selfSigned() (*tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("create a key: %w", err)
	}
	template := &x509.Certificate{
		Subject:     pkix.Name{CommonName: "announcer"},
		NotBefore:   time.Now().Add(-time.Hour),
		NotAfter:    time.Now().AddDate(10, 0, 0),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("create a certificate: %w", err)
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, nil
}
