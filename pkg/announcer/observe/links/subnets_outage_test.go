package links

import (
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/subnet"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// hostKind is how a host treats the addresses of an interface that has lost its carrier.
type hostKind string

const (
	keepsAll       hostKind = "keeps all addresses"
	removesAll     hostKind = "removes all addresses"
	removesManaged hostKind = "removes its network manager's addresses"
)

// cableState is the state of one interface of one host.
type cableState int

const (
	plugged cableState = iota
	unplugged
	awaitingAddresses // the carrier is back, but the removed addresses are not
)

// outageCase describes a cluster, and the cables that are pulled in it.
type outageCase struct {
	family config.Family
	kind   hostKind
	nodes  int

	// lans has an element for eth0, and perhaps for eth1. Each lists the numbers of the interface's
	// subnets. The network manager configures the first subnet, and a second was added by hand.
	lans [][]int

	// manualNodeIP is true if the InternalIP was added by hand. It is always an IPv4 address of eth0.
	manualNodeIP bool

	pulled      []int // the numbers of the interfaces that lose their carrier
	pulledNodes int   // on how many nodes
}

func outageCases() []outageCase {
	var cases []outageCase
	for _, eth0 := range [][]int{{1}, {1, 2}} {
		cases = append(cases, outageCase{lans: [][]int{eth0}, pulled: []int{0}})
		for _, eth1 := range [][]int{{3}, {3, 4}, {1}, {1, 4}} {
			for _, pulled := range [][]int{{0}, {1}, {0, 1}} {
				cases = append(cases, outageCase{lans: [][]int{eth0, eth1}, pulled: pulled})
			}
		}
	}
	cases = vary(cases, func(c *outageCase, f config.Family) { c.family = f }, config.IPv4, config.IPv6)
	cases = vary(cases, func(c *outageCase, k hostKind) { c.kind = k }, keepsAll, removesAll, removesManaged)
	cases = vary(cases, func(c *outageCase, n [2]int) { c.pulledNodes, c.nodes = n[0], n[1] }, [2]int{1, 1}, [2]int{1, 3}, [2]int{3, 3})
	cases = vary(cases, func(c *outageCase, manual bool) { c.manualNodeIP = manual }, false, true)
	return slices.DeleteFunc(cases, func(c outageCase) bool {
		hasManualIPv4 := c.family == config.IPv6 || len(c.lans[0]) == 2
		return c.manualNodeIP && (c.kind != removesManaged || !hasManualIPv4)
	})
}

// vary returns a copy of each case for each of the values.
func vary[T any](cases []outageCase, set func(*outageCase, T), values ...T) (out []outageCase) {
	for _, c := range cases {
		for _, value := range values {
			set(&c, value)
			out = append(out, c)
		}
	}
	return out
}

// lanAddress returns the address with the given host part in the subnet with the number lan.
func lanAddress(family config.Family, lan, host int) netip.Prefix {
	if family == config.IPv4 {
		return netip.MustParsePrefix(fmt.Sprintf("10.0.%d.%d/24", lan, host))
	}
	return netip.MustParsePrefix(fmt.Sprintf("2001:db8:%d::%d/64", lan, host))
}

// outageSite runs an outageCase with many pools at once.
type outageSite struct {
	outageCase
	t      *testing.T
	hosts  []*fakeHost
	cables [][2]cableState // by node and interface
	pools  []*outagePool
	last   subnet.Survey
}

// outagePool is decided twice: from the announcers' reports, and from the same without their marks.
type outagePool struct {
	selector        config.SubnetSelector
	state, unmarked subnet.State
}

func newOutageSite(t *testing.T, c outageCase) *outageSite {
	s := &outageSite{outageCase: c, t: t, cables: make([][2]cableState, c.nodes)}
	for node := range c.nodes {
		s.hosts = append(s.hosts, newFakeHost(t, s.interfacesOf(node)))
	}
	return s
}

// interfacesOf returns the state of a node's kernel, for fakeHost.has.
func (s *outageSite) interfacesOf(node int) string {
	var interfaces []string
	for i, lans := range s.lans {
		cable := s.cables[node][i]
		words := []string{fmt.Sprint("eth", i)}
		if cable == unplugged {
			words = append(words, "unplugged")
		}
		add := func(address netip.Prefix, manual bool) {
			if cable == plugged || s.kind == keepsAll || s.kind == removesManaged && manual {
				words = append(words, address.String())
			}
		}
		for position, lan := range lans {
			add(lanAddress(s.family, lan, 10*node+i+1), position > 0)
		}
		if i == 0 && s.family == config.IPv6 {
			add(s.nodeIP(node), s.manualNodeIP)
		}
		interfaces = append(interfaces, strings.Join(words, " "))
	}
	return strings.Join(interfaces, "; ")
}

func (s *outageSite) nodeIP(node int) netip.Prefix {
	lan := s.lans[0][0]
	if s.manualNodeIP {
		lan = s.lans[0][len(s.lans[0])-1]
	}
	return lanAddress(config.IPv4, lan, 10*node+1)
}

func (s *outageSite) survey() subnet.Survey {
	survey := subnet.Survey{Complete: true}
	for node, h := range s.hosts {
		survey.Nodes = append(survey.Nodes, subnet.Node{
			Name: fmt.Sprint("n", node), Addresses: []netip.Addr{s.nodeIP(node).Addr()}, Answered: true, Subnets: h.table.Subnets,
		})
	}
	return survey
}

func withoutMarks(survey subnet.Survey) subnet.Survey {
	survey.Nodes = slices.Clone(survey.Nodes)
	for i, n := range survey.Nodes {
		survey.Nodes[i].Subnets = nil
		for _, s := range n.Subnets {
			survey.Nodes[i].Subnets = append(survey.Nodes[i].Subnets, subnet.Subnet{Interface: s.Interface, Prefix: s.Prefix, Preferred: s.Preferred, Virtual: s.Virtual})
		}
	}
	return survey
}

// addPools adds a pool for each kind of selector. Each pool starts from state, unless the selector
// would move it.
func (s *outageSite) addPools(state subnet.State) {
	within := netip.MustParsePrefix("10.0.0.0/8")
	if s.family == config.IPv6 {
		within = netip.MustParsePrefix("2001:db8::/32")
	}
	for _, selector := range []config.SubnetSelector{{}, {Interface: "eth0"}, {Interface: "eth1"}, {Interface: "eth*"}, {Within: within}} {
		first := subnet.Decide(state, selector, s.survey())
		selectsItsSubnet := first.Subnet == state.Subnet && (first.Verdict == subnet.InUse || first.Verdict == subnet.SecondPrefix)
		if !state.Subnet.IsValid() || selectsItsSubnet {
			s.pools = append(s.pools, &outagePool{selector: selector, state: first, unmarked: first})
		}
	}
}

func (s *outageSite) addNewPools() { s.addPools(subnet.State{Family: s.family}) }

// addPoolsIn adds pools that already have the subnet with the number lan.
func (s *outageSite) addPoolsIn(lan int) {
	selector := config.SubnetSelector{Within: lanAddress(s.family, lan, 0)}
	s.addPools(subnet.Decide(subnet.State{Family: s.family}, selector, s.survey()))
}

// decide updates the pools from a survey, and calls check for each with its previous subnet.
func (s *outageSite) decide(check func(p *outagePool, before netip.Prefix)) {
	survey := s.survey()
	if reflect.DeepEqual(survey, s.last) {
		return
	}
	s.last = survey
	unmarked := withoutMarks(survey)
	for _, p := range s.pools {
		before := p.state.Subnet
		p.state = subnet.Decide(p.state, p.selector, survey)
		p.unmarked = subnet.Decide(p.unmarked, p.selector, unmarked)
		check(p, before)
	}
}

// update applies the site's state to one host after the other, and lets time pass. The controller
// surveys the hosts after each step.
func (s *outageSite) update(lasts time.Duration, check func(*outagePool, netip.Prefix)) {
	for node, h := range s.hosts {
		h.has(s.interfacesOf(node))
		s.decide(check)
	}
	for _, h := range s.hosts {
		h.wait(lasts)
		s.decide(check)
	}
}

func (s *outageSite) setCables(i int, state cableState) {
	for node := range s.pulledNodes {
		s.cables[node][i] = state
	}
}

// renumber replaces the subnet with the number from on all interfaces.
func (s *outageSite) renumber(from, to int) {
	s.lans = slices.Clone(s.lans)
	for i, lans := range s.lans {
		if position := slices.Index(lans, from); position >= 0 {
			s.lans[i] = slices.Replace(slices.Clone(lans), position, position+1, to)
		}
	}
}

func (s *outageSite) lanNumbers() []int {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(s.lans...))))
}

