package main

import (
	"archive/tar"
	"bytes"
	"context"
	"debug/buildinfo"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// A program is the binary in an image, and the user (UID:GID) that runs it.
type program struct{ name, user string }

var programs = []program{
	{"ccm-baremetal", "65532:65532"},
	{"announcer", "0:0"}, // Kubernetes gives NET_RAW to root only
}

// repository is where registries, scanners and update bots find the source of an image.
const repository = "https://github.com/ccm-baremetal/ccm-baremetal"

// materialsFile is the bill of materials in the root of each image.
const materialsFile = "sbom.cdx.json"

// A builder makes the images of one version.
type builder struct {
	root, version, commit, out string
	built                      string    // directory of prebuilt binaries; if empty, they are compiled
	created                    time.Time // when the source was committed
}

// write builds a program's image for each architecture. It writes one multi-architecture OCI layout
// to out/NAME. For each architecture, it also writes a loadable archive, out/NAME-ARCH.tar, and a
// bill of materials.
func (b builder) write(ctx context.Context, p program, architectures []string) error {
	dir := filepath.Join(b.out, p.name)
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	tag, err := name.NewTag(p.name + ":" + b.version)
	if err != nil {
		return err
	}
	index := mutate.IndexMediaType(empty.Index, types.OCIImageIndex)
	for _, arch := range architectures {
		image, err := b.image(ctx, p, arch)
		if err != nil {
			return fmt.Errorf("for %s: %w", arch, err)
		}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{
			Add:        image,
			Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: arch}},
		})
		if err := tarball.WriteToFile(b.path(p, arch, "tar"), tag, image); err != nil {
			return fmt.Errorf("write the archive for %s: %w", arch, err)
		}
	}
	written, err := layout.Write(dir, empty.Index)
	if err != nil {
		return err
	}
	return written.AppendIndex(index, layout.WithAnnotations(map[string]string{"org.opencontainers.image.ref.name": b.version}))
}

func (b builder) path(p program, arch, extension string) string {
	return filepath.Join(b.out, fmt.Sprintf("%s-%s.%s", p.name, arch, extension))
}

// image makes the image of a program for one architecture, and writes its bill
// of materials.
func (b builder) image(ctx context.Context, p program, arch string) (v1.Image, error) {
	binary, err := b.binary(ctx, p.name, arch)
	if err != nil {
		return nil, err
	}
	info, err := buildinfo.Read(bytes.NewReader(binary))
	if err != nil {
		return nil, fmt.Errorf("read the build info: %w", err)
	}
	bill, err := b.materials(p.name, info)
	if err != nil {
		return nil, err
	}
	if err := os.WriteFile(b.path(p, arch, "cdx.json"), bill, 0o644); err != nil {
		return nil, err
	}
	layer, err := b.layer([]file{{p.name, 0o755, binary}, {materialsFile, 0o644, bill}})
	if err != nil {
		return nil, err
	}
	base := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	image, err := mutate.AppendLayers(base, layer)
	if err != nil {
		return nil, err
	}
	config, err := image.ConfigFile()
	if err != nil {
		return nil, err
	}
	return mutate.ConfigFile(image, b.config(config, p, arch))
}

// config returns a copy of base with the image's platform, entry point, user and labels.
func (b builder) config(base *v1.ConfigFile, p program, arch string) *v1.ConfigFile {
	c := base.DeepCopy()
	c.OS, c.Architecture, c.Created = "linux", arch, v1.Time{Time: b.created}
	c.Config = v1.Config{
		Entrypoint: []string{"/" + p.name},
		Env:        []string{"PATH=/"}, // for kubectl exec
		User:       p.user,
		WorkingDir: "/",
		Labels: map[string]string{
			"org.opencontainers.image.title":    p.name,
			"org.opencontainers.image.version":  b.version,
			"org.opencontainers.image.revision": b.commit,
			"org.opencontainers.image.source":   repository,
			"org.opencontainers.image.licenses": "Apache-2.0",
		},
	}
	return c
}

func (b builder) binary(ctx context.Context, program, arch string) ([]byte, error) {
	if b.built != "" {
		return os.ReadFile(filepath.Join(b.built, program))
	}
	return b.compile(ctx, program, arch)
}

// compile builds a program with the flags of `make build`, and returns the binary.
func (b builder) compile(ctx context.Context, program, arch string) ([]byte, error) {
	dir, err := os.MkdirTemp("", "images-")
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	flags, err := b.linkerFlags(ctx)
	if err != nil {
		return nil, err
	}
	path := filepath.Join(dir, program)
	cmd := exec.CommandContext(ctx, "go", "build", "-trimpath", "-buildvcs=false", "-ldflags", flags, "-o", path, "./cmd/"+program)
	cmd.Dir = b.root
	// Override the local Go settings, to keep the build reproducible.
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS=linux", "GOARCH="+arch, "GOFLAGS=", "GOAMD64=v1", "GOARM64=v8.0")
	if printed, err := cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("build it: %w: %s", err, printed)
	}
	return os.ReadFile(path)
}

// linkerFlags returns the same linker flags as the Makefile. The Kubernetes libraries derive their
// feature gates from gitVersion, so it is set to their version instead of ours.
func (b builder) linkerFlags(ctx context.Context) (string, error) {
	cmd := exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Version}}", "k8s.io/component-base")
	cmd.Dir = b.root
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("look up the version of Kubernetes' libraries: %w", err)
	}
	kubernetes := strings.Replace(strings.TrimSpace(string(out)), "v0.", "v1.", 1)
	const ours = " -X github.com/ccm-baremetal/ccm-baremetal/internal/version."
	return "-s -w" + ours + "release=" + b.version + ours + "commit=" + b.commit + " -X k8s.io/component-base/version.gitVersion=" + kubernetes, nil
}

// A file is a file in an image's root directory.
type file struct {
	name string
	mode int64
	data []byte
}

func (b builder) layer(files []file) (v1.Layer, error) {
	var buffer bytes.Buffer
	w := tar.NewWriter(&buffer)
	for _, f := range files {
		header := &tar.Header{Typeflag: tar.TypeReg, Name: f.name, Mode: f.mode, Size: int64(len(f.data)), ModTime: b.created, Format: tar.FormatPAX}
		if err := w.WriteHeader(header); err != nil {
			return nil, err
		}
		if _, err := w.Write(f.data); err != nil {
			return nil, err
		}
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	if b.built != "" { // only tests use prebuilt binaries, so skip the compression
		return static.NewLayer(buffer.Bytes(), types.OCIUncompressedLayer), nil
	}
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(buffer.Bytes())), nil }
	return tarball.LayerFromOpener(open, tarball.WithMediaType(types.OCILayer), tarball.WithCompressedCaching)
}
