package frrk8s

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	admission "k8s.io/api/admissionregistration/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/cert"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
)

// Webhook is frr-k8s's validating webhook. It runs on the API server's host, because that host has
// no route to Services.
type Webhook struct {
	lab       *lab.Lab
	argv, env []string
	process   *lab.Process // nil while it is stopped
}

// RunWebhook registers and runs the webhook until the test ends. Call Install first.
func (r *Release) RunWebhook(t *testing.T) *Webhook {
	t.Helper()
	const host, port = "127.0.0.1", "19443"
	tmp := t.TempDir()
	dir := filepath.Join(tmp, "k8s-webhook-server", "serving-certs") // it reads only this path, even with --cert-dir
	expect.Must(t, os.MkdirAll(dir, 0o700))
	certificate, key, err := cert.GenerateSelfSignedCertKey(host, nil, nil)
	expect.Must(t, err)
	expect.Must(t, os.WriteFile(filepath.Join(dir, "tls.crt"), certificate, 0o600))
	expect.Must(t, os.WriteFile(filepath.Join(dir, "tls.key"), key, 0o600))
	kubeconfig, err := r.lab.Kubeconfig(expect.Bounded(t), Namespace, r.daemon.Spec.Template.Spec.ServiceAccountName)
	expect.Must(t, err)

	registration := r.webhook.DeepCopy()
	for i := range registration.Webhooks {
		client := &registration.Webhooks[i].ClientConfig
		url := fmt.Sprintf("https://%s:%s%s", host, port, *client.Service.Path)
		*client = admission.WebhookClientConfig{URL: &url, CABundle: certificate}
	}
	registrations := r.lab.Client().AdmissionregistrationV1().ValidatingWebhookConfigurations()
	_, err = registrations.Create(expect.Bounded(t), registration, metav1.CreateOptions{})
	expect.Must(t, err)

	w := &Webhook{
		lab:  r.lab,
		argv: []string{filepath.Join(r.programs, "statuscleaner"), "--namespace", Namespace, "--disable-cert-rotation", "--webhook-port", port},
		env:  []string{"KUBECONFIG=" + kubeconfig, "TMPDIR=" + tmp},
	}
	t.Cleanup(func() {
		w.Stop(t)
		expect.Must(t, registrations.Delete(context.Background(), registration.Name, metav1.DeleteOptions{}))
	})
	w.Start(t)
	return w
}

// Start starts the webhook after Stop. It does not wait until the webhook listens.
func (w *Webhook) Start(t *testing.T) {
	t.Helper()
	var err error
	w.process, err = w.lab.Start(lab.ControlPlane, "frr-k8s-webhook", w.argv, w.env)
	expect.Must(t, err)
}

// Stop kills the webhook, so that the API server refuses every write of an FRRConfiguration.
func (w *Webhook) Stop(t *testing.T) {
	t.Helper()
	if w.process != nil {
		expect.Must(t, w.process.Kill())
		w.process = nil
	}
}
