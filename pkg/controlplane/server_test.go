package controlplane

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
)

// bigAnswer is the size of the response to /big, which spans many packets.
const bigAnswer = 100_000

// server configures the behaviour of a host's fake API server.
type server struct {
	bind           string // address and port
	token          string
	unready, dying bool // /readyz and /livez fail, respectively
	hangs          bool // /readyz hangs
	withoutNodes   bool // the server lists no Nodes

	requests int // number of requests from the announcer
}

// guarded protects a server's settings with a mutex, so that tests can change them while it runs.
type guarded struct {
	mu sync.Mutex
	s  server
}

func (g *guarded) set(change func(*server)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	change(&g.s)
}

func (g *guarded) get() (s server) {
	g.set(func(now *server) { s = *now })
	return s
}

func unready(s *server) { s.unready = true }
func dying(s *server)   { s.unready, s.dying = true, true }
func healthy(s *server) { s.unready, s.dying = false, false }

// ServeHTTP implements the fake API server. It responds to "/" with the host's name.
func (m *machine) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/" {
		time.Sleep(60 * time.Millisecond) // so that some requests are always in flight
		fmt.Fprint(w, m.Name)
		return
	}
	m.set(func(s *server) { s.requests++ })
	switch s, path := m.get(), r.URL.Path; {
	case path == "/big":
		fmt.Fprint(w, strings.Repeat("x", bigAnswer))
	case r.Header.Get("Authorization") != "Bearer "+s.token:
		w.WriteHeader(http.StatusUnauthorized)
	case path == "/readyz" && s.hangs:
		<-r.Context().Done()
	case path == "/readyz" && s.unready, path == "/livez" && s.dying:
		w.WriteHeader(http.StatusInternalServerError)
	case path == "/api/v1/nodes" && s.withoutNodes:
		fakeapi.New().ServeHTTP(w, r)
	case path == "/api/v1/nodes":
		m.lan.nodes.ServeHTTP(w, r)
	}
}

func (m *machine) setCordoned(cordoned bool) {
	m.node.Spec.Unschedulable = cordoned
	m.lan.nodes.Put(&m.node)
}

func (m *machine) setNodeAddress(address string) {
	m.node.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: address}}
	m.lan.nodes.Put(&m.node)
}

func (m *machine) startAPI() { m.api = m.listen(m.get().bind) }
func (m *machine) stopAPI()  { kill(m.api) }

// listen runs m's fake API server on address until the test ends.
func (m *machine) listen(address string) *httptest.Server {
	s := &httptest.Server{Config: &http.Server{Handler: m, ErrorLog: log.New(io.Discard, "", 0)}}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader) // httptest's RSA takes most of a test's CPU
	m.Must(err)
	certificate, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, key.Public(), key)
	m.Must(err)
	s.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{certificate}, PrivateKey: key}}}
	m.Do(func() { s.Listener, err = net.Listen("tcp", address) })
	m.Must(err)
	s.StartTLS()
	m.T.Cleanup(func() { kill(s) })
	return s
}

// kill closes a server without waiting for its open watches.
func kill(s *httptest.Server) { s.Config.Close() }
