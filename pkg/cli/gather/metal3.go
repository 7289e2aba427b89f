package gather

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/instances/decide"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// metal3 reads what the controller has reported about the BareMetalHosts. It leaves
// errors to the check of the configuration, which reads the same ConfigMap.
func (g Gatherer) metal3(ctx context.Context) diagnose.Metal3 {
	m, err := g.client.CoreV1().ConfigMaps(g.namespace).Get(ctx, config.AcceptedConfigMap, metav1.GetOptions{})
	if err != nil {
		return diagnose.Metal3{}
	}
	c, _, err := config.LoadAccepted([]byte(m.Data[config.ConfigMapKey]))
	out := diagnose.Metal3{Configured: err == nil && c.Nodes.Source == config.SourceMetal3}
	if state := decide.SourceState(m.Annotations[decide.AnnotationSource]); state != "" {
		out.Seen, out.Advice = state.Explain()
	}
	return out
}
