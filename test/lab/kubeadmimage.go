package lab

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing/fstest"
)

var errNoKubeadm = errors.New("this Kubernetes has no kubeadm: put it beside the other programs, or install micromamba")

// etcdTarget is an etcd that knows kubeadm's flags. The packaged ones are too old.
func etcdTarget() target {
	return target{name: "etcd", pkg: "go.etcd.io/etcd/server/v3", inputs: []string{"go.mod"}, flags: []string{"-ldflags=-s -w"}}
}

// controlPlaneArchive returns a file with one image that has all programs of a
// control plane, under every name that kubeadm asks for.
func (l *Lab) controlPlaneArchive(ctx context.Context) (string, error) {
	kubeadm := filepath.Join(l.state.Binaries.dir(), "kubeadm")
	if _, err := os.Stat(kubeadm); err != nil {
		return "", errNoKubeadm
	}
	names, err := exec.CommandContext(ctx, kubeadm, "config", "images", "list", "--kubernetes-version", l.Kubernetes()).Output()
	if err != nil {
		return "", fmt.Errorf("ask kubeadm for its images: %w", err)
	}
	sources, err := l.controlPlaneFiles(ctx)
	if err != nil {
		return "", err
	}
	// Without these names nft lists numbers, and kube-proxy deletes its own entries as foreign.
	files := fstest.MapFS{"etc/protocols": {Data: []byte("tcp 6\nudp 17\nsctp 132\n"), Mode: 0o644}}
	for path, source := range sources {
		data, err := os.ReadFile(source)
		if err != nil {
			return "", err
		}
		files[path[1:]] = &fstest.MapFile{Data: data, Mode: 0o755}
	}
	image, err := imageOf(files, strings.Fields(string(names)))
	if err != nil {
		return "", err
	}
	path := filepath.Join(l.dir, "control-plane.tar")
	return path, os.WriteFile(path, image, 0o600)
}

// controlPlaneFiles returns the source of each file in the image. kube-proxy calls
// nft, and the loader among its libraries also starts Kubernetes' programs.
func (l *Lab) controlPlaneFiles(ctx context.Context) (map[string]string, error) {
	etcd, err := ensure(ctx, etcdTarget(), l.out)
	if err != nil {
		return nil, err
	}
	nft, err := exec.LookPath("nft")
	if err != nil {
		return nil, err
	}
	libraries, err := exec.CommandContext(ctx, "ldd", nft).Output()
	if err != nil {
		return nil, fmt.Errorf("list the libraries of nft: %w", err)
	}
	files := map[string]string{"/usr/local/bin/etcd": filepath.Join(etcd, "etcd"), "/usr/local/bin/nft": nft}
	for _, name := range []string{"kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy"} {
		files["/usr/local/bin/"+name] = l.state.Binaries[name]
	}
	for _, path := range regexp.MustCompile(`/\S+`).FindAllString(string(libraries), -1) {
		files[path] = path
	}
	return files, nil
}

// imageOf returns an uncompressed image as docker save writes it.
func imageOf(files fstest.MapFS, names []string) ([]byte, error) {
	layer, err := tarOf(files)
	if err != nil {
		return nil, err
	}
	manifest, err := json.Marshal([]map[string]any{{"Config": "config.json", "RepoTags": names, "Layers": []string{"layer.tar"}}})
	if err != nil {
		return nil, err
	}
	config := fmt.Appendf(nil, `{"os": "linux", "architecture": %q, "config": {"Env": ["PATH=/usr/local/bin"]},
		"rootfs": {"type": "layers", "diff_ids": ["sha256:%x"]}}`, runtime.GOARCH, sha256.Sum256(layer))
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
