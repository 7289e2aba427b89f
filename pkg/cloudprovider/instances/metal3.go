package instances

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/dynamic/dynamicinformer"
	"k8s.io/client-go/tools/cache"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/instances/decide"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// errUnavailable is returned while the BareMetalHosts cannot be read. It omits the cause because it
// appears in events, whose text must not vary with details such as a port number.
var errUnavailable = errors.New("cannot read the BareMetalHosts; kubectl baremetal doctor says why")

var (
	errFirstRead  = errors.New("waiting for the first read of the BareMetalHosts")
	errKubeconfig = errors.New("load the management cluster's kubeconfig")
)

// firstReadTimeout is how long new Nodes wait for the first read of the hosts, so that
// they have their zone before pods are scheduled. It covers a few failed attempts:
// in a new cluster the kubeconfig may arrive after the configuration.
const firstReadTimeout = 15 * time.Second

// Timing of a session with the management cluster.
const (
	probeInterval = 10 * time.Second // between checks that the cluster is reachable
	probeTimeout  = 5 * time.Second  // for one such check
	syncTimeout   = time.Minute      // for the initial lists
	minRetryDelay = time.Second      // after the end of a session
	maxRetryDelay = 30 * time.Second
)

// metal3 watches the BareMetalHosts in one namespace of a management cluster. A session is a full
// list followed by a healthy watch, and the cache is trusted only during a session. Between
// sessions the cache is kept, but returned with an error.
type metal3 struct {
	connect connect
	changed func() // must not block
	log     *slog.Logger

	mu       sync.Mutex
	want     *config.Metal3 // nil if Metal3 is not configured
	restart  chan struct{}  // closed when want has changed
	from     config.Metal3  // the source of the cached hosts
	hosts    hostCache
	trusted  bool // a session runs, so hosts is current
	sessions int  // how many sessions have begun; see epoch

	firstReadDeadline time.Time          // the end of firstReadTimeout; zero after a read
	failure           decide.SourceState // why the last attempt failed; empty if it succeeded

	// read lists all hosts with the current session's client.
	read func(context.Context) (hostCache, error)
}

func newMetal3(connect connect, changed func(), log *slog.Logger) *metal3 {
	return &metal3{connect: connect, changed: changed, log: log, restart: make(chan struct{})}
}

// configure sets the management cluster and namespace to watch, and restarts the session if they
// have changed.
func (m *metal3) configure(n config.Nodes) {
	var want *config.Metal3
	if n.Source == config.SourceMetal3 {
		want = &n.Metal3
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	same := want == nil && m.want == nil || want != nil && m.want != nil && sourceKey(*want) == sourceKey(*m.want)
	m.want = want
	if same {
		return
	}
	m.trusted, m.failure = false, ""
	close(m.restart)
	m.restart = make(chan struct{})
	if want != nil {
		m.firstReadDeadline = time.Now().Add(firstReadTimeout)
		time.AfterFunc(firstReadTimeout, m.endFirstRead)
	}
}

// endFirstRead runs when firstReadTimeout expires. If the hosts have still not been read, it
// notifies the listeners so that new Nodes stop waiting.
func (m *metal3) endFirstRead() {
	m.mu.Lock()
	waited := !m.firstReadDeadline.IsZero()
	m.mu.Unlock()
	if waited {
		m.changed()
	}
}

// awaitsFirstRead reports whether new Nodes should keep waiting for the first list of
// BareMetalHosts.
func (m *metal3) awaitsFirstRead() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Now().Before(m.firstReadDeadline)
}

// sourceKey returns the settings that identify which hosts are watched: the kubeconfig Secret and
// the namespace.
func sourceKey(m config.Metal3) [2]string { return [2]string{m.KubeconfigSecret, m.Namespace} }

// known returns the cached hosts for the source c. It also returns errUnavailable if the cache may
// be stale or has not been filled from c.
func (m *metal3) known(c config.Metal3) (hostCache, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if sourceKey(m.from) != sourceKey(c) {
		return hostCache{}, errUnavailable
	}
	if !m.trusted {
		return m.hosts, errUnavailable
	}
	return m.hosts, nil
}

// relist lists the hosts directly from the management cluster, without their HardwareData. It
// returns errUnavailable if there is no session or the list fails.
func (m *metal3) relist(ctx context.Context, c config.Metal3) (hostCache, error) {
	if _, err := m.known(c); err != nil {
		return hostCache{}, err
	}
	m.mu.Lock()
	read := m.read
	m.mu.Unlock()
	found, err := read(ctx)
	if err != nil {
		m.log.Warn("cannot read BareMetalHosts, deleting no node", "namespace", c.Namespace, "err", err)
		return hostCache{}, errUnavailable
	}
	return found, nil
}

// epoch returns the number of watch sessions so far. If it differs between two observations, the
// management cluster was not watched continuously between them.
func (m *metal3) epoch() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.sessions
}

// state returns, for metrics, whether Metal3 is configured, whether the watch is healthy, and the
// number of cached hosts.
func (m *metal3) state() (wanted, up bool, hosts int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.want != nil, m.trusted, m.hosts.len()
}

