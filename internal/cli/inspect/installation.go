package inspect

import (
	"context"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/kubeclient"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// OtherInstallations returns the namespaces besides one that have our Deployment or our DaemonSet,
// sorted. ConfigMaps do not count, because an uninstall leaves them.
func OtherInstallations(ctx context.Context, client kubeclient.Client, besides string) ([]string, error) {
	named := func(name string) metav1.ListOptions {
		return metav1.ListOptions{FieldSelector: "metadata.name=" + name, LabelSelector: "app.kubernetes.io/part-of=ccm-baremetal"}
	}
	deployments, err := client.AppsV1().Deployments(metav1.NamespaceAll).List(ctx, named(config.ControllerName))
	if err != nil {
		return nil, fmt.Errorf("list Deployments: %w", err)
	}
	sets, err := client.AppsV1().DaemonSets(metav1.NamespaceAll).List(ctx, named(config.AnnouncerName))
	if err != nil {
		return nil, fmt.Errorf("list DaemonSets: %w", err)
	}
	var namespaces []string
	for _, deployment := range deployments.Items {
		namespaces = append(namespaces, deployment.Namespace)
	}
	for _, set := range sets.Items {
		namespaces = append(namespaces, set.Namespace)
	}
	slices.Sort(namespaces)
	return slices.DeleteFunc(slices.Compact(namespaces), func(namespace string) bool { return namespace == besides }), nil
}
