package kube

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/detector"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/selfstate"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/observe/links"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Members provides this node's view of the gossip membership.
type Members interface {
	// View returns the members, or an error that names the input that the gossip is waiting for.
	View() (detector.View, error)
}

// Links provides this node's network interfaces. A running *links.Watcher implements it.
type Links interface {
	// Table returns the current interfaces, or an error if they have not been read yet. It returns
	// the same pointer until something changes.
	Table() (*links.Table, error)
}

// Source combines a Watcher with the gossip membership to provide the inputs of a reconcile pass.
type Source struct {
	watcher *Watcher
	members Members
}

// With returns a Source that combines w's cluster state with the given gossip membership.
func (w *Watcher) With(members Members) *Source { return &Source{watcher: w, members: members} }

// Inputs returns the inputs of a reconcile pass: the cached cluster state, the gossip membership and
// this node's health signals. Until all have synced, it returns an error that names the missing
// inputs. After its first success it never fails. The result is never modified, so the caller may
// keep it.
func (s *Source) Inputs() (selfstate.Inputs, error) {
	w := s.watcher
	snapshot, err := w.snapshot()
	if err != nil {
		return selfstate.Inputs{}, err
	}
	v, err := s.members.View()
	if err != nil {
		return selfstate.Inputs{}, fmt.Errorf("waiting for %w", err)
	}
	snapshot.Members = v.Members
	snapshot.Absent = v.Absent
	snapshot.Left = v.Left
	snapshot.Isolated = v.Isolated
	snapshot.InDoubt = v.InDoubt
	snapshot.Arrival = v.Arrival
	snapshot.Returns = v.Returns
	snapshot.Gossip = v.Gossip
	return selfstate.Inputs{
		Cluster: snapshot, LastPingAnswered: v.Answered, NotReady: w.notReady(), APILostAt: w.apiLostSince(time.Now()), Proxy: w.proxy.read(),
		Boot: w.ownBoot(),
		Announced: func(service string) selfstate.Condition {
			c := w.Announced(service)
			return selfstate.Condition{Status: c.Status, Message: c.Message, ServedSince: c.ServedSince}
		},
	}, nil
}

// snapshot returns the parts of a plan.Snapshot that do not come from the gossip, or an error that
// lists the inputs that have not synced yet.
func (w *Watcher) snapshot() (plan.Snapshot, error) {
	c, configErr := w.Config()
	table, linksErr := w.o.Links.Table()
	w.mu.Lock()
	defer w.mu.Unlock()
	var missing []string
	for resource, unknown := range map[string]bool{
		"Services": !w.services.synced, "EndpointSlices": !w.slices.synced,
		"Nodes": !w.nodes.synced, "Service " + apiService: !w.api.synced,
	} {
		if unknown {
			missing = append(missing, w.readErrors.missing(resource))
		}
	}
	for _, err := range []error{configErr, linksErr} {
		if err != nil {
			missing = append(missing, err.Error())
		}
	}
	if len(missing) > 0 {
		slices.Sort(missing)
		return plan.Snapshot{}, fmt.Errorf("waiting for %s", strings.Join(missing, ", "))
	}
	return plan.Snapshot{
		Node:     w.o.Node,
		Config:   c,
		Services: w.servicesView(c),
		Nodes:    w.nodesView(),
		Links:    w.linksView(table, c),
		Reserved: w.reservedView(),
		NextHops: table.NextHops,

		OwnSubnets: ownSubnets(table, c),
	}, nil
}

// ownSubnets returns the subnets of this node's IPs on the interfaces that c allows for
// announcements.
func ownSubnets(from *links.Table, c config.Config) []netip.Prefix {
	var out []netip.Prefix
	for _, l := range from.Links {
		if len(l.Prefixes) > 0 && mayUse(c, l) {
			out = append(out, l.Prefixes...)
		}
	}
	return out
}

// maxIncrementalChanges is the largest number of changed Services that are updated individually in
// the sorted list. For more, rebuilding the list is cheaper.
const maxIncrementalChanges = 64

// views caches the parts of a snapshot between reconcile passes, because usually at most one part
// changes. A nil part must be rebuilt. A part is never modified once it has been returned.
type views struct {
	services    []plan.Service
	hash        string          // hash of the configuration that services was built with
	outdated    map[string]bool // Services changed since then, by namespace/name
	podsChanged map[string]bool // the changed Services that PodChanges reports
	nodes       []plan.Node
	family      config.Family // the gossip's IP family
	contacts    contacts
	reserved    []netip.Addr
	links       []plan.Link
	linksFrom   *links.Table // the Table that links was built from
	linksHash   string
}

