// Package kube watches the API server, and provides the inputs of the announcer's reconcile pass.
//
// It combines Services, EndpointSlices, Nodes, the accepted configuration, this node's interfaces
// and kube-proxy's health. A [Source] returns them as a plan.Snapshot with this node's health
// signals, and a callback in [Options] signals each change. The decision stages never see
// Kubernetes types.
//
// Unknown state is never treated as empty: the Source returns an error until every resource has
// been listed once. After that it keeps the last known state while the API server is unreachable,
// so an outage withdraws nothing.
//
// Start with watcher.go, and then read snapshot.go.
package kube

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Options configures a Watcher. All fields except File, DryRun, Dial and NotifyPods are required.
type Options struct {
	Node      string // the Node that this announcer runs on
	API       *API
	Namespace string // namespace of the accepted ConfigMap
	File      string // if set, a configuration file to read instead of the ConfigMap
	Links     Links

	// DryRun is for an announcer that only observes. If no controller has written the condition
	// Allocated yet, a Service's addresses count as confirmed if all are in pools, because a
	// controller would adopt them.
	DryRun bool

	// Dial connects to kube-proxy's health port. If it is nil, a net.Dialer is used.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)

	// Notify is called after each change that needs a reconcile pass. It must not block.
	Notify func()

	// NotifyPods, if set, is called instead of Notify after a pod change that may be able to wait
	// for a shared pass: see churn.go. It must not block.
	NotifyPods func()

	Log *slog.Logger
}

// Watcher watches the cluster's objects and the configuration, and caches the fields that the
// announcer uses.
type Watcher struct {
	o            Options
	readErrors   *readErrors
	activeConfig *activeConfig
	proxy        proxyChecks
	probe        func(context.Context) probeResult // probes kube-proxy

	mu        sync.Mutex // guards the fields below
	services  table[*corev1.Service, service]
	slices    table[*discoveryv1.EndpointSlice, slice]
	nodes     table[*corev1.Node, node]
	api       table[*corev1.Service, []netip.Addr] // default/kubernetes only
	sliceKeys map[string][]string                  // EndpointSlice keys by Service
	views     views
	returns   int // see NoteReturns

	forwardingInDoubt bool // see NoteMembers
	hasNewPodChanges  bool // see PodChanges
}

// New returns a Watcher whose caches are empty until Run is called.
func New(o Options) *Watcher {
	w := &Watcher{
		o:            o,
		readErrors:   &readErrors{log: o.Log, down: map[string]error{}},
		activeConfig: &activeConfig{log: o.Log, changed: o.Notify, accepted: o.File == ""},
		sliceKeys:    map[string][]string{},
		views:        views{outdated: map[string]bool{}, podsChanged: map[string]bool{}},
	}
	w.probe = w.probeProxy
	w.services = newTable(w, convertService, w.serviceChanged)
	w.slices = newTable(w, convertSlice, w.sliceChanged)
	w.nodes = newTable(w, convertNode, w.nodeChanged)
	w.api = newTable(w, convertAPI, w.apiChanged)
	return w
}

func newTable[O metav1.Object, T any](w *Watcher, convert func(O) (T, bool), changed func(string, *T, *T) bool) table[O, T] {
	return table[O, T]{convert: convert, changed: changed, notify: w.o.Notify, mu: &w.mu, rows: map[string]T{}}
}

// Run watches the cluster, the configuration and kube-proxy's health until ctx is cancelled. Failed
// reads are logged once and retried indefinitely.
func (w *Watcher) Run(ctx context.Context) error {
	var g sync.WaitGroup
	g.Go(func() {
		// The field selector avoids transferring Services of other types. A Service that changes
		// its type then appears as deleted. Kubernetes 1.30 does not support this selector.
		o := w.followOptions("Services")
		o.fields = "spec.type=" + string(corev1.ServiceTypeLoadBalancer)
		o.fieldsOptional = true
		follow(ctx, w.o.API.services(""), &corev1.Service{}, &w.services, o)
	})
	g.Go(func() {
		o := w.followOptions("EndpointSlices")
		o.labels = discoveryv1.LabelServiceName + ",!" + corev1.IsHeadlessService
		follow(ctx, w.o.API.endpointSlices(), &discoveryv1.EndpointSlice{}, &w.slices, o)
	})
	g.Go(func() { follow(ctx, w.o.API.nodes(), &corev1.Node{}, &w.nodes, w.followOptions("Nodes")) })
	g.Go(func() {
		namespace, name, _ := strings.Cut(apiService, "/")
		o := w.followOptions("Service " + apiService)
		o.fields = "metadata.name=" + name
		follow(ctx, w.o.API.services(namespace), &corev1.Service{}, &w.api, o)
	})
	g.Go(func() { w.followConfig(ctx) })
	g.Go(func() { w.watchAPI(ctx) })
	g.Go(func() { w.watchProxy(ctx) })
	g.Wait()
	return nil
}

