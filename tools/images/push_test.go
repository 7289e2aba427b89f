package main

import (
	"io"
	"log"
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

func TestPushCanBeRepeatedButChangesNoVersion(t *testing.T) {
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	server := httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	defer server.Close()
	to := server.Listener.Addr().String() + "/team"
	for range 2 {
		if err := run(t.Context(), []string{"-version", tested, "-out", built, "-push", to}, io.Discard); err != nil {
			t.Fatal(err)
		}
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
