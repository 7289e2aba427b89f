package cluster

import (
	"context"
	"net/netip"
	"net/url"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/inspect"
	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/kubeclient"
)

// APIServerAddresses resolves the API server's addresses from the user's kubeconfig and, if the
// user may read it, from the cluster-info ConfigMap that kubeadm publishes for joining nodes.
func (c *Cluster) APIServerAddresses(ctx context.Context, client kubeclient.Client) []netip.AddrPort {
	ctx, cancel := context.WithTimeout(ctx, c.RequestTimeout(OptionalRequestTimeout))
	defer cancel()
	addresses := inspect.ServerAddresses(ctx, inspect.ServerOf(client))
	info, err := client.CoreV1().ConfigMaps(metav1.NamespacePublic).Get(ctx, "cluster-info", metav1.GetOptions{})
	if err != nil {
		return addresses
	}
	kubeconfig, err := clientcmd.Load([]byte(info.Data["kubeconfig"]))
	if err != nil {
		return addresses
	}
	for _, published := range kubeconfig.Clusters {
		if server, err := url.Parse(published.Server); err == nil {
			addresses = append(addresses, inspect.ServerAddresses(ctx, server)...)
		}
	}
	return addresses
}