// followConfig keeps the active configuration up to date until ctx is cancelled. It polls
// Options.File if that is set, and otherwise watches the ConfigMap that the controller has
// accepted.
func (w *Watcher) followConfig(ctx context.Context) {
	if w.o.File != "" {
		wait.Until(func() { w.activeConfig.offer(os.ReadFile(w.o.File)) }, filePollInterval, ctx.Done())
		return
	}
	o := w.followOptions(w.configLocation())
	o.fields = "metadata.name=" + config.AcceptedConfigMap // RBAC allows only this name
	follow(ctx, w.o.API.configMaps(w.o.Namespace), &corev1.ConfigMap{}, namedStore[*corev1.ConfigMap]{name: config.AcceptedConfigMap, onObject: w.activeConfig.offerConfigMap}, o)
}

// followOptions returns options for a reflector whose failures are tracked and logged in
// w.readErrors under the given resource name.
func (w *Watcher) followOptions(resource string) followOptions {
	return followOptions{resource: resource, onResult: func(err error) { w.readErrors.note(resource, err) }, reconnected: w.readErrors.reconnected}
}

// NoteReturns takes plan.Snapshot.Returns, a counter that changes when a network partition heals.
// On a change, failed API watches are retried without waiting for their backoff, because IPs may
// have been assigned to other nodes (homes) during the partition.
func (w *Watcher) NoteReturns(returns int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if returns != w.returns {
		w.returns = returns
		w.readErrors.retry()
	}
}

// configLocation names the file or ConfigMap with the configuration, for messages.
func (w *Watcher) configLocation() string {
	if w.o.File != "" {
		return w.o.File
	}
	return "ConfigMap " + w.o.Namespace + "/" + config.AcceptedConfigMap
}

// Config returns the active configuration. If there is none yet, the error's text completes the
// phrase "waiting for".
func (w *Watcher) Config() (config.Config, error) {
	c, known, err := w.activeConfig.current()
	switch {
	case known:
		return c, nil
	case err != nil:
		return c, fmt.Errorf("a valid configuration in %s: %w", w.configLocation(), err)
	default:
		return c, fmt.Errorf("a configuration in %s", w.readErrors.missing(w.configLocation()))
	}
}

// ConfigError returns the error from loading the latest configuration, or nil. An older
// configuration may still be active.
func (w *Watcher) ConfigError() error {
	_, _, err := w.activeConfig.current()
	return err
}

// ConfigText returns the YAML of the active configuration, or "" if there is none.
func (w *Watcher) ConfigText() string {
	w.activeConfig.mu.Lock()
	defer w.activeConfig.mu.Unlock()
	return w.activeConfig.text
}

// UnreadableResources returns the sorted names of the resources that currently cannot be read from
// the API server. Their cached objects stay in use.
func (w *Watcher) UnreadableResources() []string { return w.readErrors.unreadable() }

// Contacts returns the gossip addresses of all Nodes on which an announcer can
// run, by name. A Node that has no address yet is left out. The caller must not change the map.
func (w *Watcher) Contacts() (map[string]netip.Addr, error) { return w.ContactsOf(netip.Addr{}) }

// ContactsOf returns the Nodes' gossip addresses by name, like Contacts, for a gossip socket that
// is already bound to the IP bound. It prefers bound's IP family even if the current Nodes would
// select the other family. If bound is the zero Addr, the Nodes determine the family.
func (w *Watcher) ContactsOf(bound netip.Addr) (map[string]netip.Addr, error) {
	advertise, err := w.advertise()
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.nodes.synced {
		return nil, errors.New("waiting for Nodes")
	}
	family := w.gossipFamily()
	if bound.IsValid() {
		family = config.FamilyOf(bound)
	}
	if c := &w.views.contacts; c.addresses == nil || c.family != family || c.advertise != advertise {
		*c = contacts{family, advertise, gossipAddresses(w.nodes.rows, family, advertise)}
	}
	return w.views.contacts.addresses, nil
}

