package daemon

import (
	"context"
	"fmt"
	"net/url"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/observe/kube"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/frrcluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp/frrk8s"
)

// clusterAPI adapts the API client for the frr-k8s backend, which imports no Kubernetes types.
type clusterAPI struct{ raw kube.Raw }

func (c clusterAPI) Get(ctx context.Context, path string, query url.Values) ([]byte, error) {
	text, err := c.raw.Get(ctx, path, query)
	return text, translateError(err)
}

func (c clusterAPI) Watch(ctx context.Context, s frrcluster.Selection, texts frrcluster.ObjectStore, onResult func(error)) {
	c.raw.Follow(ctx, kube.Selection{
		Group: frrk8s.Group, Version: frrk8s.Version, Resource: s.Resource, Namespace: s.Namespace, Fields: s.Fields, Labels: s.Labels,
	}, texts, func(err error) { onResult(translateError(err)) })
}

func (c clusterAPI) Apply(ctx context.Context, path, manager string, object []byte) ([]byte, error) {
	text, err := c.raw.Apply(ctx, path, manager, object)
	return text, translateError(err)
}

func (c clusterAPI) Delete(ctx context.Context, path string) error {
	return translateError(c.raw.Delete(ctx, path))
}

// translateError maps the API errors NotFound and Forbidden to the sentinel errors of package
// frrcluster. It returns other errors unchanged.
func translateError(err error) error {
	switch {
	case apierrors.IsNotFound(err):
		return fmt.Errorf("%w: %v", frrcluster.ErrAbsent, err)
	case apierrors.IsForbidden(err):
		return fmt.Errorf("%w: %v", frrcluster.ErrForbidden, err)
	}
	return err
}
