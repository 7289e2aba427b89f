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

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/inventory"
)

// services reads the Services that the scope selects into the model.
func (rd reading) services(ctx context.Context) {
	if len(rd.scope.Services) > 0 {
		rd.namedServices(ctx)
		return
	}
	namespace := rd.scope.Namespace
	if rd.scope.Pools {
		namespace = metav1.NamespaceAll // a Service of any namespace may have an address of a pool
	}
	list, err := rd.client.CoreV1().Services(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		rd.m.Services.Why = "list Services: " + err.Error()
		return
	}
	slices.SortFunc(list.Items, byKey)
	rd.m.Services.Value = list.Items
}

// externalIPs indexes the Services by their spec.externalIPs. Such Services may be in any
// namespace, so if the scope is narrower, it tries to list all Services first.
func (rd reading) externalIPs(ctx context.Context) {
	all := rd.m.Services.Value
	if rd.scope.Namespace != "" || len(rd.scope.Services) > 0 {
		if list, err := rd.client.CoreV1().Services("").List(ctx, metav1.ListOptions{}); err == nil {
			all = list.Items
		}
	}
	rd.m.ExternalIPs = map[netip.Addr][]*v1.Service{}
	for i := range all {
		for _, address := range balancer.ExternalIPs(&all[i]) {
			rd.m.ExternalIPs[address] = append(rd.m.ExternalIPs[address], &all[i])
		}
	}
}

func byKey(a, b v1.Service) int { return cmp.Compare(model.Key(&a), model.Key(&b)) }

// probedServices fetches the probed Services that the model lacks, because the list was forbidden
// or covered another namespace. It skips reads that are forbidden or time out.
func (rd reading) probedServices(ctx context.Context) {
	ctx, cancel := rd.optional(ctx)
	defer cancel()
	lacking := map[string]bool{}
	for _, p := range rd.m.Probes.Value {
		for _, key := range p.Verdict.Services {
			lacking[key] = true
		}
	}
	for i := range rd.m.Services.Value {
		delete(lacking, model.Key(&rd.m.Services.Value[i]))
	}
	var mu sync.Mutex
	var g errgroup.Group
	g.SetLimit(maxConcurrentReads)
	for key := range lacking {
		g.Go(func() error {
			namespace, name, _ := strings.Cut(key, "/")
			svc, err := rd.client.CoreV1().Services(namespace).Get(ctx, name, metav1.GetOptions{})
			if err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			rd.m.Services.Value = append(rd.m.Services.Value, *svc)
			return nil
		})
	}
	_ = g.Wait() // failed reads are skipped
	slices.SortFunc(rd.m.Services.Value, byKey)
}

// namedServices reads the Services that the scope names, one by one.
func (rd reading) namedServices(ctx context.Context) {
	for _, key := range rd.scope.Services {
		namespace, name, _ := strings.Cut(key, "/")
		got, err := rd.client.CoreV1().Services(namespace).Get(ctx, name, metav1.GetOptions{})
		switch svc := object(got, err, "service", namespace, name); {
		case svc.Why != "":
			rd.m.Services.Why = svc.Why
		case svc.Value == nil:
			rd.m.NoSuchService = append(rd.m.NoSuchService, key)
		default:
			rd.m.Services.Value = append(rd.m.Services.Value, *svc.Value)
		}
	}
}

// allocations computes, with the controller's own code, which Services have IPs and which wait for
// one. The result is empty without a configuration. It then removes the Services outside
// Scope.Namespace from the model.
func (rd reading) allocations(ctx context.Context) (out balancer.Allocations, err error) {
	if why := cmp.Or(rd.m.Accepted.Why, rd.m.Services.Why); why != "" {
		return out, errors.New(why)
	}
	if c := rd.m.Config(); c.Hash != "" {
		nodes, err := rd.lists.Nodes()
		if err != nil {
			return out, err
		}
		s, err := inventory.Complete(ctx, rd.client, rd.m.Services.Value, nodes)
		if err != nil {
			return out, err
		}
		out = s.Allocations(c, rd.m.Now)
	}
	if rd.scope.Namespace != "" {
		rd.m.Services.Value = slices.DeleteFunc(rd.m.Services.Value, func(s v1.Service) bool { return s.Namespace != rd.scope.Namespace })
	}
	return out, nil
}
