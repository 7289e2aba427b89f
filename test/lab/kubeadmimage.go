package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

var errNoKubeadm = errors.New("this Kubernetes has no kubeadm: put it beside the other programs, or install micromamba")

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
	etcd, err := ensure(ctx, etcdTarget(), l.out) // the packaged versions reject kubeadm's flags
	if err != nil {
		return "", err
	}
	image := Image{
		Names: strings.Fields(string(names)),
		// Without these names nft lists numbers, and kube-proxy deletes its own entries as foreign.
		Texts: map[string]string{"/etc/protocols": "tcp 6\nudp 17\nsctp 132\n"},
		Files: map[string]string{"/usr/local/bin/etcd": filepath.Join(etcd, "etcd")},
		// kube-proxy calls nft, and the loader among its libraries also starts Kubernetes' programs.
		Programs: map[string]string{"/usr/local/bin/nft": "nft"},
	}
	for _, name := range []string{"kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy"} {
		image.Files["/usr/local/bin/"+name] = l.state.Binaries[name]
	}
	path := filepath.Join(l.dir, "control-plane.tar")
	return path, image.Write(ctx, path)
}
