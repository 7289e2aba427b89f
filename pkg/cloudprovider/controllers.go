package cloudprovider

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"github.com/go-logr/logr"
	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	cloudprovider "k8s.io/cloud-provider"
	"k8s.io/cloud-provider/app"
	appconfig "k8s.io/cloud-provider/app/config"
	"k8s.io/cloud-provider/names"
	"k8s.io/component-base/metrics/legacyregistry"
	controllerapp "k8s.io/controller-manager/app"
	"k8s.io/controller-manager/controller"
	"k8s.io/klog/v2"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/antiaffinity"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/configsync"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/deadnode"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/informer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/instances"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/inventory"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/service"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/subnetsurvey"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/watchdog"
)

// component is the controller's user agent and the source of its events.
const component = "ccm-baremetal"

// Options contains the settings of a Provider that are not in the framework's configuration.
type Options struct {
	Namespace string // where the ConfigMaps and the gossip Secret are

	// ObserveOnly enables a dry run: writes are counted and logged instead of sent.
	ObserveOnly bool

	Pod           string // the name of this process's pod; empty outside a pod
	AnnouncerPort uint16 // the announcers' HTTP port
}

// New builds the provider from the framework's configuration. It registers metrics, so call it only
// once.
//
// New also modifies c. With leader election, clients created from c afterwards can write only while
// this process is the leader. With o.ObserveOnly they cannot write at all.
func New(c *appconfig.CompletedConfig, o Options) *Provider {
	log := newLogger()
	unfenced := rest.AddUserAgent(rest.CopyConfig(c.Kubeconfig), component)
	if o.ObserveOnly {
		filter := enableDryRun(c, log)
		legacyregistry.CustomMustRegister(&dryRunCollector{filter: filter})
	}
	lead := fenceWrites(c, unfenced)
	namespace := o.Namespace
	var certificate serverCertificate
	clientConfig := c.ClientBuilder.ConfigOrDie(component)
	clientConfig.Wrap(certificate.wrap)
	client := kubernetes.NewForConfigOrDie(clientConfig) // the framework has already used this config
	registerInformers(c.SharedInformers, log)
	events := c.EventBroadcaster.NewRecorder(scheme.Scheme, v1.EventSource{Component: component})
	services := service.New(service.Options{
		Client:   client,
		Shared:   c.SharedInformers,
		Events:   events,
		Log:      log,
		Workers:  int(c.ComponentConfig.ServiceController.ConcurrentServiceSyncs),
		Reserved: serverAddress(c.Kubeconfig.Host),

		CertificateIPs: certificate.ips,
	})
	p := &Provider{
		service:    services,
		leadership: lead,
		instances: instances.New(instances.Options{
			Client:    client,
			Config:    rest.AddUserAgent(rest.CopyConfig(c.Kubeconfig), component),
			Namespace: namespace,
			Shared:    c.SharedInformers,
			Services:  services.Balancer(),
			Events:    events,
			Log:       log,
		}),
		replica: newReplica(c, unfenced, o, events),
	}
	p.gossipKey = &gossipKey{client: client, namespace: namespace, log: log, exists: p.replica.hasGossipKey}
	if !enabled(c, names.ServiceLBController) {
		p.readSnapshot = snapshotReader(client)
	}
	p.watchdog = watchdog.New(watchdog.Options{Client: client, Namespace: namespace, Services: p.service.Confirmed, Log: log})
	p.labels = instances.NewLabeller(p.instances)
	subnets := &subnetsurvey.Collector{
		Client: client, Namespace: namespace, Nodes: allNodes(c.SharedInformers),
		Transport: &http.Transport{IdleConnTimeout: time.Minute}, AnnouncerPort: o.AnnouncerPort, Log: log,
	}
	source := configsync.Source(&configsync.ConfigMap{Client: client, Namespace: namespace, Events: events, Subnets: subnets})
	if file := c.ComponentConfig.KubeCloudShared.CloudProvider.CloudConfigFile; file != "" {
		source = &configsync.File{Path: file}
	}
	p.configSync = configsync.NewReconciler(source, p, log)
	legacyregistry.CustomMustRegister(p.service.Collector(), p.instances.Collector(), p.configSync.Collector())
	legacyregistry.MustRegister(p.service.Latency())
	return p
}

func newLogger() *slog.Logger { return slog.New(logr.ToSlogHandler(klog.Background())) }

// registerInformers makes the factory use package informer for Nodes and Namespaces, so that they
// catch up quickly after an API server outage. It must be called before anything else requests
// these informers.
func registerInformers(shared informers.SharedInformerFactory, log *slog.Logger) {
	shared.InformerFor(&v1.Node{}, func(client kubernetes.Interface, resync time.Duration) cache.SharedIndexInformer {
		return informer.New(client.CoreV1().Nodes(), &v1.Node{}, informer.Options{Client: client, Resync: resync, Log: log})
	})
	shared.InformerFor(&v1.Namespace{}, func(client kubernetes.Interface, resync time.Duration) cache.SharedIndexInformer {
		return informer.New(client.CoreV1().Namespaces(), &v1.Namespace{}, informer.Options{Client: client, Resync: resync, Log: log})
	})
}

