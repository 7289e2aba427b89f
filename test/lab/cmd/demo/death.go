package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// takeoverBound is ten times the promise: the machine may be busy.
const takeoverBound = 3 * time.Second

// kill powers off the owner, and counts the failed requests for both external traffic policies.
func (s *scenario) kill(ctx context.Context) error {
	owner, err := s.owner(ctx)
	if err != nil {
		return err
	}
	localURL, err := s.localOn(ctx, owner)
	if err != nil {
		return err
	}
	if err := errors.Join(s.product.WaitSpread(ctx), s.lab.WaitSteady(ctx, s.url()), s.lab.WaitSteady(ctx, localURL)); err != nil {
		return err
	}
	cluster, local := s.lab.Visitors(s.url()), s.lab.Visitors(localURL)
	defer cluster.Stop()
	defer local.Stop()
	fault := time.Now()
	gap, err := s.takeOver(ctx, owner)
	if err != nil {
		return err
	}
	if gap > takeoverBound {
		return errors.New("the failover took too long")
	}
	reason, err := s.lab.WaitPodReady(ctx, "default", "web", owner, false)
	if err != nil {
		return err
	}
	if reason != product.DeadPodReason {
		return errors.New("the dead node's pod got requests until Kubernetes noticed")
	}
	fmt.Printf("the dead node's pod was marked not ready after %.1f s; Kubernetes alone takes about 50 s\n", time.Since(fault).Seconds())
	time.Sleep(time.Until(fault.Add(8 * time.Second)))
	if err := s.lab.WaitSteady(ctx, s.url()); err != nil {
		return err
	}
	fmt.Println("externalTrafficPolicy Cluster:", cluster.Stop().Outage(fault))
	fmt.Println("externalTrafficPolicy Local:  ", local.Stop().Outage(fault))
	return s.kubectl(ctx, "get", "events", "--field-selector", "reason=NodeDead")
}

// localOn creates Services with policy Local until the given node announces one, and returns its
// URL. Addresses are spread over the nodes, so a few Services are enough.
func (s *scenario) localOn(ctx context.Context, node string) (string, error) {
	for i := range 2 * replicas {
		object := lab.LoadBalancer("default", fmt.Sprint("local-", i), "web")
		object.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal
		object, err := s.lab.CreateService(ctx, object)
		if err != nil {
			return "", err
		}
		addresses, err := s.lab.WaitIngress(ctx, object)
		if err != nil {
			return "", err
		}
		w, err := s.lab.Watch(lab.Client, 20*time.Millisecond, addresses[0])
		if err != nil {
			return "", err
		}
		mac, _, err := w.Of(addresses[0]).WaitAlone(ctx, time.Now(), 500*time.Millisecond)
		if err := errors.Join(err, w.Close()); err != nil {
			return "", err
		}
		if s.lab.HostOf(mac) == node {
			return "http://" + addresses[0].String() + "/", nil
		}
	}
	return "", fmt.Errorf("%s announces no Service with policy Local", node)
}

// takeOver kills the owner, and returns how long another node's ARP reply took.
func (s *scenario) takeOver(ctx context.Context, owner string) (time.Duration, error) {
	dead, err := s.lab.Host(owner)
	if err != nil {
		return 0, err
	}
	fault := time.Now()
	if err := s.lab.KillNode(ctx, owner); err != nil {
		return 0, err
	}
	reply, err := s.seen.WaitOther(ctx, fault, dead.MAC)
	if err != nil {
		return 0, err
	}
	gap := reply.Time.Sub(fault)
	fmt.Printf("%s is off; %s took over the IP after %.2f s\n", owner, s.lab.HostOf(reply.MAC), gap.Seconds())
	return gap, nil
}
