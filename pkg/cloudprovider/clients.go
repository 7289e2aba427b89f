package cloudprovider

import (
	"log/slog"

	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	appconfig "k8s.io/cloud-provider/app/config"
	"k8s.io/controller-manager/pkg/clientbuilder"

	"github.com/ccm-baremetal/ccm-baremetal/internal/dryrun"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/fence"
)

// fenceWrites makes all clients later created from c fail their writes unless this process is the
// leader. The result can release the Lease, using the unrestricted config unfenced. It is nil if
// leader election is off.
func fenceWrites(c *appconfig.CompletedConfig, unfenced *rest.Config) *leadership {
	e := c.ComponentConfig.Generic.LeaderElection
	if !e.LeaderElect {
		return nil
	}
	leases := kubernetes.NewForConfigOrDie(unfenced).CoordinationV1().Leases(e.ResourceNamespace) // the framework has already used this config
	lead := &leadership{fence.New(e.ResourceName, e.RenewDeadline.Duration), leases, e.ResourceName}

	// With --use-service-account-credentials, the framework's builder drops the transport wrappers
	// of c.Kubeconfig. All our controllers have the same client name, so one config serves them all.
	controllers := c.ClientBuilder.ConfigOrDie(component)
	controllers.Wrap(lead.fence.Wrap)
	c.ClientBuilder = clientbuilder.SimpleControllerClientBuilder{ClientConfig: controllers}
	c.Kubeconfig.Wrap(lead.fence.Wrap)
	return lead
}

// enableDryRun blocks the writes of all clients created from c, and returns the filter that counts
// them. It also replaces c.Client, which the framework has already created and uses for events.
func enableDryRun(c *appconfig.CompletedConfig, log *slog.Logger) *dryrun.Filter {
	filter := dryrun.New(log)
	c.Kubeconfig.Wrap(filter.Wrap)
	c.ClientBuilder = clientbuilder.SimpleControllerClientBuilder{ClientConfig: c.Kubeconfig}
	c.Client = kubernetes.NewForConfigOrDie(c.ClientBuilder.ConfigOrDie(component)) // the framework has already used this config
	log.Info("only observing: nothing is written, and another controller stays in charge")
	if c.ComponentConfig.KubeCloudShared.UseServiceAccountCredentials {
		log.Info("a dry run ignores --use-service-account-credentials, which would create a ServiceAccount and tokens")
	}
	return filter
}
