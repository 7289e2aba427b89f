// Package gather reads the state of a cluster into a model.Cluster. A Scope selects the data that a
// command needs. Each object and debug page is read once, and nothing is evaluated here: a failed
// read becomes a model.Known with the error. Start with Reader.Read.
package gather

import (
	"context"
	"net/netip"
	"sync"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/version"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/kubeclient"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/poolcheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/reports"
)

// Scope selects the data that a command needs. Our own objects, the Services and one announcer's
// plan are always read.
type Scope struct {
	Namespace string   // read only this namespace's Services; empty for all
	Services  []string // read only these Services, each as NAMESPACE/NAME

	Pools        bool // the allocated IPs, and the Services that wait for one
	Causes       bool // pods, endpoints and events, for the Services that need an explanation
	NamedPorts   bool // with Causes, also the pods of each Service that has a named targetPort
	Endpoints    bool // with Causes, the endpoints of every Service
	Backends     bool // with Causes, the pods, workloads and network policies in each Service's namespace
	Installation bool // Nodes, the summary of each announcer, the addresses of the API server
	Environment  bool // other programs, and our service accounts' permissions
	History      bool // the journals of a few announcers

	SessionHistory bool // with History, the journals of more nodes if the cluster uses BGP

	// Try chooses the IPs that nodes probe as clients, or is nil for no probes. Routes also reads
	// the BGP sessions of some nodes that should advertise these IPs. ProbedPods, with Causes, reads
	// the pods behind them even if all probes succeed.
	Try        Chooser
	Routes     bool
	ProbedPods bool

	// Progress, if not nil, counts the IPs while they are probed.
	Progress *Progress

	// PodsAfterFailure skips the direct probes of pods whose Service IP works.
	PodsAfterFailure bool

	// Reports, if not nil, is used instead of reading a plan. The summaries of Nodes are added to it.
	Reports *reports.Set
	Nodes   []string

	// Traffic lists the IPs whose traffic counters are read from TrafficNodes.
	Traffic      []netip.Addr
	TrafficNodes []string

	// Repeated is set by commands that read every few seconds. Only some announcers of a large
	// cluster are then queried, and probes run at most once per probeInterval, on a sample that
	// rotates.
	Repeated bool

	// Failed lists IPs that have failed an earlier probe. With Try, each Read probes the first
	// maxFailed of them and their pods again, regardless of the sample and of probeInterval.
	Failed []netip.Addr

	// Thorough queries every announcer with the full timeout, however large its page is.
	Thorough bool
}

// Reader reads one cluster, once or repeatedly. It is not safe for concurrent use.
type Reader struct {
	cluster *cluster.Cluster
	client  kubeclient.Client
	clock   *clockRecorder

	probes    []model.Probe // the results of the last sample, and of Scope.Failed since then
	sampledAt time.Time
	sampled   bool     // see model.Cluster
	rotation  rotation // nil without Scope.Repeated

	apiServer   []netip.AddrPort // nil: not read yet
	clusterInfo []netip.AddrPort // read together with apiServer
}

// New returns a Reader for a cluster. It sends no request yet.
func New(c *cluster.Cluster) (*Reader, error) {
	r := &Reader{cluster: c, clock: &clockRecorder{}}
	var err error
	r.client, err = c.WrappedClient(r.clock.wrap)
	return r, err
}

// Ping returns an error unless the API server responds. It also renews an expired login, and finds
// the installation's namespace.
func (r *Reader) Ping(ctx context.Context) error {
	if err := r.cluster.LogIn(); err != nil {
		return err
	}
	if err := cluster.Ping(ctx, r.client); err != nil {
		return err
	}
	_, err := r.cluster.Connect(ctx)
	return err
}

// reading is the state of one call to Read. Its tasks run concurrently, and each fills in different
// fields of m.
type reading struct {
	*Reader
	scope     Scope
	namespace string // of the installation
	m         *model.Cluster
	lists     cluster.Lists // read when they are first needed

	versions *serviceVersions
}

// Read returns the model of the cluster as it is now. Call Ping or Cluster.Connect before it.
func (r *Reader) Read(ctx context.Context, scope Scope) *model.Cluster {
	namespace := r.cluster.Namespace()
	x := reading{Reader: r, scope: scope, namespace: namespace, m: &model.Cluster{Now: time.Now(), Plugin: version.String(), Namespace: namespace}}
	x.versions = newServiceVersions()
	objects := ctx
	if len(scope.Services) > 0 { // the objects only add detail to the command's output
		var cancel context.CancelFunc
		objects, cancel = r.optional(ctx)
		defer cancel()
	}
	x.lists = cluster.Lists{
		Pods:  sync.OnceValues(func() ([]v1.Pod, error) { return r.cluster.OwnPods(objects, r.client) }),
		Nodes: sync.OnceValues(func() ([]v1.Node, error) { return cluster.Nodes(objects, r.client) }),
	}
	cluster.Parallel(
		func() { x.announcers(ctx) },
		func() { x.objects(objects) },
	)
	if scope.Installation {
		x.m.Uses.Interfaces = poolcheck.InterfacesOf(x.m.Reports.Summaries)
	}
	if scope.Causes {
		x.probedServices(ctx)
		x.causes(ctx)
	}
	return x.m
}

// optional returns a context with a short timeout, for requests that a command can do without.
func (r *Reader) optional(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, r.cluster.RequestTimeout(cluster.OptionalRequestTimeout))
}

// objects reads the Kubernetes objects that the scope selects into the model.
func (rd reading) objects(ctx context.Context) {
	tasks := []func(){
		func() { rd.programs(ctx) },
		func() { rd.configurations(ctx) },
		func() {
			rd.services(ctx)
			rd.versions.set(rd.m.Services.Value)
		},
	}
	if rd.scope.Installation {
		tasks = append(tasks,
			func() { rd.nodes(ctx) },
			func() { rd.heartbeats(ctx) },
			func() { rd.declaredDead(ctx) },
			func() { rd.kubeProxy(ctx) },
			func() { rd.apiServerAddresses(ctx) },
		)
	}
	cluster.Parallel(tasks...)

	// These depend on the configuration.
	tasks = nil
	if rd.scope.Installation {
		tasks = append(tasks, func() { rd.controlPlane(ctx) })
	}
	if rd.scope.Pools {
		tasks = append(tasks, func() { rd.m.Allocations = model.KnownIf(rd.allocations(ctx)) })
	}
	if rd.scope.Environment {
		tasks = append(tasks,
			func() { rd.allPods(ctx) },
			func() { rd.cilium(ctx) },
			func() { rd.m.Denied = model.KnownIf(rd.denied(ctx)) },
			func() { rd.deniedMarking(ctx) },
			func() { rd.m.Policies = model.KnownIf(rd.policies(ctx)) },
		)
	}
	cluster.Parallel(tasks...)
}
