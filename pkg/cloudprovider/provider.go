// Package cloudprovider is the cloud provider "baremetal". It implements the interface of the
// cloud-controller-manager framework, and adds its own controllers for load balancers and Nodes. It
// reads the configuration, Services and Nodes, and writes Service statuses, the accepted
// configuration and Node metadata. It allocates IPs but never announces them.
//
// This package wires its subpackages together. Read controllers.go first.
//
// These run on the leader:
//
//   - configsync validates the user's configuration and activates it. For pools with host
//     parts, subnetsurvey queries the announcers for their subnets.
//   - service writes the status of Services. It calls balancer, which translates API objects
//     for ipam, the allocator.
//   - instances implements InstancesV2, which describes the machines behind Nodes.
//   - watchdog sets a condition on Services when no announcer is ready.
//
// These run on every replica (replica.go):
//
//   - deadnode marks the pods of dead nodes as not ready.
//   - antiaffinity moves a standby off a node that it shares with another replica.
//
// A former leader writes nothing. Patches carry the resourceVersion, and package fence blocks
// writes once the Lease's renew deadline has passed. Only two writes bypass the fence: marking a
// dead node's pods, and a standby's own eviction. Both have the pod's UID as a precondition.
//
// Package informer provides informers that recover within two seconds after an API server outage.
// Package inventory lists a cluster once, for callers without informers.
package cloudprovider

import (
	"context"
	"sync"
	"time"

	cloudprovider "k8s.io/cloud-provider"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/configsync"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/instances"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/service"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/watchdog"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Name is the name of the provider, as in --cloud-provider. Changing it is an
// API change.
const Name = "baremetal"

// A Provider implements cloudprovider.Interface and contains the controllers.
type Provider struct {
	service    *service.Controller
	instances  *instances.Instances
	labels     *instances.Labeller
	configSync *configsync.Reconciler
	gossipKey  *gossipKey
	watchdog   *watchdog.Watchdog
	replica    *replica

	leadership *leadership // nil if leader election is off

	// readSnapshot lists the cluster for Impact. It is set only if --controllers disables the
	// service controller, which otherwise supplies the current allocations.
	readSnapshot func(context.Context) (balancer.Snapshot, error)

	instancesOnce sync.Once // see startInstances
}

var _ cloudprovider.Interface = (*Provider)(nil)

// Initialize does nothing. All background work is started through Controllers and RunReplica.
func (p *Provider) Initialize(cloudprovider.ControllerClientBuilder, <-chan struct{}) {}

// LoadBalancer returns a cloudprovider.LoadBalancer that shares its allocator with our service
// controller.
func (p *Provider) LoadBalancer() (cloudprovider.LoadBalancer, bool) {
	return p.service.Balancer(), true
}

// Instances is not supported.
func (p *Provider) Instances() (cloudprovider.Instances, bool) { return nil, false }

// InstancesV2 returns the implementation that describes the machines behind Nodes.
func (p *Provider) InstancesV2() (cloudprovider.InstancesV2, bool) {
	return p.instances.ForFramework(), true
}

// Zones is not supported.
func (p *Provider) Zones() (cloudprovider.Zones, bool) { return nil, false }

// Clusters is not supported.
func (p *Provider) Clusters() (cloudprovider.Clusters, bool) { return nil, false }

// Routes is not supported.
func (p *Provider) Routes() (cloudprovider.Routes, bool) { return nil, false }

// ProviderName returns Name.
func (p *Provider) ProviderName() string { return Name }

// HasClusterID returns true, because there are no cloud resources to tag with a cluster ID.
func (p *Provider) HasClusterID() bool { return true }

// Resume passes the previous leader's configuration to the service controller, as the baseline for
// Impact. It does not activate c, and the Node controllers still wait for Apply.
func (p *Provider) Resume(c config.Config) { p.service.Resume(c) }

// Apply activates c for Services and Nodes. It does not block.
func (p *Provider) Apply(c config.Config) {
	p.service.Apply(c)
	p.instances.Apply(c)
}

// Impact predicts how c would affect the IPs in use. If the service controller is disabled, Impact
// uses the allocations in the Services' conditions, because announcers still apply the
// configuration.
func (p *Provider) Impact(ctx context.Context, c config.Config) (balancer.Impact, error) {
	if p.readSnapshot == nil {
		return p.service.Impact(ctx, c)
	}
	snapshot, err := p.readSnapshot(ctx)
	if err != nil {
		return balancer.Impact{}, err
	}
	impact := snapshot.Impact(nil, c, time.Now())
	if active := p.service.Config(); active != nil {
		impact.Leaks = snapshot.RouteLeaks(*active, c)
	}
	return impact, nil
}

// startInstances starts the Instances that all Node controllers share. Only the first call has any
// effect.
func (p *Provider) startInstances(ctx context.Context) (err error) {
	p.instancesOnce.Do(func() {
		err = p.instances.Watch()
		go p.instances.Run(ctx)
	})
	return err
}
