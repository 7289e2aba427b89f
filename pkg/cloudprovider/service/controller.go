package service

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	v1 "k8s.io/api/core/v1"
	discovery "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"
	discoverylisters "k8s.io/client-go/listers/discovery/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/cloud-provider/names"
	"k8s.io/component-base/metrics"

	"github.com/ccm-baremetal/ccm-baremetal/internal/placement"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/informer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Queue keys that cannot collide with a Service, whose key contains a slash.
const (
	resyncKey ipam.Key = "resync" // for a change that may affect all Services, such as a new Node
	wakeKey   ipam.Key = "wake"   // only makes an idle decideAll check Controller.edited and the waiting Services
)

// Bounds of the exponential backoff after a failed write.
const (
	minRetryDelay       = 20 * time.Millisecond
	maxRetryDelay       = time.Minute
	maxOutageRetryDelay = time.Second // replaces maxRetryDelay while the API server is unreachable
)

// Options configures a Controller. All fields except Reserved and CertificateIPs are required.
type Options struct {
	Client   kubernetes.Interface
	Shared   informers.SharedInformerFactory // for Nodes and Namespaces; the caller starts it after Watch
	Events   record.EventRecorder
	Log      *slog.Logger
	Workers  int          // the number of concurrent writes
	Reserved []netip.Addr // never allocated, in addition to Node IPs and API server endpoints

	// CertificateIPs returns the IPs in the API server's certificate, as Client has seen it. It is
	// called at each resync, and must not block.
	CertificateIPs func() []netip.Addr
}

// A Controller allocates IPs with a Balancer and writes them to the status of Services.
type Controller struct {
	balancer *balancer.Balancer
	homes    *placement.Table // used only by the decideAll goroutine
	client   kubernetes.Interface
	events   record.EventRecorder
	log      *slog.Logger
	workers  int
	reserved []netip.Addr

	certificateIPs func() []netip.Addr // may be nil

	own             []cache.SharedIndexInformer // the informers that Run starts
	watched         []watched
	serviceInformer cache.SharedIndexInformer
	services        corelisters.ServiceLister
	namespaces      corelisters.NamespaceLister
	nodes           corelisters.NodeLister
	slices          discoverylisters.EndpointSliceLister

	queue           workqueue.TypedRateLimitingInterface[ipam.Key]
	retry           workqueue.TypedRateLimiter[ipam.Key] // the queue's rate limiter
	writes          chan write
	latest          *mutationCache
	repairBackoff   *repairBackoff
	reassignLimiter *reassignLimiter
	waitingSince    *waitingSince
	writeWarnings   *warningLimiter // for failed writes

	serviceWarnings *warningLimiter // for unmet requests
	counts          counts

	assumptions map[ipam.Key]assumption // used only by the decideAll goroutine
	sent        sentWrites              // used only by the decideAll goroutine

	latency *metrics.Histogram // how long Services wait for their first IP

	listed     chan struct{} // closed when all informers have synced
	configured chan struct{} // closed by the first Resume or Apply
	restored   chan struct{} // closed when the existing allocations are loaded
	applied    chan struct{} // closed by the first Apply, after which allocation may begin
	edited     chan struct{} // has a value from an Apply until its resync begins
	relisted   atomic.Bool   // is set from a change of balancer.ListedIPs until its resync begins

	markApplied func() // closes applied, once

	mu      sync.Mutex
	config  *config.Config        // nil until the first Resume or Apply
	refused map[ipam.Key]struct{} // Services whose write was rejected, and whose decision must be reverted
}

// watched pairs an informer with its event handler.
type watched struct {
	informer cache.SharedIndexInformer
	handler  cache.ResourceEventHandler
	synced   cache.InformerSynced
}

