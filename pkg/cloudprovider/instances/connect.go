package instances

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// A connect function returns a client for the management cluster.
type connect func(context.Context, config.Metal3) (dynamic.Interface, error)

// A connector creates clients for the Metal3 management cluster.
type connector struct {
	client    kubernetes.Interface
	own       *rest.Config
	namespace string
}

// kubeconfigKeys are the Secret keys that may contain the kubeconfig. Cluster API uses the first.
var kubeconfigKeys = []string{"value", "kubeconfig"}

// connect returns a client for the management cluster, or for the local cluster if m names no
// kubeconfig Secret. It rereads the Secret each time, because its token may be rotated.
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

// fromKubeconfig returns a client for the kubeconfig in text. It rejects credential plugins and
// file references, which would let the Secret's author run programs and read files as the
// controller. That check comes first, because ClientConfig already opens the files.
func fromKubeconfig(text []byte) (dynamic.Interface, error) {
	kubeconfig, err := clientcmd.Load(text)
	if err != nil {
		return nil, fmt.Errorf("parse it: %w", err)
	}
	if usesProgramOrFile(kubeconfig) {
		return nil, errors.New("it names a program or a file: embed the certificates and the token")
	}
	c, err := clientcmd.NewDefaultClientConfig(*kubeconfig, nil).ClientConfig()
	if err != nil {
		return nil, fmt.Errorf("parse it: %w", err)
	}
	return dynamic.NewForConfig(dynamic.ConfigFor(c))
}

// usesProgramOrFile reports whether k's current context uses a credential plugin or refers to a
// file. Without a current context it checks the unnamed user and cluster, which client-go would
// use.
func usesProgramOrFile(k *clientcmdapi.Config) bool {
	current := cmp.Or(k.Contexts[k.CurrentContext], clientcmdapi.NewContext())
	user := cmp.Or(k.AuthInfos[current.AuthInfo], clientcmdapi.NewAuthInfo())
	cluster := cmp.Or(k.Clusters[current.Cluster], clientcmdapi.NewCluster())
	file := cmp.Or(user.TokenFile, user.ClientCertificate, user.ClientKey, cluster.CertificateAuthority)
	return user.Exec != nil || user.AuthProvider != nil || file != ""
}