// invalidateService records that the Service with the given namespace/name has changed. It bounds
// v.outdated, because a map keeps its memory when it is cleared.
func (v *views) invalidateService(key string) {
	if len(v.outdated) == maxIncrementalChanges {
		v.services = nil
		return
	}
	v.outdated[key] = true
}

// servicesView returns the Services that this load balancer handles, sorted by namespace and name.
// It returns the same slice until a Service or the configuration changes, and plan.Planner relies
// on that.
func (w *Watcher) servicesView(c config.Config) []plan.Service {
	v := &w.views
	switch {
	case v.services == nil || v.hash != c.Hash:
		v.services, v.hash = w.allServices(c), c.Hash
	case len(v.outdated) > 0:
		v.services = slices.Clone(v.services)
		for key := range v.outdated {
			w.updateService(key, c)
		}
	}
	clear(v.outdated)
	clear(v.podsChanged)
	return v.services
}

// allServices builds the sorted list of the Services that this load balancer handles, from scratch.
func (w *Watcher) allServices(c config.Config) []plan.Service {
	list := make([]plan.Service, 0, len(w.services.rows))
	for key := range w.services.rows {
		if s, ok := w.service(key, c); ok {
			list = append(list, s)
		}
	}
	slices.SortFunc(list, byName)
	return list
}

// updateService inserts, replaces or removes the Service with the given namespace/name in the
// sorted list w.views.services, to match the Service's current state.
func (w *Watcher) updateService(key string, c config.Config) {
	namespace, name, _ := strings.Cut(key, "/")
	at, had := slices.BinarySearchFunc(w.views.services, plan.Service{Namespace: namespace, Name: name}, byName)
	s, has := w.service(key, c)
	switch {
	case had && has:
		w.views.services[at] = s
	case had:
		w.views.services = slices.Delete(w.views.services, at, at+1)
	case has:
		w.views.services = slices.Insert(w.views.services, at, s)
	}
}

// service returns the Service with the given namespace/name, joined with its endpoints. It returns
// false if the Service is not cached or this load balancer does not handle it.
func (w *Watcher) service(key string, c config.Config) (plan.Service, bool) {
	s, ok := w.services.rows[key]
	if !ok || !s.ours(c.Services) {
		return plan.Service{}, false
	}
	s.Endpoints = merge(w.slicesFor(key))
	if s.servedByEnvoy(w.slicesFor(key)) {
		// Envoy runs on every node, so it counts as an endpoint without a node name.
		s.Local = false
		s.Endpoints.Nodeless = s.Endpoints.Nodeless || len(s.Endpoints.Ready) == 0
	}
	s.HostNetwork = w.usesHostNetwork(key)
	s.Egress = s.egress.enabled(c.Services)
	if s.Egress && s.hasSelector {
		s.Pods = mergePods(w.slicesFor(key))
	}
	if w.o.DryRun && !s.hasAllocatedCondition {
		s.Allocated = s.adoptable(c)
	}
	return s.Service, true
}

func byName(a, b plan.Service) int {
	return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
}

func (w *Watcher) nodesView() []plan.Node {
	if w.views.nodes == nil {
		w.views.nodes = make([]plan.Node, 0, len(w.nodes.rows))
		for _, n := range w.nodes.rows {
			w.views.nodes = append(w.views.nodes, n.Node)
		}
		slices.SortFunc(w.views.nodes, func(a, b plan.Node) int { return cmp.Compare(a.Name, b.Name) })
	}
	return w.views.nodes
}

// reservedView returns the API server's cluster IPs and endpoint IPs, sorted. They must never be
// announced as Service IPs.
func (w *Watcher) reservedView() []netip.Addr {
	if w.views.reserved == nil {
		w.views.reserved = []netip.Addr{}
		for _, addresses := range w.api.rows {
			w.views.reserved = append(w.views.reserved, addresses...)
		}
		for part := range w.slicesFor(apiService) {
			w.views.reserved = append(w.views.reserved, part.reserved...)
		}
		slices.SortFunc(w.views.reserved, netip.Addr.Compare)
		w.views.reserved = slices.Compact(w.views.reserved)
	}
	return w.views.reserved
}

// linksView returns the interfaces that c allows for announcements, and flags the interface that
// has the Node's first InternalIP. The result is cached.
func (w *Watcher) linksView(from *links.Table, c config.Config) []plan.Link {
	v := &w.views
	if v.links != nil && v.linksFrom == from && v.linksHash == c.Hash {
		return v.links
	}
	usable := make([]plan.Link, 0, len(from.Links))
	internal := w.nodes.rows[w.o.Node].internal
	for _, l := range from.Links {
		if mayUse(c, l) {
			l.NodeIP = len(internal) > 0 && slices.Contains(l.Addresses, internal[0])
			if l.NodeIP {
				l.Address = internal[0]
			}
			usable = append(usable, l.WithRoutes())
		}
	}
	v.links = usable
	v.linksFrom = from
	v.linksHash = c.Hash
	return usable
}