// New returns a Controller. Call Watch and then Run to start it.
func New(o Options) *Controller {
	// The shared factory's first list may come from a stale API server cache. That is good enough
	// for Nodes, but a Service missing from the list could lose its IP to another Service.
	services := informer.New(o.Client.CoreV1().Services(metav1.NamespaceAll), &v1.Service{}, informer.Options{Client: o.Client, Narrow: consistent, Log: o.Log})
	apiserver := informer.New(o.Client.DiscoveryV1().EndpointSlices(metav1.NamespaceDefault), &discovery.EndpointSlice{},
		informer.Options{Client: o.Client, Narrow: named(balancer.APIServerSlice), Log: o.Log})
	c := &Controller{
		homes:           placement.New(),
		client:          o.Client,
		events:          o.Events,
		log:             o.Log,
		workers:         o.Workers,
		reserved:        o.Reserved,
		certificateIPs:  o.CertificateIPs,
		own:             []cache.SharedIndexInformer{services, apiserver},
		serviceInformer: services,
		services:        corelisters.NewServiceLister(services.GetIndexer()),
		namespaces:      o.Shared.Core().V1().Namespaces().Lister(),
		nodes:           o.Shared.Core().V1().Nodes().Lister(),
		slices:          discoverylisters.NewEndpointSliceLister(apiserver.GetIndexer()),
		writes:          make(chan write),
		repairBackoff:   newRepairBackoff(),
		reassignLimiter: newReassignLimiter(),
		waitingSince:    newWaitingSince(),
		writeWarnings:   newWarningLimiter(),
		serviceWarnings: newWarningLimiter(),
		assumptions:     map[ipam.Key]assumption{},
		sent:            sentWrites{},
		edited:          make(chan struct{}, 1),
		latency:         newLatency(),
		listed:          make(chan struct{}),
		configured:      make(chan struct{}),
		restored:        make(chan struct{}),
		applied:         make(chan struct{}),
		refused:         map[ipam.Key]struct{}{},
		retry:           workqueue.NewTypedItemExponentialFailureRateLimiter[ipam.Key](minRetryDelay, maxRetryDelay),
	}
	c.queue = workqueue.NewTypedRateLimitingQueueWithConfig(c.retry, workqueue.TypedRateLimitingQueueConfig[ipam.Key]{Name: "service"})
	c.markApplied = sync.OnceFunc(func() { close(c.applied) })
	c.balancer = balancer.New(c.namespaceLabels)
	c.latest = newMutationCache(c.services)
	c.watched = []watched{
		{informer: c.serviceInformer, handler: c.onService()},
		{informer: o.Shared.Core().V1().Namespaces().Informer(), handler: c.onNamespace()},
		{informer: o.Shared.Core().V1().Nodes().Informer(), handler: c.onNode()},
		{informer: apiserver, handler: c.onAPIServerSlice()},
	}
	return c
}

// consistent turns an informer's first list into a quorum read, by clearing the resourceVersion
// "0".
func consistent(o *metav1.ListOptions) {
	if o.ResourceVersion == "0" {
		o.ResourceVersion = ""
	}
}

func named(name string) func(*metav1.ListOptions) {
	return func(o *metav1.ListOptions) {
		o.FieldSelector = fields.OneTermEqualSelector(metav1.ObjectNameField, name).String()
	}
}

// trim is an informer transform that drops managedFields to save memory.
func trim(obj any) (any, error) {
	if m, err := meta.Accessor(obj); err == nil {
		m.SetManagedFields(nil)
	}
	return obj, nil
}

// Name returns the controller's name for --controllers.
func (c *Controller) Name() string { return names.ServiceLBController }

// Balancer returns the controller's allocator, wrapped as a cloudprovider.LoadBalancer.
func (c *Controller) Balancer() LoadBalancer { return LoadBalancer{c.balancer} }

// Watch subscribes to the informers. It must be called before they start.
func (c *Controller) Watch() error {
	if err := c.serviceInformer.AddIndexers(externalIPIndex()); err != nil {
		return fmt.Errorf("index Services by external IP: %w", err)
	}
	for i, w := range c.watched {
		if err := w.informer.SetTransform(trim); err != nil {
			return fmt.Errorf("set the informer's transform: %w", err)
		}
		registration, err := w.informer.AddEventHandler(w.handler)
		if err != nil {
			return fmt.Errorf("subscribe to an informer: %w", err)
		}
		c.watched[i].synced = registration.HasSynced
	}
	return nil
}

// Resume supplies the previous leader's configuration, before the first Apply. It is used to
// restore existing allocations and as the baseline for Impact, but never to allocate. Resume does
// not block.
func (c *Controller) Resume(cfg config.Config) { c.setConfig(cfg) }

// Apply activates cfg and triggers a resync of all Services. It does not block.
func (c *Controller) Apply(cfg config.Config) {
	c.setConfig(cfg)
	select {
	case c.edited <- struct{}{}:
	default:
	}
	c.markApplied()
	c.queue.Add(wakeKey)
}

// setConfig stores cfg, and closes c.configured on the first call.
func (c *Controller) setConfig(cfg config.Config) {
	c.mu.Lock()
	first := c.config == nil
	c.config = &cfg
	c.mu.Unlock()
	if first {
		close(c.configured)
	}
}

// Config returns the configuration that was last applied or resumed, or nil if there is none.
func (c *Controller) Config() *config.Config {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.config
}

// Impact predicts how cfg would affect the IPs in use. It blocks until the Services are listed.
// Without an active configuration, the baseline is the Services' Allocated conditions.
func (c *Controller) Impact(ctx context.Context, cfg config.Config) (balancer.Impact, error) {
	select {
	case <-ctx.Done():
		return balancer.Impact{}, fmt.Errorf("wait for the Services: %w", ctx.Err())
	case <-c.listed:
	}
	return c.snapshot().Impact(c.Config(), cfg, time.Now()), nil
}

// snapshot returns the cached objects, as check-config would list them.
func (c *Controller) snapshot() balancer.Snapshot {
	// Listers read from memory.
	nodes, _ := c.nodes.List(labels.Everything())
	namespaces, _ := c.namespaces.List(labels.Everything())
	all := c.listAll()
	s := balancer.Snapshot{Services: c.latestOf(all), Nodes: nodes, Namespaces: map[string]map[string]string{}, Cluster: c.cluster(all)}
	for _, ns := range namespaces {
		s.Namespaces[ns.Name] = ns.Labels
	}
	return s
}

