package e2e

import (
	"context"
	"fmt"
	"net"
	"testing"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/netns"
)

// The webhook's port accepts connections and never responds, so each write takes the default timeout of 10 s.
func TestIgnoredWebhookThatHangsBlocksNoService(t *testing.T) {
	atRest(t)
	const namespace = "hanging-webhook"
	host, err := cluster.Host(lab.ControlPlane)
	must(t, err)
	listener, err := netns.Listen(host.Namespace, "tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { must(t, listener.Close()) })
	serve(t, namespace, "web")

	configurations := cluster.Client().AdmissionregistrationV1().ValidatingWebhookConfigurations()
	_, err = configurations.Create(bounded(t), ignoredWebhook(namespace, listener.Addr()), metav1.CreateOptions{})
	must(t, err)
	t.Cleanup(func() { must(t, configurations.Delete(context.Background(), namespace, metav1.DeleteOptions{})) })

	s := create(t, lab.LoadBalancer(namespace, "web", "web"))
	address(t, s)
	eventually(t, "the condition Announced", func(context.Context) error {
		if conditions := get(t, s).Status.Conditions; !meta.IsStatusConditionTrue(conditions, "ccm-baremetal.io/Announced") {
			return fmt.Errorf("the conditions are %v", conditions)
		}
		return nil
	})
	// The connections wait in the listener's backlog.
	eventually(t, "a call of the webhook", func(ctx context.Context) error {
		deadline, _ := ctx.Deadline()
		must(t, listener.(*net.TCPListener).SetDeadline(deadline))
		conn, err := listener.Accept()
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

// ignoredWebhook returns a webhook at address for the status of a namespace's Services.
func ignoredWebhook(namespace string, address net.Addr) *admissionv1.ValidatingWebhookConfiguration {
	return &admissionv1.ValidatingWebhookConfiguration{
		ObjectMeta: metav1.ObjectMeta{Name: namespace},
		Webhooks: []admissionv1.ValidatingWebhook{{
			Name:              "hangs.example.com",
			ClientConfig:      admissionv1.WebhookClientConfig{URL: new("https://" + address.String())},
			FailurePolicy:     new(admissionv1.Ignore),
			SideEffects:       new(admissionv1.SideEffectClassNone),
			NamespaceSelector: &metav1.LabelSelector{MatchLabels: map[string]string{corev1.LabelMetadataName: namespace}},
			Rules: []admissionv1.RuleWithOperations{{
				Operations: []admissionv1.OperationType{admissionv1.Update},
				Rule:       admissionv1.Rule{APIGroups: []string{""}, APIVersions: []string{"v1"}, Resources: []string{"services/status"}},
			}},
			AdmissionReviewVersions: []string{"v1"},
		}},
	}
}
