package placement

import (
	"maps"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// cluster simulates the controller's Table together with the announcers' plan.
type cluster struct {
	t        testing.TB
	table    *Table
	config   config.Config
	machines map[string]*machine
	services []*Service          // oldest first
	pods     map[string][]string // for each Service with policy Local, the nodes of its pods
	last     netip.Addr          // the last IP allocated
	clock    time.Time
	writes   int // status writes by the controller
}

type machine struct {
	labels                       map[string]string
	lost, unreachable            bool // down according to Kubernetes, and to the announcers
	otherSubnet                  bool
	drained, noNetwork, settling bool
}

func newCluster(t testing.TB) *cluster {
	c := &cluster{t: t, table: New(), machines: map[string]*machine{}, pods: map[string][]string{}, last: netip.MustParseAddr("10.0.0.0")}
	c.configure("")
	return c
}

func (c *cluster) configure(more string) {
	var err error
	c.config, err = config.Load([]byte("apiVersion: " + config.APIVersion + "\nkind: " + config.Kind + "\npools: [{addresses: [10.0.0.0/16]}]\n" + more))
	if err != nil {
		c.t.Fatal(err)
	}
}

// service returns the named Service, creating it if necessary.
func (c *cluster) service(name string) *Service {
	if i := slices.IndexFunc(c.services, func(s *Service) bool { return s.Key == name }); i >= 0 {
		return c.services[i]
	}
	c.clock = c.clock.Add(time.Second)
	c.services = append(c.services, &Service{Key: name, Created: c.clock})
	return c.services[len(c.services)-1]
}

func (c *cluster) resize(name string, size int) {
	s := c.service(name)
	s.Addresses = slices.Clone(s.Addresses[:min(size, len(s.Addresses))])
	for len(s.Addresses) < size {
		c.last = c.last.Next()
		s.Addresses = append(s.Addresses, c.last)
	}
}

func (c *cluster) remove(name string) {
	c.services = slices.DeleteFunc(c.services, func(s *Service) bool { return s.Key == name })
	c.table.Release(name)
}

// restart simulates a controller restart by rebuilding the Table from the Services.
func (c *cluster) restart() {
	c.table = New()
	for _, s := range c.services {
		c.table.Restore(*s)
	}
}

// control runs one controller pass over all Services, and reports whether it wrote a status.
func (c *cluster) control() bool {
	var nodes []Node
	for _, n := range c.snapshot().Nodes {
		nodes = append(nodes, NodeOf(n, c.config))
	}
	c.table.Configure(c.config, nodes)
	before := c.writes
	for _, s := range c.services {
		if homes, _ := c.table.Place(*s); !slices.Equal(homes, s.Stored) || !slices.Equal(s.Ingress, s.Addresses) {
			s.Stored, s.Ingress = homes, s.Addresses
			c.writes++
		}
	}
	return c.writes > before
}

func (c *cluster) snapshot() plan.Snapshot {
	out := plan.Snapshot{Config: c.config}
	for name, m := range c.machines {
		out.Nodes = append(out.Nodes, plan.Node{Name: name, Labels: m.labels, Ready: !m.lost, Drain: m.drained, NetworkUnavailable: m.noNetwork})
		link := plan.Link{Name: "eth0", Up: true, Default: true}
		if !m.otherSubnet {
			link.Prefixes = []netip.Prefix{netip.MustParsePrefix("10.0.0.0/16")}
		}
		if !m.unreachable {
			out.Members = append(out.Members, plan.Member{Name: name, Rules: election.Rules, Links: []plan.Link{link}, Draining: m.drained, Standing: plan.Standing{Settling: m.settling}})
		}
	}
	for _, s := range c.services {
		out.Services = append(out.Services, plan.Service{
			Name: s.Key, Created: s.Created, Addresses: s.Ingress, Homes: s.Stored, Allocated: true,
			Local: c.pods[s.Key] != nil, Endpoints: plan.Endpoints{Ready: c.pods[s.Key], Nodeless: true},
		})
	}
	return out
}

type owners = map[netip.Addr]string

// announce runs the announcers' election, reports the result on each Service, and returns each IP's
// owner.
func (c *cluster) announce() owners {
	out, reports := owners{}, map[netip.Addr]condition.OwnerReport{}
	for _, v := range plan.Decide(c.snapshot()) {
		r := condition.OwnerReport{Owner: v.Owner}
		if v.HomeUnsuitable != "" {
			r.Unsuitable = v.Home
		}
		out[v.Address], reports[v.Address] = v.Owner, r
	}
	for _, s := range c.services {
		s.Reports = reports
	}
	return out
}

// settle lets the controller and the announcers react to a change, and returns the owners. It fails
// the test if an owner changes after the first election, or if the controller writes in a third
// pass.
func (c *cluster) settle() owners {
	c.t.Helper()
	c.control()
	first := c.announce()
	c.control()
	if second := c.announce(); !maps.Equal(first, second) {
		c.t.Fatalf("new homes moved addresses:\n%v\n%v", first, second)
	}
	if c.control() {
		c.t.Fatal("the controller goes on writing")
	}
	return first
}

// rebalance applies all steps of plan.Rebalance, and checks that each moves only its own IP.
func (c *cluster) rebalance() []plan.Step {
	c.t.Helper()
	want := c.announce()
	steps, err := plan.Rebalance(c.snapshot())
	if err != nil {
		c.t.Fatal(err)
	}
	for _, step := range steps {
		c.service(step.Service[len("/"):]).Stored, want[step.Address] = step.Homes, step.To
		if got := c.settle(); !maps.Equal(got, want) {
			c.t.Fatalf("after %+v:\n%v, want\n%v", step, got, want)
		}
	}
	return steps
}
