package gather

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/rawapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
)

// ciliumPolicies records for each of namespaces whether it is known that no policy of Cilium's own API
// applies there. The API groups must have been read.
func (b *backendReader) ciliumPolicies(ctx context.Context, namespaces []string) {
	if !slices.Contains(b.m.APIGroups.Value, "cilium.io") {
		return
	}
	clusterWide := model.KnownIf(b.hasNoCiliumObject(ctx, "", "CiliumClusterwideNetworkPolicies"))
	var g errgroup.Group
	g.SetLimit(maxConcurrentReads)
	for _, namespace := range namespaces {
		g.Go(func() error {
			none := clusterWide
			if none.Value {
				began := time.Now()
				none = model.KnownIf(b.hasNoCiliumObject(ctx, namespace, "CiliumNetworkPolicies"))
				b.restartTimeout(began)
			}
			b.store(namespace, func(unread *model.UnreadLists) {
				b.m.NoCiliumPolicy[namespace], unread.CiliumPolicies = none.Value, none.Why
			})
			return nil
		})
	}
	_ = g.Wait() // no task returns an error
}

// hasNoCiliumObject reports whether Cilium's API has no objects of a kind, which is given in the plural.
// namespace is empty for a cluster-wide kind.
func (rd reading) hasNoCiliumObject(ctx context.Context, namespace, kind string) (bool, error) {
	request := rd.client.Discovery().RESTClient().Get().AbsPath("/apis/cilium.io/v2").
		NamespaceIfScoped(namespace, namespace != "").Resource(strings.ToLower(kind)).Param("limit", "1")
	body, err := rawapi.Do(ctx, request.SetHeader("Accept", "application/json"))
	var list metav1.PartialObjectMetadataList
	if err == nil {
		err = json.Unmarshal(body, &list)
	}
	if err != nil {
		return false, listError(ctx, kind, err)
	}
	return len(list.Items) == 0, nil
}
