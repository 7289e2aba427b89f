package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/inspect"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/kubeclient"
)

// Namespace returns the namespace in which ccm-baremetal is installed: --install-namespace, or the
// namespace that Connect has found, or else kube-system.
func (c *Cluster) Namespace() string {
	if found := c.found.Load(); found != nil {
		return *found
	}
	return cmp.Or(c.installNamespace, metav1.NamespaceSystem)
}

// Connect returns a client for the API server, and finds the namespace in which ccm-baremetal is
// installed. Several installations are an error. If there is none, the next call searches again.
func (c *Cluster) Connect(ctx context.Context) (kubeclient.Client, error) {
	client, err := c.Client()
	if err != nil || c.installNamespace != "" || c.found.Load() != nil {
		return client, err
	}
	namespaces, err := search(ctx, client)
	switch {
	case errors.As(err, new(*apierrors.StatusError)):
		// The user is not allowed to search. The command falls back to kube-system.
	case err != nil && c.hasSingleURL():
		// That announcer can be queried without the API server.
	case err != nil:
		return nil, fmt.Errorf("reach the API server: %w", err)
	case len(namespaces) > 1:
		return nil, fmt.Errorf("ccm-baremetal is installed in several namespaces (%s): choose one with --install-namespace", strings.Join(namespaces, ", "))
	case len(namespaces) == 1:
		first := c.found.CompareAndSwap(nil, &namespaces[0])
		if first && namespaces[0] != metav1.NamespaceSystem {
			fmt.Fprintf(c.stderr, "Using the installation in namespace %s.\n", namespaces[0])
		}
	}
	return client, nil
}

// search returns kube-system if that has an installation, or else the namespaces that have one.
func search(ctx context.Context, client kubeclient.Client) ([]string, error) {
	switch installed, err := inspect.IsInstalled(ctx, client, metav1.NamespaceSystem); {
	case err != nil:
		return nil, err
	case installed:
		return []string{metav1.NamespaceSystem}, nil
	}
	return inspect.OtherInstallations(ctx, client, metav1.NamespaceSystem)
}
