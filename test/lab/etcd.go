package lab

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
)

// etcdTarget is the etcd that go.mod requires.
func etcdTarget() target {
	return target{name: "etcd", pkg: "go.etcd.io/etcd/server/v3", inputs: []string{"go.mod"}, flags: []string{"-ldflags=-s -w"}}
}

// needsNewerEtcd reports whether the lab should replace the offer's etcd. conda-forge has 3.4, with
// which the API server cannot stream lists as it does in most clusters. The oldest Kubernetes keeps
// 3.4, so that plain lists are tested too.
func (o offer) needsNewerEtcd() bool {
	return o.client != "" && minor(o.version) != oldest.String()
}

// newerEtcd returns a directory with the etcd 3.5 of Debian 13. Where that cannot be had
// or does not run, as on Ubuntu, it compiles etcdTarget.
func newerEtcd(ctx context.Context, out io.Writer) (string, error) {
	dir, err := kept("etcd-newer", func(work string) error {
		err := unpackEtcd(ctx, work)
		if err == nil || ctx.Err() != nil {
			return err
		}
		fmt.Fprintln(out, "etcd: compiling it, because Debian 13's package is not available here")
		if err := os.RemoveAll(work); err != nil {
			return err
		}
		return etcdTarget().buildInto(ctx, work, out)
	})
	if err != nil {
		return "", fmt.Errorf("get etcd: %w", err)
	}
	return dir, nil
}

func unpackEtcd(ctx context.Context, dir string) error {
	root, err := Root(ctx)
	if err != nil {
		return err
	}
	const script = `"$1" trixie "$2/debs" etcd-server
cd "$2"
dpkg-deb -x debs/archives/etcd-server_*.deb debs/root
mv debs/root/usr/bin/etcd .
rm -r debs
./etcd --version`
	return exec.CommandContext(ctx, "sh", "-ec", script, "sh", filepath.Join(root, "scripts", "debs"), dir).Run()
}