// gossipFamily returns the IP family that announcers should use for gossip, given the current
// Nodes, and caches the result. The caller must hold w.mu.
func (w *Watcher) gossipFamily() config.Family {
	if w.views.family == "" {
		w.views.family = gossipFamily(w.nodes.rows)
	}
	return w.views.family
}

// GossipAddress returns this node's own gossip address.
func (w *Watcher) GossipAddress() (netip.Addr, error) {
	advertise, err := w.advertise()
	if err != nil {
		return netip.Addr{}, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	n, ok := w.nodes.rows[w.o.Node]
	if !ok {
		return netip.Addr{}, fmt.Errorf("waiting for Node %s", w.o.Node)
	}
	return n.prefer(w.gossipFamily()).gossipAddress(advertise)
}

// advertise returns membership.advertise, the prefix that selects which IP of each Node is used for
// gossip, or the zero Prefix if it is unset. It fails if there is no configuration yet.
func (w *Watcher) advertise() (netip.Prefix, error) {
	c, err := w.Config()
	if err != nil {
		return netip.Prefix{}, fmt.Errorf("waiting for %w", err)
	}
	if c.Membership.Advertise == "" {
		return netip.Prefix{}, nil
	}
	return netip.ParsePrefix(c.Membership.Advertise)
}

// UID returns the UID of the LoadBalancer Service with the given namespace/name, or "" if it is
// unknown. kubectl describe finds a Service's Events by this UID.
func (w *Watcher) UID(service string) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.services.rows[service].uid
}

// Announced returns the Announced condition of the Service with the given namespace/name, or the
// zero value if there is none.
func (w *Watcher) Announced(service string) Announced {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.services.rows[service].announced
}

// ClaimsServedAddress reports whether, according to any Service's Announced condition, the host
// with the given MAC also claims an IP that one of our nodes announces.
func (w *Watcher) ClaimsServedAddress(mac string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, s := range w.services.rows {
		if !strings.Contains(s.announced.Message, mac) {
			continue
		}
		conflicts := condition.ConflictsIn(s.announced.Message)
		for _, address := range condition.TakenIn(s.announced.Message) {
			if conflicts[address].MAC == mac {
				return true
			}
		}
	}
	return false
}

// AddressesInUse returns the IPs of all LoadBalancer Services and Nodes.
func (w *Watcher) AddressesInUse() map[netip.Addr]bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	inUse := map[netip.Addr]bool{}
	for _, s := range w.services.rows {
		for _, address := range s.Addresses {
			inUse[address] = true
		}
	}
	for _, n := range w.nodes.rows {
		for _, address := range n.Addresses {
			inUse[address] = true
		}
	}
	return inUse
}

// ClusterIPv4 returns the IPv4 cluster IP of a Service that has the load balancer IP address. It
// returns the zero Addr if there is none.
func (w *Watcher) ClusterIPv4(address netip.Addr) netip.Addr {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, s := range w.services.rows {
		if !slices.Contains(s.Addresses, address) {
			continue
		}
		if s.ClusterIP.Is4() {
			return s.ClusterIP
		}
		return s.secondClusterIP
	}
	return netip.Addr{}
}

// NextHops returns the gateways of this node's routes and the gateways in the configuration's layer
// 2 advertisements. A route's link-local gateway has its interface's name as its zone.
func (w *Watcher) NextHops() []netip.Addr {
	table, err := w.o.Links.Table()
	if err != nil {
		return nil
	}
	hops := slices.Clone(table.NextHops)
	for _, l := range table.Links {
		if l.Gateway.IsLinkLocalUnicast() {
			hops = append(hops, l.Gateway.WithZone(l.Name))
		}
	}
	c, _, _ := w.activeConfig.current()
	for _, a := range c.Advertisements {
		if a.Layer2 == nil {
			continue
		}
		for _, g := range a.Layer2.Gateways {
			hops = append(hops, g.Address)
		}
	}
	return hops
}
