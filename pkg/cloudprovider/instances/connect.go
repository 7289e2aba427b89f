package instances

import (
	"context"
	"errors"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// connect returns a client of the management cluster.
type connect func(context.Context, config.Metal3) (dynamic.Interface, error)

// A connector makes clients of a management cluster.
type connector struct {
	client    kubernetes.Interface
	own       *rest.Config
	namespace string
}

// kubeconfigKeys are where a kubeconfig may be in its Secret: Cluster API uses
// the first.
var kubeconfigKeys = []string{"value", "kubeconfig"}

// connect returns a client of the management cluster. The Secret is read each
// time, because tokens in it are replaced.
func (c *connector) connect(ctx context.Context, m config.Metal3) (dynamic.Interface, error) {
	if m.KubeconfigSecret == "" {
		return dynamic.NewForConfig(dynamic.ConfigFor(c.own))
	}
	secret, err := c.client.CoreV1().Secrets(c.namespace).Get(ctx, m.KubeconfigSecret, metav1.GetOptions{})
	if err != nil {
		return nil, fmt.Errorf("get its Secret: %w", err)
	}
	for _, key := range kubeconfigKeys {
		if text, ok := secret.Data[key]; ok {
			return fromKubeconfig(text)
		}
	}
	return nil, fmt.Errorf("secret %s/%s has no key %s", c.namespace, m.KubeconfigSecret, kubeconfigKeys[0])
}

// fromKubeconfig refuses programs and files, or the Secret's author could run and
// read them as the controller.
func fromKubeconfig(text []byte) (dynamic.Interface, error) {
	c, err := clientcmd.RESTConfigFromKubeConfig(text)
	if err != nil {
		return nil, fmt.Errorf("parse it: %w", err)
	}
	if c.ExecProvider != nil || c.AuthProvider != nil || c.BearerTokenFile != "" || c.CAFile != "" || c.CertFile != "" || c.KeyFile != "" {
		return nil, errors.New("it names a program or a file: embed the certificates and the token")
	}
	return dynamic.NewForConfig(dynamic.ConfigFor(c))
}
