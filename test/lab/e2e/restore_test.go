package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab/audit"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// The announcers run on, and so may the leading controller.
func TestProgramsRecoverFromARestoreOfEtcd(t *testing.T) {
	atRest(t)
	t.Cleanup(func() { printLogsOnFailure(t) })
	serve(t, "restored", "web")
	data, backup := filepath.Join(cluster.Dir(), "etcd"), filepath.Join(t.TempDir(), "etcd")
	withoutEtcd(t, func() { must(t, os.CopyFS(backup, os.DirFS(data))) })

	listsEnd(t) // or a list that was due anyway would show the restore
	undone := create(t, asking("restored", "undone", "addresses", "198.51.100.150"))
	formerAddress := watch(t, address(t, undone))
	for i := range 200 { // the resourceVersion runs ahead of the backup
		patch(t, undone, fmt.Sprintf(`{"metadata":{"annotations":{"edit":"%d"}}}`, i))
	}
	withoutEtcd(t, func() {
		must(t, os.RemoveAll(data))
		must(t, os.CopyFS(data, os.DirFS(backup)))
	})

	restored := time.Now()
	fresh := create(t, asking("restored", "fresh", "addresses", "198.51.100.151"))
	eventually(t, "the new Service to get its address", func(context.Context) error {
		keepCCMs(t) // a leader may have lost its Lease
		if ingress := get(t, fresh).Status.LoadBalancer.Ingress; len(ingress) == 0 {
			return errors.New("it has none")
		}
		return nil
	})
	watch(t, address(t, fresh))
	reachable(t, address(t, fresh))
	if took := time.Since(restored); took > time.Minute {
		t.Errorf("a new Service was served only after %s", took)
	}
	eventually(t, "the address of the undone Service to fall silent", func(context.Context) error {
		if replies := formerAddress.Replies(time.Now().Add(-time.Second), time.Now()); len(replies) > 0 {
			return fmt.Errorf("%s answers", cluster.HostOf(replies[0].MAC))
		}
		return nil
	})
}

// withoutEtcd calls do while etcd and the API server are stopped.
func withoutEtcd(t *testing.T, do func()) {
	t.Helper()
	must(t, cluster.StopAPI())
	must(t, cluster.StopEtcd())
	do()
	must(t, cluster.StartEtcd(bounded(t)))
	must(t, cluster.StartAPI(bounded(t)))
	keepCCMs(t)
}

// listsEnd waits until neither program has listed anything for longer than announcers spread their
// lists after an outage.
func listsEnd(t *testing.T) {
	t.Helper()
	const quiet = 40 * time.Second
	time.Sleep(quiet)
	eventuallyWithin(t, 3*quiet, "nothing to be listed", func(context.Context) error {
		log, err := cluster.Audit(time.Now().Add(-quiet))
		must(t, err)
		lists := log.Where(func(e audit.Event) bool { return e.Verb == "list" || strings.Contains(e.URI, "sendInitialEvents") })
		for _, account := range []string{product.CCM, product.Announcer} {
			if own := lists.User(product.Namespace + "/" + account); len(own) > 0 {
				return fmt.Errorf("in the last %s:\n%s", quiet, own)
			}
		}
		return nil
	})
}