// allNodes returns a function that waits for the Node informer to sync and then lists all Nodes.
func allNodes(shared informers.SharedInformerFactory) func(context.Context) ([]*v1.Node, error) {
	nodes := shared.Core().V1().Nodes()
	return func(ctx context.Context) ([]*v1.Node, error) {
		if !cache.WaitForCacheSync(ctx.Done(), nodes.Informer().HasSynced) {
			return nil, fmt.Errorf("wait for the Nodes: %w", ctx.Err())
		}
		return nodes.Lister().List(labels.Everything())
	}
}

// snapshotReader returns a function that lists the cluster's Services, Nodes and Namespaces
// directly from the API server.
func snapshotReader(client kubernetes.Interface) func(context.Context) (balancer.Snapshot, error) {
	return func(ctx context.Context) (balancer.Snapshot, error) { return inventory.Read(ctx, client) }
}

// serverAddress returns the IP in the API server URL server, which must never be allocated to a
// Service. It returns nil if the URL's host is not an IP.
func serverAddress(server string) []netip.Addr {
	if !strings.Contains(server, "://") {
		server = "https://" + server
	}
	u, err := url.Parse(server)
	if err != nil {
		return nil
	}
	a, err := netip.ParseAddr(u.Hostname())
	if err != nil {
		return nil
	}
	return []netip.Addr{a.Unmap()}
}

// Controllers returns the constructors of the controllers that the framework starts on the leader,
// keyed by their --controllers name. It omits the route controller, because this provider creates
// no routes.
func Controllers() map[string]app.ControllerInitFuncConstructor {
	return map[string]app.ControllerInitFuncConstructor{
		names.ServiceLBController: start(func(ctx context.Context, p *Provider) (controller.Interface, error) {
			if err := p.service.Watch(); err != nil {
				return nil, err
			}
			go p.service.Run(ctx)
			go p.watchdog.Run(ctx) // it depends on the service controller's list of Services
			return p.service, nil
		}),
		names.CloudNodeController: {
			InitContext: app.ControllerInitContext{ClientName: component},
			Constructor: nodeController,
		},
		names.CloudNodeLifecycleController: {
			InitContext: app.ControllerInitContext{ClientName: component},
			Constructor: lifecycleController,
		},
		instances.LabelController: start(func(ctx context.Context, p *Provider) (controller.Interface, error) {
			if err := errors.Join(p.startInstances(ctx), p.labels.Watch()); err != nil {
				return nil, err
			}
			go p.labels.Run(ctx)
			return p.labels, nil
		}),
		configsync.ControllerName: start(func(ctx context.Context, p *Provider) (controller.Interface, error) {
			go p.configSync.Run(ctx)
			return p.configSync, nil
		}),
		gossipKeyController: start(func(ctx context.Context, p *Provider) (controller.Interface, error) {
			go p.gossipKey.Run(ctx)
			return p.gossipKey, nil
		}),
		// RunReplica runs these two. They are listed here so that --controllers accepts their
		// names.
		deadnode.ControllerName: start(func(context.Context, *Provider) (controller.Interface, error) { return nil, nil }),
		antiaffinity.ControllerName: start(func(_ context.Context, p *Provider) (controller.Interface, error) {
			if p.replica.spreader != nil {
				p.replica.spreader.Lead()
			}
			return nil, nil
		}),
	}
}

// Aliases returns the short names of controllers for --controllers.
func Aliases() map[string]string {
	return map[string]string{
		"service":              names.ServiceLBController,
		"cloud-node":           names.CloudNodeController,
		"cloud-node-lifecycle": names.CloudNodeLifecycleController,
	}
}

// Disabled returns a predicate that reports whether --controllers disables the named controller.
// Callers remove such controllers, because the framework would log a warning for each.
func Disabled(c *appconfig.CompletedConfig) func(name string, _ app.ControllerInitFuncConstructor) bool {
	return func(name string, _ app.ControllerInitFuncConstructor) bool { return !enabled(c, name) }
}

// enabled reports whether --controllers enables the named controller.
func enabled(c *appconfig.CompletedConfig, name string) bool {
	return controllerapp.IsControllerEnabled(name, app.ControllersDisabledByDefault, c.ComponentConfig.Generic.Controllers)
}

// start wraps run, which starts one controller, in the constructor type that the framework expects.
func start(run func(context.Context, *Provider) (controller.Interface, error)) app.ControllerInitFuncConstructor {
	return app.ControllerInitFuncConstructor{
		InitContext: app.ControllerInitContext{ClientName: component},
		Constructor: func(_ app.ControllerInitContext, _ *appconfig.CompletedConfig, cloud cloudprovider.Interface) app.InitFunc {
			return func(ctx context.Context, _ controllerapp.ControllerContext) (controller.Interface, bool, error) {
				c, err := run(ctx, cloud.(*Provider))
				return c, true, err
			}
		},
	}
}