// Run reconciles Services until ctx is cancelled. It allocates nothing until the informers have
// synced, the existing allocations are restored and a configuration is active.
func (c *Controller) Run(ctx context.Context) {
	defer c.queue.ShutDown()
	for _, informer := range c.own {
		go informer.RunWithContext(ctx)
	}
	for _, w := range c.watched {
		if !cache.WaitForCacheSync(ctx.Done(), w.synced) {
			return
		}
	}
	close(c.listed)
	select {
	case <-ctx.Done():
		return
	case <-c.configured:
	}
	c.restore()
	select {
	case <-ctx.Done():
		return
	case <-c.applied:
	}
	var tasks sync.WaitGroup
	defer tasks.Wait()
	for range max(1, c.workers) {
		tasks.Go(func() { c.writeAll(ctx) })
	}
	tasks.Go(func() { c.decideAll(ctx) })
	<-ctx.Done()
	c.queue.ShutDown()
}

// restore loads the existing allocations and homes from the Services, and queues all Services.
// Informer events are dropped until then, so it lists a second time to catch changes since the
// first list.
func (c *Controller) restore() {
	c.configure(c.listAll())
	before := c.list()
	holders := c.balancer.Restore(before)
	for _, svc := range before {
		c.homes.Restore(homesService(svc))
	}
	c.counts.restored.Store(int64(holders))
	c.log.Info("restored allocations from services", "services", len(before), "with addresses", holders)
	close(c.restored)
	for _, svc := range append(c.list(), before...) {
		c.waitingSince.start(svc, createdAt(svc, time.Now()))
		c.queue.Add(balancer.KeyOf(svc))
	}
}

// configure passes the current configuration and Nodes to the balancer and the placement table.
// all is the result of listAll.
func (c *Controller) configure(all []*v1.Service) {
	c.mu.Lock()
	cfg := *c.config
	c.mu.Unlock()
	c.balancer.Configure(cfg, c.cluster(all))
	c.homes.Configure(cfg, c.homesNodes(cfg))
}

// cluster returns the IPs that the Nodes, the API server and the cluster itself use.
func (c *Controller) cluster(services []*v1.Service) ipam.Cluster {
	// Listers read from memory; without the slice there is nothing to reserve.
	nodes, _ := c.nodes.List(labels.Everything())
	slice, _ := c.slices.EndpointSlices(metav1.NamespaceDefault).Get(balancer.APIServerSlice)
	var certificate []netip.Addr
	if c.certificateIPs != nil {
		certificate = c.certificateIPs()
	}
	cluster := balancer.ClusterOf(nodes, slice, c.reserved)
	cluster.Own = balancer.OwnIPs(services, certificate)
	return cluster
}

// listAll returns the cached Services of every type.
func (c *Controller) listAll() []*v1.Service {
	all, _ := c.services.List(labels.Everything()) // reads from memory
	return all
}

// list returns the cached Services that may need reconciling, oldest first.
func (c *Controller) list() []*v1.Service { return c.concerning(c.listAll()) }

// concerning returns the Services in all that may need reconciling, oldest first.
func (c *Controller) concerning(all []*v1.Service) []*v1.Service {
	out := slices.DeleteFunc(slices.Clone(all), func(svc *v1.Service) bool { return !c.concerns(svc) })
	slices.SortFunc(out, balancer.ByAge)
	return out
}

// Confirmed returns the managed Services that have an allocated IP which our announcers should
// announce, oldest first. It returns nil until the allocations are restored. The Services must not
// be modified.
func (c *Controller) Confirmed() []*v1.Service {
	if !c.isRestored() {
		return nil
	}
	return slices.DeleteFunc(c.list(), func(svc *v1.Service) bool {
		managed, err := c.balancer.Manages(svc)
		has := slices.ContainsFunc(balancer.IngressIPs(svc), func(a netip.Addr) bool { return balancer.Confirms(svc, a) })
		return err != nil || !managed || !has || svc.DeletionTimestamp != nil || c.balancer.LeftToOthers(balancer.IngressIPs(svc))
	})
}

// concerns reports whether svc may need reconciling: it is a LoadBalancer, or still has one of our
// conditions or an allocation.
func (c *Controller) concerns(svc *v1.Service) bool {
	return svc.Spec.Type == v1.ServiceTypeLoadBalancer || balancer.Allocated(svc) != nil || balancer.Announced(svc) != nil ||
		balancer.Placed(svc) != nil || c.balancer.Assigned(balancer.KeyOf(svc)) != nil
}

func (c *Controller) namespaceLabels(name string) map[string]string {
	ns, err := c.namespaces.Get(name)
	if err != nil {
		return nil // not cached yet; its Services are requeued when it arrives
	}
	return ns.Labels
}
