package main

import (
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
)

func newRegistry() http.Handler { return registry.New(registry.Logger(log.New(io.Discard, "", 0))) }

// serve runs a registry over plain HTTP on a loopback address, and returns a REGISTRY value for it.
func serve(t *testing.T, address string, h http.Handler) string {
	t.Helper()
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	server := &httptest.Server{Listener: must[net.Listener](t)(net.Listen("tcp", address+":0")), Config: &http.Server{Handler: h}}
	server.Start()
	t.Cleanup(server.Close)
	return server.Listener.Addr().String() + "/team"
}

func pushBuilt(t *testing.T, to string, flags ...string) error {
	return run(t.Context(), append([]string{"-version", tested, "-out", built, "-push", to}, flags...), io.Discard)
}

// wantAdvice checks that a push error includes the remedy and the path of the built images.
func wantAdvice(t *testing.T, err error, remedy string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), remedy) || !strings.Contains(err.Error(), "oci:"+filepath.Join(built, "announcer")) {
		t.Errorf("want %q and the files in: %v", remedy, err)
	}
}

// go-containerregistry allows plain HTTP for 127.0.0.1, but treats 127.0.0.2 like any other host.
func TestPushByPlainHTTPOnlyOnRequest(t *testing.T) {
	to := serve(t, "127.0.0.2", newRegistry())
	wantAdvice(t, pushBuilt(t, to), "PLAIN_HTTP=true")
	if err := pushBuilt(t, to, "-plain-http"); err != nil {
		t.Error(err)
	}
}

// Artifactory responds with 403 for a missing tag.
func TestPushToARegistryThatForbidsMissingTags(t *testing.T) {
	inner := newRegistry()
	to := serve(t, "127.0.0.1", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodHead && strings.Contains(r.URL.Path, "/manifests/") {
			answer := httptest.NewRecorder()
			if inner.ServeHTTP(answer, r); answer.Code == http.StatusNotFound {
				w.WriteHeader(http.StatusForbidden)
				return
			}
		}
		inner.ServeHTTP(w, r)
	}))
	if err := pushBuilt(t, to); err != nil {
		t.Fatal(err)
	}
	must[*v1.Descriptor](t)(remote.Head(must[name.Tag](t)(name.NewTag(to + "/announcer:" + tested))))
}

func TestPushWithoutALoginGivesAdvice(t *testing.T) {
	to := serve(t, "127.0.0.1", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
		w.WriteHeader(http.StatusUnauthorized)
	}))
	wantAdvice(t, pushBuilt(t, to), "docker login 127.0.0.1:")
}

func TestPushToAnUnknownAuthorityGivesAdvice(t *testing.T) {
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	server := httptest.NewTLSServer(newRegistry())
	defer server.Close()
	wantAdvice(t, pushBuilt(t, server.Listener.Addr().String()), "SSL_CERT_FILE")
}

func TestPushCanBeRepeatedButChangesNoVersion(t *testing.T) {
	to := serve(t, "127.0.0.1", newRegistry())
	chart := filepath.Join(t.TempDir(), "chart.tgz")
	pushChart := func(content string) error {
		if err := os.WriteFile(chart, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		return pushBuilt(t, to, "-chart", chart)
	}
	for range 2 {
		if err := pushChart("one"); err != nil {
			t.Fatal(err)
		}
	}
	if err := pushChart("another"); !errors.Is(err, errExists) {
		t.Errorf("another chart under the same version: %v", err)
	}

	others, images := t.TempDir(), t.TempDir()
	for _, p := range programs {
		if err := os.Symlink(must[string](t)(os.Executable()), filepath.Join(others, p.name)); err != nil {
			t.Fatal(err)
		}
	}
	if err := run(t.Context(), []string{"-version", tested, "-arch", "amd64", "-built", others, "-out", images}, io.Discard); err != nil {
		t.Fatal(err)
	}
	err := run(t.Context(), []string{"-version", tested, "-out", images, "-push", to}, io.Discard)
	if err == nil || !strings.Contains(err.Error(), "choose a new version") {
		t.Errorf("other programs under the same version: %v", err)
	}

	for _, p := range programs {
		want := must[v1.Hash](t)(must[v1.ImageIndex](t)(readImage(filepath.Join(built, p.name))).Digest())
		tag := must[name.Tag](t)(name.NewTag(to + "/" + p.name + ":" + tested))
		if got := must[*v1.Descriptor](t)(remote.Head(tag)).Digest; got != want {
			t.Errorf("%s is %s, want %s", tag, got, want)
		}
	}
}
