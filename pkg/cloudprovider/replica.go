package cloudprovider

import (
	"context"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	appconfig "k8s.io/cloud-provider/app/config"
	"k8s.io/cloud-provider/names"
	"k8s.io/component-base/metrics/legacyregistry"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/antiaffinity"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/configsync"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/deadnode"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/informer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// A replica contains the controllers that run in every process, leader or not. Their clients bypass
// the fence. A replica has its own informers, because the framework starts the shared informers
// only on the leader.
type replica struct {
	tasks    []func(context.Context)
	spreader *antiaffinity.Spreader // nil if disabled
	keys     func() [][]byte        // returns the gossip keys; nil if the Secret is not watched
}

// hasGossipKey reports whether the gossip Secret is being watched and contains a key.
func (r *replica) hasGossipKey() bool { return r.keys != nil && len(r.keys()) > 0 }

// RunReplica runs the controllers that do not need leadership, until ctx is cancelled.
func (p *Provider) RunReplica(ctx context.Context) {
	var tasks sync.WaitGroup
	for _, task := range p.replica.tasks {
		tasks.Go(func() { task(ctx) })
	}
	tasks.Wait()
}

// newReplica builds the controllers that do not need leadership. unfenced is a client config that
// can write without holding the Lease.
func newReplica(c *appconfig.CompletedConfig, unfenced *rest.Config, o Options, events record.EventRecorder) *replica {
	r := &replica{}
	marks := enabled(c, deadnode.ControllerName) && enabled(c, names.ServiceLBController)
	spreads := enabled(c, antiaffinity.ControllerName) && o.Pod != "" && c.ComponentConfig.Generic.LeaderElection.LeaderElect
	if o.ObserveOnly || !marks && !spreads {
		return r
	}
	log := newLogger()
	client := kubernetes.NewForConfigOrDie(unfenced) // the framework has already used this config
	nodes := r.watchNodes(client, log)
	if spreads {
		r.spreader = antiaffinity.New(antiaffinity.Options{Client: client, Namespace: o.Namespace, Pod: o.Pod, Nodes: nodes, Log: log})
		r.tasks = append(r.tasks, r.spreader.Run)
	}
	if !marks {
		return r
	}
	own, closeIdle, err := deadnode.NewClient(unfenced)
	if err != nil {
		log.Error("pods of dead nodes will not be marked", "err", err)
		return r
	}
	accepted := &configsync.Accepted{Client: client, Namespace: o.Namespace, File: c.ComponentConfig.KubeCloudShared.CloudProvider.CloudConfigFile, Log: log}
	r.keys = r.watchKeys(client, o.Namespace, log)
	marker := deadnode.New(deadnode.Options{
		Client: own, CloseIdle: closeIdle, Events: events, Log: log,
		Nodes: nodes, Config: accepted.Config, Keys: r.keys,
		Dial: (&net.Dialer{}).DialContext, AnnouncerPort: o.AnnouncerPort,
	})
	legacyregistry.CustomMustRegister(marker.Collector())
	r.tasks = append(r.tasks, accepted.Run, marker.Run)
	return r
}

// watchNodes adds a Node informer to r's tasks and returns a function that lists its Nodes. That
// function returns nil until the informer has synced.
func (r *replica) watchNodes(client kubernetes.Interface, log *slog.Logger) func() []*v1.Node {
	informer := informer.New(client.CoreV1().Nodes(), &v1.Node{}, informer.Options{Client: client, Log: log})
	_ = informer.SetTransform(trimNode) // fails only on a running informer
	r.tasks = append(r.tasks, informer.RunWithContext)
	return func() []*v1.Node { return synced[*v1.Node](informer) }
}

// trimNode drops the large parts of a Node. It works in place, because the store in
// package informer keeps the same object.
func trimNode(obj any) (any, error) {
	if n, ok := obj.(*v1.Node); ok {
		n.ManagedFields, n.Annotations = nil, nil
		conditions := slices.DeleteFunc(n.Status.Conditions, func(c v1.NodeCondition) bool { return c.Type != v1.NodeReady })
		n.Status = v1.NodeStatus{Conditions: slices.Clone(conditions), Addresses: n.Status.Addresses, DaemonEndpoints: n.Status.DaemonEndpoints}
	}
	return obj, nil
}

// watchKeys adds an informer for the gossip Secret to r's tasks and returns a function that lists
// the keys. That function returns nil while there is no Secret.
func (r *replica) watchKeys(client kubernetes.Interface, namespace string, log *slog.Logger) func() [][]byte {
	informer := informer.New(client.CoreV1().Secrets(namespace), &v1.Secret{}, informer.Options{Client: client, Log: log,
		Narrow: func(o *metav1.ListOptions) {
			o.FieldSelector = fields.OneTermEqualSelector(metav1.ObjectNameField, config.GossipSecret).String()
		}})
	r.tasks = append(r.tasks, informer.RunWithContext)
	return func() (keys [][]byte) {
		for _, secret := range synced[*v1.Secret](informer) {
			keys = slices.AppendSeq(keys, maps.Values(secret.Data))
		}
		return keys
	}
}

// synced returns the informer's objects, or nil if it has not synced yet.
func synced[T any](informer cache.SharedIndexInformer) []T {
	if !informer.HasSynced() {
		return nil
	}
	objects := informer.GetStore().List()
	out := make([]T, len(objects))
	for i, o := range objects {
		out[i] = o.(T)
	}
	return out
}