func (s *outageSite) fail(p *outagePool, format string, args ...any) {
	s.t.Helper()
	s.t.Fatalf("%+v with the cables %v, selector %+v: %s", s.outageCase, s.cables, p.selector, fmt.Sprintf(format, args...))
}

// stays checks that a pool keeps its subnet, and gets only the first subnet that it gets unmarked.
func (s *outageSite) stays(p *outagePool, before netip.Prefix) {
	switch {
	case before.IsValid() && p.state.Subnet != before:
		s.fail(p, "the pool moved from %s to %s", before, p.state.Subnet)
	case !before.IsValid() && p.state.Subnet != p.unmarked.Subnet:
		s.fail(p, "the pool's first subnet is %s, want %s", p.state.Subnet, p.unmarked.Subnet)
	}
}

// outage pulls the cables one after the other, adds new pools, and restores the cables. The removed
// addresses return at the end of their grace period.
func (s *outageSite) outage() {
	for _, i := range s.pulled {
		s.setCables(i, unplugged)
		s.update(time.Minute, s.stays)
		s.addNewPools()
	}
	for _, i := range s.pulled {
		s.setCables(i, awaitingAddresses)
		s.update(graceAfterCarrier-time.Millisecond, s.stays)
		s.setCables(i, plugged)
		s.update(time.Minute, s.stays)
	}
}

