package balancer

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/lbrequest"
)

// The unknown annotations in the random clusters.
const (
	misspeltPool = Prefix + "pools"
	nearMiss     = "metallb.universe.io/address-pool"
)

// A randomPool has the addresses 10.0.N.1 and 2001:db8:N::1 and up, where N is its number. A public pool
// has 198.18.N.1 instead.
type randomPool struct {
	number, size int
	v4, v6       bool
	public       bool
	priority     int
	keys         string // the other keys, in YAML's flow style
	reservedFor  string // the Service that gets its first address
}

func (p randomPool) name() string { return fmt.Sprint("p", p.number) }

// addresses returns the nth address of each of the pool's families.
func (p randomPool) addresses(n int) (out []string) {
	if p.isPublic() {
		out = append(out, fmt.Sprintf("198.18.%d.%d", p.number, n))
	} else if p.v4 {
		out = append(out, fmt.Sprintf("10.0.%d.%d", p.number, n))
	}
	if p.v6 {
		out = append(out, fmt.Sprintf("2001:db8:%d::%d", p.number, n))
	}
	return out
}

// contains reports whether a is one of the pool's addresses.
func (p randomPool) contains(a netip.Addr) bool {
	for n := range p.size {
		if slices.Contains(p.addresses(n+1), a.String()) {
			return true
		}
	}
	return false
}

func (p randomPool) isPublic() bool { return p.v4 && p.public }

func poolsDocument(pools []randomPool) string {
	text := "apiVersion: ccm-baremetal.io/v1alpha1\nkind: CloudConfig\npools:\n"
	for _, p := range pools {
		var ranges []string
		for i, first := range p.addresses(1) {
			ranges = append(ranges, fmt.Sprintf(`"%s-%s"`, first, p.addresses(p.size)[i]))
		}
		if p.reservedFor != "" {
			p.keys += fmt.Sprintf(", reservations: [{service: %s, addresses: [%q]}]", p.reservedFor, p.addresses(1)[0])
		}
		text += fmt.Sprintf("- {name: %s, addresses: [%s], priority: %d%s}\n", p.name(), strings.Join(ranges, ", "), p.priority, p.keys)
	}
	return text
}

// A randomCluster has public, internal and tenants' pools, and Services that compete for them.
type randomCluster struct {
	*rand.Rand
	pools       []randomPool
	services    []replayService
	certificate []netip.Addr
	listed      []string // the external IPs of a ClusterIP Service
}

func newRandomCluster(seed uint64) *randomCluster {
	c := &randomCluster{Rand: rand.New(rand.NewPCG(seed, 16))}
	for number := range 2 + c.IntN(3) {
		c.pools = append(c.pools, c.pool(number+1))
	}
	for number := range 3 + c.IntN(7) {
		c.services = append(c.services, c.service(number))
	}
	for i := range c.pools {
		if c.chance(30) {
			c.pools[i].reservedFor = string(oneOf(c, c.services...).key())
		}
	}
	if p := &c.pools[1]; c.chance(10) { // an outsider wants more than its reservation
		p.keys, p.reservedFor = ", namespaces: [other]", string(c.services[0].key())
		c.services[0].Annotations = map[string]string{lbrequest.AnnotationPool: p.name(), lbrequest.AnnotationAddressCount: "2"}
	}
	if p := oneOf(c, c.pools...); c.chance(20) {
		for n := range 1 + c.IntN(p.size) {
			c.certificate = append(c.certificate, netip.MustParseAddr(p.addresses(n + 1)[0]))
		}
	}
	if c.chance(30) {
		for range 1 + c.IntN(3) {
			p := oneOf(c, c.pools...)
			c.listed = append(c.listed, oneOf(c, p.addresses(1+c.IntN(p.size))...))
		}
	}
	return c
}

func (c *randomCluster) chance(percent int) bool { return c.IntN(100) < percent }

func oneOf[T any](c *randomCluster, choices ...T) T { return choices[c.IntN(len(choices))] }

func (c *randomCluster) pool(number int) randomPool {
	p := randomPool{number: number, size: 2 + c.IntN(5), v4: c.chance(90)}
	p.v6 = !p.v4 || c.chance(70)
	p.public = c.chance(70)
	if number > 1 {
		p.public = c.chance(30)
		p.keys = oneOf(c, "", ", autoAssign: false", ", autoAssign: false", ", namespaces: [shop]", ", namespaces: [shop]",
			", namespaces: [blog], autoAssign: false", ", serviceSelector: tier=edge")
		p.priority = oneOf(c, 0, 0, 5, 10)
	}
	if c.chance(15) {
		p.keys += fmt.Sprint(", maxPerNamespace: ", 1+c.IntN(3))
	}
	p.keys += oneOf(c, "", "", ", order: highest", ", order: hash")
	return p
}

func (c *randomCluster) service(number int) replayService {
	s := replayService{Namespace: oneOf(c, "shop", "shop", "blog", "mail"), Name: fmt.Sprint("s", number), Annotations: map[string]string{},
		Labels: map[string]string{"tier": oneOf(c, "edge", "back", "back")}, Port: 80 + c.Int32N(6), Local: c.chance(30),
		Policy: oneOf(c, v1.IPFamilyPolicySingleStack, v1.IPFamilyPolicyPreferDualStack, v1.IPFamilyPolicyPreferDualStack, v1.IPFamilyPolicyRequireDualStack)}
	s.Families = []v1.IPFamily{v1.IPv4Protocol, v1.IPv6Protocol}
	if c.chance(15) {
		slices.Reverse(s.Families)
	}
	if s.Policy == v1.IPFamilyPolicySingleStack {
		s.Families = s.Families[:1]
	}
	switch p := oneOf(c, c.pools...); c.IntN(5) {
	case 0:
		s.Annotations[lbrequest.AnnotationPool] = p.name()
	case 1:
		s.Annotations[lbrequest.AnnotationAddresses] = oneOf(c, p.addresses(1+c.IntN(2))...)
	}
	if c.chance(50) {
		s.Annotations[lbrequest.AnnotationSharingKey] = oneOf(c, "true", "true", "dns")
	}
	if c.chance(8) {
		s.Annotations[lbrequest.AnnotationAddressCount] = "2"
	}
	if c.chance(8) {
		s.Annotations[misspeltPool] = "p2"
	}
	if c.chance(4) {
		s.Annotations[nearMiss] = "p2"
	}
	if p := oneOf(c, c.pools...); c.chance(5) {
		s.ExternalIPs = p.addresses(1 + c.IntN(2))[:1]
	}
	return s
}