// mayUse reports whether Service IPs may be announced on the interface l. A virtual interface, such
// as a CNI bridge, qualifies only if an advertisement in c names it.
func mayUse(c config.Config, l links.Link) bool {
	return plan.MayUse(c, l.Name) && (!l.Virtual || plan.Names(c, l.Name))
}

// UnusableLinks maps the name of each interface that this node never announces on to the reason. It
// returns nil until the interfaces have been read.
func (w *Watcher) UnusableLinks() map[string]links.Cause {
	from, err := w.o.Links.Table()
	if err != nil {
		return nil
	}
	out := maps.Clone(from.LeftOut)
	if c, err := w.Config(); err == nil {
		for _, l := range from.Links {
			if !mayUse(c, l) {
				out[l.Name] = links.Virtual
			}
		}
	}
	return out
}

// The ...Changed methods below are called with w.mu held when a cached object changes. They
// invalidate the affected views, and report whether a reconcile pass is needed at once.

func (w *Watcher) serviceChanged(key string, before, after *service) bool {
	if before != nil && after != nil && equalExceptAnnounced(*before, *after) {
		// This is usually this node's own write, and another node's can wait for the next pass. But a
		// running announcer must correct NoAnnouncer at once.
		return after.announced.Reason == config.NoAnnouncer && before.announced.Reason != config.NoAnnouncer
	}
	w.views.invalidateService(key)
	return w.mayBeOurs(before) || w.mayBeOurs(after)
}

// equalExceptAnnounced reports whether two versions of a Service are equal except for the Announced
// condition, which the announcers write themselves.
func equalExceptAnnounced(a, b service) bool {
	a.announced, b.announced = Announced{}, Announced{}
	return reflect.DeepEqual(a, b)
}

func (w *Watcher) mayBeOurs(s *service) bool {
	c, known, _ := w.activeConfig.current()
	return s != nil && (!known || s.ours(c.Services))
}

func (w *Watcher) sliceChanged(key string, before, after *slice) bool {
	updated := before != nil && after != nil
	if updated && w.onlyUnusedPodsDiffer(*before, *after) {
		return false
	}
	notify := false
	if before != nil {
		w.removeSliceKey(before.service, key)
		notify = w.endpointsChanged(before.service)
	}
	if after != nil {
		w.sliceKeys[after.service] = append(w.sliceKeys[after.service], key)
		notify = w.endpointsChanged(after.service) || notify
	}
	if notify && updated {
		return w.scheduleUpdate(*before, *after)
	}
	return notify
}

func (w *Watcher) removeSliceKey(service, key string) {
	rest := slices.DeleteFunc(w.sliceKeys[service], func(k string) bool { return k == key })
	if len(rest) == 0 {
		delete(w.sliceKeys, service)
		return
	}
	w.sliceKeys[service] = rest
}

// slicesFor iterates over the cached EndpointSlices of a Service (namespace/name), in no particular
// order.
func (w *Watcher) slicesFor(service string) iter.Seq[slice] {
	return func(yield func(slice) bool) {
		for _, key := range w.sliceKeys[service] {
			if !yield(w.slices.rows[key]) {
				return
			}
		}
	}
}

// endpointsChanged invalidates the cached view that depends on a Service's endpoints, and reports
// whether a reconcile pass is needed. It is needed only for the API server's Service and for
// Services that this load balancer may handle. Most Services are neither, and their endpoints
// change constantly.
func (w *Watcher) endpointsChanged(service string) bool {
	if service == apiService {
		w.views.reserved = nil
		return true
	}
	s, ok := w.services.rows[service]
	if !ok {
		return false
	}
	w.views.invalidateService(service)
	return w.mayBeOurs(&s)
}

func (w *Watcher) nodeChanged(name string, _, _ *node) bool {
	w.views.nodes = nil
	w.views.family = ""
	w.views.contacts = contacts{}
	if name == w.o.Node {
		w.views.links = nil
	}
	return true
}

func (w *Watcher) apiChanged(string, *[]netip.Addr, *[]netip.Addr) bool {
	w.views.reserved = nil
	return true
}

// convertAPI returns a Service's cluster IPs, and whether the Service is default/kubernetes and
// should be cached. Other Services arrive only if the field selector is ignored.
func convertAPI(o *corev1.Service) ([]netip.Addr, bool) {
	return parseAddrs(o.Spec.ClusterIPs), o.Namespace+"/"+o.Name == apiService
}
