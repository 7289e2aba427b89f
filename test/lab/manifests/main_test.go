package manifests

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

const nodes = 3

// cluster, root and programs are set by TestMain.
var (
	cluster  *lab.Lab
	root     string // of the repository
	programs string // our binaries' directory, which product.Install reuses
)

func TestMain(m *testing.M) {
	code, err := run(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, "manifests:", err)
		code = 1
	}
	os.Exit(code)
}

func run(m *testing.M) (code int, err error) {
	if os.Geteuid() != 0 && os.Getenv("CCM_REQUIRE_NETNS") == "" {
		fmt.Println("manifests: these tests need root: nothing was tested")
		return 0, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Minute)
	defer cancel()
	if root, err = lab.Root(ctx); err != nil {
		return 1, err
	}
	cluster, err = lab.Up(ctx, lab.Options{Name: "manifests", Nodes: nodes, Out: os.Stderr})
	if err != nil {
		return 1, err
	}
	defer func() { err = errors.Join(err, cluster.Down()) }()
	programs = filepath.Join(cluster.Dir(), "product")
	if err := product.Build(ctx, root, programs, os.Stderr); err != nil {
		return 1, err
	}
	return m.Run(), nil
}

// rendered renders the chart for namespace with values, and returns the path of the resulting file.
func rendered(t *testing.T, namespace, values string) string {
	t.Helper()
	dir := t.TempDir()
	given := filepath.Join(dir, "values.yaml")
	expect.Must(t, os.WriteFile(given, []byte(values), 0o600))
	text, err := product.RenderChart(t.Context(), namespace, given)
	expect.Must(t, err)
	path := filepath.Join(dir, "objects.yaml")
	expect.Must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// token returns a token for a service account.
func token(t *testing.T, namespace, account string) string {
	t.Helper()
	request, err := cluster.Client().CoreV1().ServiceAccounts(namespace).CreateToken(expect.Bounded(t), account, &authenticationv1.TokenRequest{}, metav1.CreateOptions{})
	expect.Must(t, err)
	return request.Status.Token
}
