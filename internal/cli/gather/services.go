package gather

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/inventory"
)

// services reads those of the scope.
func (x reading) services(ctx context.Context) {
	if len(x.scope.Services) > 0 {
		x.namedServices(ctx)
		return
	}
	namespace := x.scope.Namespace
	if x.scope.Pools {
		namespace = metav1.NamespaceAll // a Service of any namespace may have an address of a pool
	}
	list, err := x.client.CoreV1().Services(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		x.m.Services.Why = "list Services: " + err.Error()
		return
	}
	slices.SortFunc(list.Items, byKey)
	x.m.Services.Value = list.Items
}

// externalIPs finds the Services that have some. They may be in any namespace, so a command that has
// read only some Services lists all now, if it may.
func (x reading) externalIPs(ctx context.Context) {
	all := x.m.Services.Value
	if x.scope.Namespace != "" || len(x.scope.Services) > 0 {
		if list, err := x.client.CoreV1().Services("").List(ctx, metav1.ListOptions{}); err == nil {
			all = list.Items
		}
	}
	x.m.ExternalIPs = map[netip.Addr][]*v1.Service{}
	for i := range all {
		for _, address := range balancer.ExternalIPs(&all[i]) {
			x.m.ExternalIPs[address] = append(x.m.ExternalIPs[address], &all[i])
		}
	}
}

func byKey(a, b v1.Service) int { return cmp.Compare(model.Key(&a), model.Key(&b)) }

// probedServices adds those that were tried and are not in the list, which may have been
// forbidden or of another namespace. What it may not read, or not in time, it leaves out.
func (x reading) probedServices(ctx context.Context) {
	ctx, cancel := x.optional(ctx)
	defer cancel()
	lacking := map[string]bool{}
	for _, p := range x.m.Probes.Value {
		for _, key := range p.Verdict.Services {
			lacking[key] = true
		}
	}
	for i := range x.m.Services.Value {
		delete(lacking, model.Key(&x.m.Services.Value[i]))
	}
	var mu sync.Mutex
	var g errgroup.Group
	g.SetLimit(maxConcurrentReads)
	for key := range lacking {
		g.Go(func() error {
			namespace, name, _ := strings.Cut(key, "/")
			svc, err := x.client.CoreV1().Services(namespace).Get(ctx, name, metav1.GetOptions{})
			if err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			x.m.Services.Value = append(x.m.Services.Value, *svc)
			return nil
		})
	}
	_ = g.Wait() // what could not be read is left out
	slices.SortFunc(x.m.Services.Value, byKey)
}

// namedServices reads the Services that the scope names, one by one.
func (x reading) namedServices(ctx context.Context) {
	for _, key := range x.scope.Services {
		namespace, name, _ := strings.Cut(key, "/")
		got, err := x.client.CoreV1().Services(namespace).Get(ctx, name, metav1.GetOptions{})
		switch svc := object(got, err, "service", namespace, name); {
		case svc.Why != "":
			x.m.Services.Why = svc.Why
		case svc.Value == nil:
			x.m.NoSuchService = append(x.m.NoSuchService, key)
		default:
			x.m.Services.Value = append(x.m.Services.Value, *svc.Value)
		}
	}
}

// allocations works out with the controller's own code who has and who waits for addresses.
// There are none without a configuration. It then drops the Services of other namespaces
// than that of the scope.
func (x reading) allocations(ctx context.Context) (out balancer.Allocations, err error) {
	if why := cmp.Or(x.m.Accepted.Why, x.m.Services.Why); why != "" {
		return out, errors.New(why)
	}
	if c := x.m.Config(); c.Hash != "" {
		nodes, err := x.lists.Nodes()
		if err != nil {
			return out, err
		}
		s, err := inventory.Complete(ctx, x.client, x.m.Services.Value, nodes)
		if err != nil {
			return out, err
		}
		out = s.Allocations(c, x.m.Now)
	}
	if x.scope.Namespace != "" {
		x.m.Services.Value = slices.DeleteFunc(x.m.Services.Value, func(s v1.Service) bool { return s.Namespace != x.scope.Namespace })
	}
	return out, nil
}
