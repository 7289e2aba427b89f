// Package inventory lists the Services, Nodes and Namespaces of a cluster once, and returns them
// as a balancer.Snapshot. It serves callers without informers, such as check-config. It has
// nothing to do with the key nodes.inventory, which package instances reads.
package inventory

import (
	"context"
	"fmt"

	v1 "k8s.io/api/core/v1"
	discovery "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	coreclient "k8s.io/client-go/kubernetes/typed/core/v1"
	discoveryclient "k8s.io/client-go/kubernetes/typed/discovery/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
)

// Client is the part of a clientset that Read uses.
type Client interface {
	CoreV1() coreclient.CoreV1Interface
	DiscoveryV1() discoveryclient.DiscoveryV1Interface
}

// Read lists the cluster's Services, Nodes, Namespaces and API server endpoints. It writes nothing,
// and needs no permissions beyond the controller's.
func Read(ctx context.Context, client Client) (balancer.Snapshot, error) {
	services, err := client.CoreV1().Services(metav1.NamespaceAll).List(ctx, metav1.ListOptions{})
	if err != nil {
		return balancer.Snapshot{}, fmt.Errorf("list Services: %w", err)
	}
	nodes, err := client.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return balancer.Snapshot{}, fmt.Errorf("list Nodes: %w", err)
	}
	return Complete(ctx, client, services.Items, nodes.Items)
}

// Complete is like Read, but uses the given Services and Nodes and lists only the remaining
// objects.
func Complete(ctx context.Context, client Client, services []v1.Service, nodes []v1.Node) (balancer.Snapshot, error) {
	namespaces, err := client.CoreV1().Namespaces().List(ctx, metav1.ListOptions{})
	if err != nil {
		return balancer.Snapshot{}, fmt.Errorf("list Namespaces: %w", err)
	}
	options := metav1.ListOptions{FieldSelector: fields.OneTermEqualSelector(metav1.ObjectNameField, balancer.APIServerSlice).String()}
	found, err := client.DiscoveryV1().EndpointSlices(metav1.NamespaceDefault).List(ctx, options)
	if err != nil {
		return balancer.Snapshot{}, fmt.Errorf("list the API server's EndpointSlice: %w", err)
	}
	var slice *discovery.EndpointSlice
	if len(found.Items) > 0 {
		slice = &found.Items[0]
	}
	return balancer.NewSnapshot(services, nodes, namespaces.Items, slice), nil
}