// placedBy returns the cluster after run, a release's allocator, has created its Services.
func (c *randomCluster) placedBy(run func(replayJob) [][]replayService) replayCluster {
	cluster := replayCluster{Config: poolsDocument(c.pools), Certificate: c.certificate, Listed: c.listed}
	var creation []replayStep
	for _, s := range c.services {
		creation = append(creation, replayStep{Create: &s})
	}
	cluster.Services = run(replayJob{cluster, [][]replayStep{creation}})[0]
	return cluster
}

// A script is a named sequence of changes.
type script struct {
	name   string
	steps  []replayStep
	atOnce []replayService // the Services that it recreates while one controller runs
}

// scripts returns the changes to try on the cluster once its Services are placed.
func (c *randomCluster) scripts(placed []replayService) []script {
	out := []script{{name: "upgrade"}, {name: "renumber", steps: renumbering(c.pools, c.IntN(len(c.pools)), placed)}}
	for _, s := range c.services {
		remove, create := replayStep{Delete: s.key()}, replayStep{Create: &s}
		out = append(out,
			script{"recreate " + s.Name, []replayStep{remove, create}, []replayService{s}},
			script{"recreate after a restart " + s.Name, []replayStep{{Missed: s.key()}, create}, nil})
	}
	unseen, renamed := oneOf(c, c.services...), oneOf(c, c.services...)
	out = append(out, script{"recreate unseen " + unseen.Name, []replayStep{{Create: &unseen}}, []replayService{unseen}})
	remove := replayStep{Delete: renamed.key()}
	renamed.Name += "-new"
	out = append(out, script{name: "rename to " + renamed.Name, steps: []replayStep{remove, {Create: &renamed}}})
	out = append(out, c.replaceTogether(false), c.replaceTogether(true), c.reinstallation())
	for _, s := range c.services {
		out = append(out, c.changeOfRequest(s))
	}
	sharers := slices.DeleteFunc(slices.Clone(c.services), func(s replayService) bool { return s.Annotations[lbrequest.AnnotationSharingKey] != "true" })
	out = append(out, c.changeOfRequest(sharers...))
	return append(out, c.undoneRequests(placed)...)
}

// changeOfRequest makes the Services request one random IP instead of what they have requested.
func (c *randomCluster) changeOfRequest(services ...replayService) script {
	p := oneOf(c, c.pools...)
	address := oneOf(c, p.addresses(1+c.IntN(p.size))...)
	out := script{name: "request " + address + " for"}
	for _, s := range services {
		s.Annotations = maps.Clone(s.Annotations)
		delete(s.Annotations, lbrequest.AnnotationPool)
		s.Annotations[lbrequest.AnnotationAddresses] = address
		out.name += " " + s.Name
		out.steps = append(out.steps, replayStep{Edit: &s})
	}
	return out
}

// undoneRequests returns a script for each placed Service that has one IP of each family. It requests a
// random IP, and then the IP that it had in that family.
func (c *randomCluster) undoneRequests(placed []replayService) (out []script) {
	for _, s := range placed {
		if len(s.IPs) != 2 || s.IPs[0].Is4() == s.IPs[1].Is4() {
			continue
		}
		change := c.changeOfRequest(s)
		undo := *change.steps[0].Edit
		requested := netip.MustParseAddr(undo.Annotations[lbrequest.AnnotationAddresses])
		old := s.IPs[slices.IndexFunc(s.IPs, func(a netip.Addr) bool { return a.Is4() == requested.Is4() })]
		undo.Annotations = maps.Clone(undo.Annotations)
		undo.Annotations[lbrequest.AnnotationAddresses] = old.String()
		pause := oneOf(c, time.Second, time.Minute)
		out = append(out, script{name: fmt.Sprintf("%s, and %s after %s", change.name, old, pause),
			steps: append(change.steps, replayStep{Pause: pause}, replayStep{Edit: &undo})})
	}
	return out
}

// reinstallation deletes three Services, and creates them in another order a minute later.
func (c *randomCluster) reinstallation() script {
	s := c.replaceTogether(false)
	return script{name: s.name + " after a minute", steps: slices.Insert(s.steps, len(s.steps)/2, replayStep{Pause: time.Minute})}
}

// replaceTogether deletes three Services, and creates them in another order. If rename is set, one
// of them gets another name.
func (c *randomCluster) replaceTogether(rename bool) script {
	out := script{name: "replace"}
	chosen := c.Perm(len(c.services))[:3]
	for _, i := range chosen {
		out.steps = append(out.steps, replayStep{Delete: c.services[i].key()})
	}
	for _, n := range c.Perm(len(chosen)) {
		s := c.services[chosen[n]]
		if rename && n == 0 {
			s.Name += "-new"
		} else {
			out.atOnce = append(out.atOnce, s)
		}
		out.name += " " + s.Name
		out.steps = append(out.steps, replayStep{Create: &s})
	}
	return out
}
