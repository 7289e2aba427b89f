package cluster

import (
	"context"
	"net/netip"
	"net/url"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/inspect"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/kubeclient"
)

// APIServerAddresses resolves the API server's addresses from the user's kubeconfig and from
// cluster-info. It returns all of them, and separately the addresses from cluster-info.
func (c *Cluster) APIServerAddresses(ctx context.Context, client kubeclient.Client) (all, clusterInfo []netip.AddrPort) {
	ctx, cancel := context.WithTimeout(ctx, c.RequestTimeout(OptionalRequestTimeout))
	defer cancel()
	ofUser := inspect.ServerAddresses(ctx, inspect.ServerOf(client))
	clusterInfo = clusterInfoAddresses(ctx, client)
	return slices.Concat(ofUser, clusterInfo), clusterInfo
}

// clusterInfoAddresses resolves the servers in the cluster-info ConfigMap, which kubeadm publishes
// for joining nodes. It returns nil if the ConfigMap is missing, forbidden or invalid.
func clusterInfoAddresses(ctx context.Context, client kubeclient.Client) (addresses []netip.AddrPort) {
	info, err := client.CoreV1().ConfigMaps(metav1.NamespacePublic).Get(ctx, "cluster-info", metav1.GetOptions{})
	if err != nil {
		return nil
	}
	kubeconfig, err := clientcmd.Load([]byte(info.Data["kubeconfig"]))
	if err != nil {
		return nil
	}
	for _, published := range kubeconfig.Clusters {
		if server, err := url.Parse(published.Server); err == nil {
			addresses = append(addresses, inspect.ServerAddresses(ctx, server)...)
		}
	}
	return addresses
}
