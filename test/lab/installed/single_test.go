package installed

import (
	"context"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// A cluster of one node, a lab of its own: the release before is replaced by today's
// manifests, today's by an image with another tag, the node is drained, and the product
// removed. No step waits for a second node, and the Service keeps its address. Slow,
// because announcers settle after each upgrade.
func TestLifeOnOneNode(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*recovery)
	defer cancel()
	root, err := lab.Root(ctx)
	expect.Must(t, err)
	release, err := lab.FormerRelease(ctx)
	expect.Must(t, err)
	one, err := lab.Up(ctx, options("installed-one", 1))
	expect.Must(t, err)
	t.Cleanup(func() { expect.Must(t, one.Down()) })

	objects, err := one.Kubectl(ctx, "kustomize", filepath.Join(release, "manifests", "base"))
	expect.Must(t, err)
	rendered := filepath.Join(one.Dir(), "former.yaml")
	expect.Must(t, os.WriteFile(rendered, []byte(strings.ReplaceAll(objects, ":v0.1.0", ":former")), 0o600))
	_, err = product.Deploy(ctx, one, product.Options{Rendered: rendered, Programs: filepath.Join(release, "bin"), Config: document, Out: os.Stderr})
	expect.Must(t, err)
	_, err = one.RunPods(ctx, "shop", "web", one.Nodes()[0].Name)
	expect.Must(t, err)
	service, err := one.CreateService(ctx, lab.LoadBalancer("shop", "web", "web"))
	expect.Must(t, err)
	had, err := one.WaitIngress(ctx, service)
	expect.Must(t, err)

	begin := time.Now()
	serves := func(after string) {
		t.Helper()
		t.Logf("%s took %.0f s", after, time.Since(begin).Seconds())
		begin = time.Now()
		now, err := one.WaitIngress(ctx, service)
		expect.Must(t, err)
		if now[0] != had[0] {
			t.Errorf("after %s the Service has %v, before it had %v", after, now, had)
		}
		expect.Eventually(t, "an answer after "+after, func(ctx context.Context) error {
			_, err := one.Get(ctx, lab.Client, "http://"+netip.AddrPortFrom(had[0], 80).String()+"/")
			return err
		})
	}
	if !strings.HasPrefix(one.Kubernetes(), "1.30.") { // announcers of the release before never got ready there
		serves("the installation")
	}
	today, err := product.Deploy(ctx, one, product.Options{Out: os.Stderr})
	expect.Must(t, err)
	expect.Must(t, today.RolledOut(ctx))
	serves("the upgrade from the release before")
	expect.Must(t, today.Upgrade(ctx, "", "next"))
	expect.Must(t, today.RolledOut(ctx))
	serves("the upgrade to another image")
	_, err = one.Kubectl(ctx, "drain", one.Nodes()[0].Name, "--ignore-daemonsets", "--force", "--timeout=60s")
	expect.Must(t, err)
	_, err = one.Kubectl(ctx, "delete", "-k", filepath.Join(root, "manifests", "base"), "--timeout=60s")
	expect.Must(t, err)
	left, err := one.WaitIngress(ctx, service)
	expect.Must(t, err)
	if left[0] != had[0] {
		t.Errorf("after the removal the Service has %v, before it had %v", left, had)
	}
	_, err = one.Kubectl(ctx, "delete", "--namespace", "shop", "service", "web", "--timeout=20s") // waits for nobody of ours
	expect.Must(t, err)
}
