package manifests

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/manual"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

func TestMetal3SecretIsReplacedOnlyByAWorkingOne(t *testing.T) {
	management, err := cluster.StartManagement(expect.Bounded(t))
	expect.Must(t, err)
	term := manual.NewTerminal(t, cluster)
	blocks := manual.Blocks(t, "nodes.md", "Metal3")
	dir := t.TempDir()
	kubeconfig, stored := filepath.Join(dir, "admin"), filepath.Join(dir, "stored")
	term.Enter(t, dir, "kubectl config view --flatten >"+kubeconfig)
	term.Env = []string{"KUBECONFIG=" + kubeconfig}
	contexts, err := clientcmd.LoadFromFile(kubeconfig)
	expect.Must(t, err)
	other := contexts.Contexts[contexts.CurrentContext].DeepCopy()
	contexts.Clusters["management"] = contexts.Clusters[other.Cluster].DeepCopy()
	contexts.Clusters["management"].Server, other.Cluster = management.RESTConfig().Host, "management"
	contexts.Contexts["MANAGEMENT"] = other
	expect.Must(t, clientcmd.WriteToFile(*contexts, kubeconfig))

	const name = "ccm-baremetal-management"
	secrets := cluster.Client().CoreV1().Secrets(product.Namespace)
	t.Cleanup(func() { expect.Must(t, secrets.Delete(context.Background(), name, metav1.DeleteOptions{})) })
	read := func() *corev1.Secret {
		secret, err := secrets.Get(expect.Bounded(t), name, metav1.GetOptions{})
		expect.Must(t, err)
		return secret
	}
	fails := func() { term.Enter(t, root, "if "+blocks[0]+"then exit 1; fi") }

	fails() // the hosts' namespace does not exist
	if _, err := secrets.Get(expect.Bounded(t), name, metav1.GetOptions{}); !apierrors.IsNotFound(err) {
		t.Errorf("a failed run has left a Secret: %v", err)
	}
	term.Enter(t, root, "kubectl --context MANAGEMENT create namespace hosts\n"+blocks[0])
	first := read()
	term.Enter(t, root, `kubectl -n kube-system patch secret `+name+` -p '{"stringData": {"kubeconfig": "of an administrator"}}'`+"\n"+blocks[0])
	renewed := read()
	if len(renewed.Data) != 1 || string(renewed.Data["value"]) == string(first.Data["value"]) {
		t.Errorf("the renewed Secret has %d keys, or the old token", len(renewed.Data))
	}
	rights := term.Enter(t, dir, "kubectl -n kube-system get secret "+name+" -o jsonpath={.data.value} | base64 -d >"+stored+
		"\nkubectl --kubeconfig "+stored+" -n hosts auth can-i --list")
	if !strings.Contains(rights, "baremetalhosts.metal3.io") || strings.Contains(rights, "secrets") {
		t.Errorf("the Secret's account may:\n%s", rights)
	}

	editServer := func(edit func(*clientcmdapi.Cluster)) {
		edited := contexts.DeepCopy()
		edit(edited.Clusters["management"])
		expect.Must(t, clientcmd.WriteToFile(*edited, kubeconfig))
	}
	storedServer := func() *clientcmdapi.Cluster {
		config, err := clientcmd.Load(read().Data["value"])
		expect.Must(t, err)
		return config.Clusters["management"]
	}
	editServer(func(c *clientcmdapi.Cluster) { c.CertificateAuthorityData, c.InsecureSkipTLSVerify = nil, true })
	term.Enter(t, root, blocks[0])
	if !storedServer().InsecureSkipTLSVerify {
		t.Error("the Secret lacks insecure-skip-tls-verify")
	}
	editServer(func(c *clientcmdapi.Cluster) { c.TLSServerName = "kubernetes" })
	term.Enter(t, root, blocks[0])
	if got := storedServer(); got.TLSServerName != "kubernetes" || got.InsecureSkipTLSVerify {
		t.Errorf("the Secret has the server name %q, and skips verification: %t", got.TLSServerName, got.InsecureSkipTLSVerify)
	}
	renewed = read()

	expect.Must(t, management.Stop())
	fails()
	if read().ResourceVersion != renewed.ResourceVersion {
		t.Error("the Secret has changed while the management cluster was unreachable")
	}

	makeNamespace(t, "hosts")
	term.Enter(t, root, blocks[1])
	expect.Eventually(t, "the API server applies the new role", func(ctx context.Context) error {
		out, err := cluster.Kubectl(ctx, "-n", "hosts", "auth", "can-i", "--list", "--as", "system:serviceaccount:kube-system:ccm-baremetal")
		if err == nil && !strings.Contains(out, "baremetalhosts") {
			return fmt.Errorf("the controller may:\n%s", out)
		}
		return err
	})
}