func TestPulledCablesMoveNoPool(t *testing.T) {
	for _, c := range outageCases() {
		s := newOutageSite(t, c)
		s.addNewPools() // a pool that matches several subnets is Ambiguous
		for _, lan := range s.lanNumbers() {
			s.addPoolsIn(lan)
		}
		s.outage()
	}
}

func TestPulledCablesMoveNoPoolThatHasTwoSuccessors(t *testing.T) {
	const former = 9
	ambiguous := 0
	for _, c := range outageCases() {
		for i, lans := range c.lans {
			if len(lans) == 1 {
				continue
			}
			before := c
			before.lans = slices.Clone(c.lans)
			before.lans[i] = []int{former}
			s := newOutageSite(t, before)
			s.addPoolsIn(former)
			s.lans = c.lans
			s.update(time.Minute, func(*outagePool, netip.Prefix) {})
			s.pools = slices.DeleteFunc(s.pools, func(p *outagePool) bool { return p.state.Verdict != subnet.Ambiguous })
			ambiguous += len(s.pools)
			s.outage()
		}
	}
	if ambiguous == 0 {
		t.Error("no pool was Ambiguous")
	}
}

// A subnet is renumbered while the cables are out. Where it has a carrier, the pool follows as it
// does without the marks.
func TestPoolFollowsARenumberingOfAPluggedInterfaceDuringAnOutage(t *testing.T) {
	const successor = 9
	followed := 0
	for _, c := range outageCases() {
		for i, lans := range c.lans {
			if slices.Contains(c.pulled, i) && c.pulledNodes == c.nodes {
				continue
			}
			s := newOutageSite(t, c)
			s.addPoolsIn(lans[0])
			for _, pulled := range c.pulled {
				s.setCables(pulled, unplugged)
			}
			s.update(time.Minute, s.stays)
			s.pools = slices.DeleteFunc(s.pools, func(p *outagePool) bool {
				movedByTheOutage := p.unmarked.Subnet != p.state.Subnet
				isOnInterface := slices.Contains(p.state.Voters[fmt.Sprint("n", c.nodes-1)], fmt.Sprint("eth", i))
				return movedByTheOutage || !isOnInterface
			})
			s.renumber(lans[0], successor)
			s.update(time.Minute, func(*outagePool, netip.Prefix) {})
			want := lanAddress(c.family, successor, 0)
			for _, p := range s.pools {
				if (p.state.Subnet == want) != (p.unmarked.Subnet == want) {
					s.fail(p, "the pool is in %s, want %s", p.state.Subnet, p.unmarked.Subnet)
				}
				if p.state.Subnet == want {
					followed++
				}
			}
		}
	}
	if followed == 0 {
		t.Error("no pool followed")
	}
}

func TestPoolFollowsARenumberingOfAnUnpluggedInterfaceOnceItHasACarrier(t *testing.T) {
	c := newPoolCluster(t, config.IPv4, config.SubnetSelector{Interface: "eth1"}, twoLANs)
	c.change("eth0"+firstLAN+"; eth1 unplugged 203.0.113.N/24", time.Hour)
	c.poolHas(subnet.NoSuccessor, "198.51.100.0/24")
	c.change("eth0"+firstLAN+"; eth1 203.0.113.N/24", Grace)
	c.poolHas(subnet.InUse, "203.0.113.0/24 198.51.100.0/24")
}

func TestPoolWithASuccessorOnEachInterfaceStaysWhileOneIsUnplugged(t *testing.T) {
	const eth0, eth1 = "eth0 192.0.2.N/24 2001:db8:b::N/64", " 2001:db8:c::N/64"
	c := newPoolCluster(t, config.IPv6, config.SubnetSelector{Interface: "eth*"}, "eth0"+firstLAN+"; eth1 2001:db8:a::1N/64")
	c.change(eth0+"; eth1"+eth1, time.Minute)
	c.poolHas(subnet.Ambiguous, "2001:db8:a::/64")
	c.change(eth0+"; eth1 unplugged"+eth1, time.Hour)
	c.poolHas(subnet.Ambiguous, "2001:db8:a::/64")
}
