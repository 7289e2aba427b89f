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

// firstConfigTimeout is how long the framework's controller waits for the first
// configuration. It looks at the addresses of all Nodes when it starts, and
// then not for minutes: without a configuration it would see nothing.
const firstConfigTimeout = 10 * time.Second

// nodeController starts the framework's controller that initializes Nodes. That
// watches only Nodes, so we wake it when the configuration or a host changes.
func nodeController(_ app.ControllerInitContext, c *appconfig.CompletedConfig, cloud cloudprovider.Interface) app.InitFunc {
	return func(ctx context.Context, cc controllerapp.ControllerContext) (controller.Interface, bool, error) {
		p := cloud.(*Provider)
		if err := p.startInstances(ctx); err != nil {
			return nil, false, err
		}
		nodes := &resyncInformer{NodeInformer: c.SharedInformers.Core().V1().Nodes()}
		p.instances.OnChange(nodes.resync)
		n, err := node.NewCloudNodeController(nodes, c.ClientBuilder.ClientOrDie(component), cloud,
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

// lifecycleController starts the framework's controller that asks about Nodes
// that are not Ready.
func lifecycleController(i app.ControllerInitContext, c *appconfig.CompletedConfig, cloud cloudprovider.Interface) app.InitFunc {
	start := app.StartCloudNodeLifecycleControllerWrapper(i, c, cloud)
	return func(ctx context.Context, cc controllerapp.ControllerContext) (controller.Interface, bool, error) {
		if err := cloud.(*Provider).startInstances(ctx); err != nil {
			return nil, false, err
		}
		return start(ctx, cc)
	}
}

// resyncInformer is an informer of Nodes whose handlers can be made to look at Nodes
// that have not changed.
type resyncInformer struct {
	coreinformers.NodeInformer

	mu       sync.Mutex
	handlers []cache.ResourceEventHandler
}

// Informer returns an informer that remembers its handlers.
func (i *resyncInformer) Informer() cache.SharedIndexInformer {
	return handlerRecorder{i.NodeInformer.Informer(), i}
}

type handlerRecorder struct {
	cache.SharedIndexInformer
	owner *resyncInformer
}

// AddEventHandler adds a handler, and remembers it.
func (h handlerRecorder) AddEventHandler(handler cache.ResourceEventHandler) (cache.ResourceEventHandlerRegistration, error) {
	h.owner.mu.Lock()
	h.owner.handlers = append(h.owner.handlers, handler)
	h.owner.mu.Unlock()
	return h.SharedIndexInformer.AddEventHandler(handler)
}

// resync has the handlers look at the Nodes that wait to be initialized.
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
