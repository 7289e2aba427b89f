package e2e

import (
	"context"
	"fmt"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// An event that repeats raises the count of the first. That is why both programs may patch events.
func TestRepeatedEventsArePatched(t *testing.T) {
	atRest(t)
	began := time.Now()
	served, _, _ := serving(t, "repeats")
	other := create(t, lab.LoadBalancer("repeats", "other", "web"))
	address(t, other)
	for range 2 {
		patch(t, other, `{"spec": {"type": "NodePort"}}`)
		eventually(t, "the controller to release the address", func(context.Context) error {
			if c := condition(get(t, other)); c != nil {
				return fmt.Errorf("its condition says %q", c.Message)
			}
			return nil
		})
		patch(t, other, `{"spec": {"type": "LoadBalancer"}}`)
		address(t, other)

		patch(t, served, `{"spec": {"selector": {"app": "none"}}}`)
		saysAnnounced(t, served, metav1.ConditionFalse, "NoEndpoints", "")
		patch(t, served, `{"spec": {"selector": {"app": "web"}}}`)
		saysAnnounced(t, served, metav1.ConditionTrue, "Layer2", "")
	}
	for _, account := range []string{product.CCM, product.Announcer} {
		eventually(t, account+" to patch an event", func(context.Context) error {
			log, err := cluster.Audit(began)
			if err != nil {
				return err
			}
			writes := log.User(product.Namespace + "/" + account).On("events").Succeeded()
			if len(writes.Verb("patch")) == 0 {
				return fmt.Errorf("it has written:\n%s", writes)
			}
			return nil
		})
	}
}
