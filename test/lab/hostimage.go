package lab

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"testing/fstest"
)

// An Image is a container image built from local files, as a substitute for an image from a
// registry. Its PATH is /usr/local/bin.
type Image struct {
	Names      []string
	Texts      map[string]string // by path in the image, the content of a file
	Files      map[string]string // by path in the image, the file to copy
	Programs   map[string]string // by path in the image, a program on PATH to copy with its libraries
	Entrypoint []string
	Cmd        []string
}

// Write writes the image as an archive for LoadImages.
func (i Image) Write(ctx context.Context, path string) error {
	sources, err := i.sources(ctx)
	if err != nil {
		return err
	}
	files := fstest.MapFS{}
	for inside, text := range i.Texts {
		files[inside[1:]] = &fstest.MapFile{Data: []byte(text), Mode: 0o644}
	}
	for inside, source := range sources {
		data, err := os.ReadFile(source)
		if err != nil {
			return err
		}
		files[inside[1:]] = &fstest.MapFile{Data: data, Mode: 0o755}
	}
	archive, err := i.archive(files)
	if err != nil {
		return err
	}
	return os.WriteFile(path, archive, 0o600)
}

var absolutePath = regexp.MustCompile(`/\S+`)

// sources returns the source of each file in the image.
func (i Image) sources(ctx context.Context) (map[string]string, error) {
	sources := map[string]string{}
	maps.Copy(sources, i.Files)
	for inside, name := range i.Programs {
		program, err := exec.LookPath(name)
		if err != nil {
			return nil, err
		}
		libraries, err := exec.CommandContext(ctx, "ldd", program).Output()
		if err != nil {
			return nil, fmt.Errorf("list the libraries of %s: %w", name, err)
		}
		sources[inside] = program
		for _, library := range absolutePath.FindAllString(string(libraries), -1) {
			sources[library] = library
		}
	}
	return sources, nil
}

// archive returns an uncompressed image as docker save writes it.
func (i Image) archive(files fstest.MapFS) ([]byte, error) {
	layer, err := tarOf(files)
	if err != nil {
		return nil, err
	}
	manifest, err := json.Marshal([]map[string]any{{"Config": "config.json", "RepoTags": i.Names, "Layers": []string{"layer.tar"}}})
	if err != nil {
		return nil, err
	}
	process, err := json.Marshal(map[string][]string{"Env": {"PATH=/usr/local/bin"}, "Entrypoint": i.Entrypoint, "Cmd": i.Cmd})
	if err != nil {
		return nil, err
	}
	config := fmt.Appendf(nil, `{"os": "linux", "architecture": %q, "config": %s,
		"rootfs": {"type": "layers", "diff_ids": ["sha256:%x"]}}`, runtime.GOARCH, process, sha256.Sum256(layer))
	return tarOf(fstest.MapFS{"manifest.json": {Data: manifest}, "config.json": {Data: config}, "layer.tar": {Data: layer}})
}

func tarOf(files fstest.MapFS) ([]byte, error) {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	if err := w.AddFS(files); err != nil {
		return nil, err
	}
	err := w.Close()
	return out.Bytes(), err
}