// Run watches the configured hosts, reconnecting with backoff, until ctx is cancelled.
func (m *metal3) Run(ctx context.Context) {
	pause, lastErr := minRetryDelay, ""
	for ctx.Err() == nil {
		m.mu.Lock()
		want, restart := m.want, m.restart
		m.mu.Unlock()
		retry := (<-chan time.Time)(nil)
		if want != nil {
			began := time.Now()
			err := m.session(ctx, *want, restart)
			if time.Since(began) > maxRetryDelay {
				pause, lastErr = minRetryDelay, ""
			}
			if err != nil && err.Error() != lastErr && ctx.Err() == nil {
				m.log.Warn("cannot read BareMetalHosts, will retry", "namespace", want.Namespace, "err", err)
				lastErr = err.Error()
			}
			retry = time.After(pause)
			pause = min(2*pause, maxRetryDelay)
		}
		select {
		case <-ctx.Done():
		case <-restart:
			pause, lastErr = minRetryDelay, ""
		case <-retry:
		}
	}
}

// session lists and watches the hosts until restart is closed, ctx is cancelled or any error
// occurs. It never resumes after an error, so recovery always starts with a fresh list.
func (m *metal3) session(ctx context.Context, want config.Metal3, restart <-chan struct{}) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	client, err := m.connect(ctx, want)
	if err != nil {
		return m.failed(fmt.Errorf("%w: %w", errKubeconfig, err))
	}
	// Errors are ignored: if HardwareData is missing or unreadable, the hosts' status has the same
	// information.
	hardware := m.follow(ctx, client, want.Namespace, watchedResource{hardwareResource, trimHardware, nil, func(error) {}})
	read := hostCache{hardware: hardware.GetIndexer()}
	go func() { // the HardwareData may sync after the hosts
		if cache.WaitForCacheSync(ctx.Done(), hardware.HasSynced) {
			m.changed()
		}
	}()
	informer := m.follow(ctx, client, want.Namespace, watchedResource{hostResource, trimHost, hostIndexers, cancel})
	read.hosts = informer.GetIndexer()
	if err := m.sync(ctx, informer); err != nil {
		return m.failed(err)
	}
	m.begin(want, read, func(ctx context.Context) (hostCache, error) { return list(ctx, client, want.Namespace) })
	defer m.end()
	ticker := time.NewTicker(probeInterval)
	defer ticker.Stop()
	for {
		select {
		case <-restart:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-ticker.C:
			if err := probe(ctx, client, want.Namespace); err != nil {
				return err
			}
		}
	}
}

// watchedResource contains the informer settings for one resource.
type watchedResource struct {
	resource schema.GroupVersionResource
	keep     cache.TransformFunc
	indexers cache.Indexers
	onError  func(error)
}

// follow starts and returns an informer for f in namespace, which runs until ctx is cancelled. It
// calls m.changed on each relevant change.
func (m *metal3) follow(ctx context.Context, client dynamic.Interface, namespace string, f watchedResource) cache.SharedIndexInformer {
	informer := dynamicinformer.NewFilteredDynamicInformer(client, f.resource, namespace, 0, f.indexers, nil).Informer()
	// The setters fail only on a running informer.
	_ = informer.SetTransform(f.keep)
	_ = informer.SetWatchErrorHandler(func(_ *cache.Reflector, err error) {
		if !apierrors.IsResourceExpired(err) && !apierrors.IsGone(err) {
			f.onError(fmt.Errorf("watch %s: %w", f.resource.Resource, err))
		}
	})
	_, _ = informer.AddEventHandler(cache.ResourceEventHandlerDetailedFuncs{
		AddFunc: func(_ any, initial bool) {
			if !initial {
				m.changed()
			}
		},
		UpdateFunc: func(was, is any) {
			if !was.(*cachedObject).same(is.(*cachedObject)) {
				m.changed()
			}
		},
		DeleteFunc: func(any) { m.changed() },
	})
	go informer.Run(ctx.Done())
	return informer
}

// sync waits up to syncTimeout for the informer's initial list.
func (m *metal3) sync(ctx context.Context, informer cache.SharedIndexInformer) error {
	limited, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	switch {
	case cache.WaitForCacheSync(limited.Done(), informer.HasSynced):
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	}
	return fmt.Errorf("list the BareMetalHosts: no answer within %s", syncTimeout)
}

// begin starts a session by installing found, the synced cache for the source from, and marking it
// as trusted until end is called. read must list the hosts without the cache.
func (m *metal3) begin(from config.Metal3, found hostCache, read func(context.Context) (hostCache, error)) {
	m.mu.Lock()
	m.from = from
	m.hosts = found
	m.trusted = true
	m.read = read
	m.firstReadDeadline = time.Time{}
	m.failure = ""
	m.sessions++
	m.mu.Unlock()
	m.log.Info("watching BareMetalHosts", "namespace", from.Namespace, "hosts", found.len())
	m.changed()
}

// failed records why a session could not begin, and returns err.
func (m *metal3) failed(err error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.failure = stateAfter(err)
	return err
}

func (m *metal3) end() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.trusted = false
}

// list fetches all BareMetalHosts in namespace into a new cache.
func list(ctx context.Context, client dynamic.Interface, namespace string) (hostCache, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	found, err := client.Resource(hostResource).Namespace(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return hostCache{}, fmt.Errorf("list the BareMetalHosts: %w", err)
	}
	all := cache.NewIndexer(cache.MetaNamespaceKeyFunc, hostIndexers)
	for n := range found.Items {
		host, err := trimHost(&found.Items[n])
		if err != nil {
			return hostCache{}, err
		}
		_ = all.Add(host) // fails only for an object without metadata
	}
	return hostCache{hosts: all}, nil
}

// probe checks that the management cluster responds, by listing one host. That is needed because a
// hung watch looks the same as an idle watch.
func probe(ctx context.Context, client dynamic.Interface, namespace string) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if _, err := client.Resource(hostResource).Namespace(namespace).List(ctx, metav1.ListOptions{Limit: 1}); err != nil {
		return fmt.Errorf("probe the management cluster: %w", err)
	}
	return nil
}
