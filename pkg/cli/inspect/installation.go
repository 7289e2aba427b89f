package inspect

import (
	"context"
	"fmt"
	"slices"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/kubeclient"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// IsInstalled reports whether namespace contains the announcer DaemonSet or the controller
// Deployment.
func IsInstalled(ctx context.Context, client kubeclient.Client, namespace string) (bool, error) {
	_, err := client.AppsV1().DaemonSets(namespace).Get(ctx, config.AnnouncerName, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		_, err = client.AppsV1().Deployments(namespace).Get(ctx, config.ControllerName, metav1.GetOptions{})
	}
	if apierrors.IsNotFound(err) {
		return false, nil
	}
	return err == nil, err
}

// OtherInstallations returns the sorted namespaces, other than besides, that contain the controller
// Deployment or the announcer DaemonSet. ConfigMaps do not count, because an uninstall leaves them.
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

// refuseUnreadInstallation returns an error if services may have their IPs from an installation in
// another namespace. Call it when namespace has no active configuration: with nothing to compare
// against, every change would look harmless.
func refuseUnreadInstallation(ctx context.Context, client kubeclient.Client, namespace string, services []*v1.Service) error {
	if !slices.ContainsFunc(services, func(svc *v1.Service) bool { return balancer.Allocated(svc) != nil }) {
		return nil
	}
	// The chart's hook has no permission to read workloads, but always passes the right namespace.
	if installed, err := IsInstalled(ctx, client, namespace); installed || apierrors.IsForbidden(err) {
		return nil
	}
	switch others, err := OtherInstallations(ctx, client, namespace); {
	case err != nil:
		return fmt.Errorf("ccm-baremetal is not installed in namespace %s, and other namespaces cannot be searched, so name its namespace (see --help): %w", namespace, err)
	case len(others) > 0:
		return fmt.Errorf("ccm-baremetal is not installed in namespace %s, but in %s: name that namespace; see --help", namespace, output.List(others))
	}
	return nil
}
