package cloudprovider

import (
	"context"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/labels"
	coreinformers "k8s.io/client-go/informers/core/v1"
	"k8s.io/client-go/tools/cache"
	cloudprovider "k8s.io/cloud-provider"
	"k8s.io/cloud-provider/app"
	appconfig "k8s.io/cloud-provider/app/config"
	"k8s.io/cloud-provider/controllers/node"
	controllerapp "k8s.io/controller-manager/app"
	"k8s.io/controller-manager/controller"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/instances"
)

// firstConfigTimeout is how long the start of the framework's node controller is delayed while
// there is no configuration. That controller checks all Node addresses at startup and then not for
// minutes, and without a configuration the first check would do nothing.
const firstConfigTimeout = 10 * time.Second

// nodeController returns the function that starts the framework's controller for initializing
// Nodes. That controller watches only Nodes, so we also trigger it when the configuration or a
// BareMetalHost changes, and at the end of a Node's wait for another provider.
func nodeController(_ app.ControllerInitContext, c *appconfig.CompletedConfig, cloud cloudprovider.Interface) app.InitFunc {
	return func(ctx context.Context, cc controllerapp.ControllerContext) (controller.Interface, bool, error) {
		p := cloud.(*Provider)
		if err := p.startInstances(ctx); err != nil {
			return nil, false, err
		}
		nodes := &resyncInformer{NodeInformer: c.SharedInformers.Core().V1().Nodes()}
		p.instances.OnChange(nodes.resync)
		client := c.ClientBuilder.ClientOrDie(component)
		if err := p.instances.FollowNodeIPs(ctx, client); err != nil {
			return nil, false, err
		}
		n, err := node.NewCloudNodeController(nodes, p.instances.NodeControllerClient(client), cloud,
			c.ComponentConfig.NodeStatusUpdateFrequency.Duration,
			c.ComponentConfig.NodeController.ConcurrentNodeSyncs,
			c.ComponentConfig.NodeController.ConcurrentNodeStatusUpdates)
		if err != nil {
			return nil, false, err
		}
		go func() {
			p.instances.Await(ctx, firstConfigTimeout)
			n.RunWithContext(ctx, cc.ControllerManagerMetrics)
		}()
		return nil, true, nil
	}
}

// lifecycleController returns the function that starts the framework's node lifecycle controller,
// which checks whether the machines of NotReady Nodes are shut down or gone.
func lifecycleController(i app.ControllerInitContext, c *appconfig.CompletedConfig, cloud cloudprovider.Interface) app.InitFunc {
	start := app.StartCloudNodeLifecycleControllerWrapper(i, c, cloud)
	return func(ctx context.Context, cc controllerapp.ControllerContext) (controller.Interface, bool, error) {
		if err := cloud.(*Provider).startInstances(ctx); err != nil {
			return nil, false, err
		}
		return start(ctx, cc)
	}
}

// resyncInformer is a Node informer that can redeliver unchanged Nodes to its handlers on demand.
type resyncInformer struct {
	coreinformers.NodeInformer

	mu       sync.Mutex
	handlers []cache.ResourceEventHandler
}

// Informer returns the shared informer, wrapped so that added event handlers are recorded for
// resync.
func (i *resyncInformer) Informer() cache.SharedIndexInformer {
	return handlerRecorder{i.NodeInformer.Informer(), i}
}

type handlerRecorder struct {
	cache.SharedIndexInformer
	owner *resyncInformer
}

// AddEventHandler adds handler to the informer and records it for resync.
func (h handlerRecorder) AddEventHandler(handler cache.ResourceEventHandler) (cache.ResourceEventHandlerRegistration, error) {
	h.owner.mu.Lock()
	h.owner.handlers = append(h.owner.handlers, handler)
	h.owner.mu.Unlock()
	return h.SharedIndexInformer.AddEventHandler(handler)
}

// resync sends the handlers a synthetic update for each Node that is not initialized yet.
func (i *resyncInformer) resync() {
	i.mu.Lock()
	handlers := i.handlers
	i.mu.Unlock()
	nodes, _ := i.Lister().List(labels.Everything()) // reads from memory
	for _, n := range nodes {
		if !instances.Uninitialized(n) {
			continue
		}
		for _, h := range handlers {
			h.OnUpdate(n, n)
		}
	}
}
