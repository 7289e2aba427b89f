package ipam

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"go4.org/netipx"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

var walks = flag.Int("walks", 60, "number of random walks")

// TestRandomWalks applies random changes to a cluster, and checks the Allocator against the model
// after every step:
//   - no two Services have an address that they may not share, except for 30 s after an edit,
//   - each address of a pool is either free or in use, and never both,
//   - no Service waits while a suitable address is free,
//   - no Service loses an address unless a rule requires it,
//   - no Service gets an address that the rules deny it,
//   - no Service gets a first address on which its source ranges are ignored,
//   - no Service gets a held address, a first address despite an unknown annotation, or a second
//     family from a public pool beside an internal one,
//   - no Service of a private pool gets a free address of an open public pool, unless it is public,
//   - no Service gets the external IP of a ClusterIP Service by chance,
//   - a Service that grows or shrinks keeps the addresses that can stay,
//   - addresses are allocated in order, and recently freed addresses last,
//   - a recreated Service gets its previous address back, and a later one prefers its former address,
//   - a new controller that reads the Services in any order writes nothing,
//   - a late patch from a former leader costs no Service its address.
func TestRandomWalks(t *testing.T) {
	n, steps := *walks, 150
	arrived, confined := 0, 0
	for seed := range n {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			l := newRandomWalk(t, seed, 1)
			for range steps {
				l.step()
				if t.Failed() {
					t.Log("the last steps:\n" + strings.Join(l.trace[max(0, len(l.trace)-20):], "\n"))
					return
				}
			}
			arrived += l.arrived
			confined += l.confined
		})
	}
	t.Logf("%d late patches arrived that were not in conflict", arrived)
	if n == *walks && arrived == 0 {
		t.Error("no late patch was put to the test")
	}
	t.Logf("a private pool kept a Service from a free address %d times", confined)
	if confined < n/2 {
		t.Error("too few Services were kept out of a public pool")
	}
}

// randomWalk is a random sequence of changes to a simulated cluster.
type randomWalk struct {
	*model
	rand         *rand.Rand
	base         netip.Addr // the IPv4 addresses are this and the next 23
	trace        []string
	target       Key  // the Service that the step changes, if any
	foreignWrite bool // another writer changed the target's status
	reconfigured bool // the step changed pools, Nodes or namespaces
	restarted    bool // the step restarted the controller
	writesFailed bool // writes were failing before or after the step

	parting  map[Key]time.Time            // the sharing deadlines before the step
	labelled map[string]map[string]string // the labels of namespaces before the step

	formerPools map[Key][]source // the result of sourcePools before the step

	late    []latePatch
	arrived int // how many late patches were applied without a conflict
	born    int

	followed int // how often requestOneFamily has moved the other family
	returned int // how often that family has got an address back that it had left
	regained int // how often a Service has got a former address

	regainedListed int // how often that address was an external IP
}

// newRandomWalk returns a walk on an empty cluster. In two of three walks, the pools lie on both sides of
// a bound of RFC 1918, so that the first pool or the other two can be private.
func newRandomWalk(t *testing.T, seed int, stream uint64) *randomWalk {
	base := []string{"192.0.2.250", "192.168.255.250", "172.15.255.250"}[seed%3]
	return &randomWalk{model: newModel(newHarness(t)), rand: rand.New(rand.NewPCG(uint64(seed), stream)), base: netip.MustParseAddr(base)}
}

// latePatch is a decision by a leader that was frozen before it could write it.
type latePatch struct {
	key     Key
	version int // the Service version that the patch is based on
	answer  Decision
	at      time.Time
}

func (l *randomWalk) logf(format string, args ...any) {
	l.trace = append(l.trace, fmt.Sprintf(format, args...))
}

func (l *randomWalk) step() { l.checked(l.anyChange) }

// checked makes a change, and checks its result against the model.
func (l *randomWalk) checked(change func()) {
	had, shown := l.answers(), l.statuses()
	counts := l.counts()
	rough := l.broken
	l.parting = map[Key]time.Time{}
	l.formerPools = map[Key][]source{}
	for key, o := range l.objects {
		l.parting[key] = o.answer.PartsAt
		l.formerPools[key] = l.sourcePools(key)
	}
	l.target, l.foreignWrite, l.reconfigured, l.labelled = "", false, false, maps.Clone(l.namespaces)
	l.restarted = false
	change()
	if l.restarted {
		had = nil // unwritten decisions are lost, and made again
	}
	// An address from an unwritten decision is not freed until writes work again.
	l.writesFailed = rough || l.broken
	l.check(had, shown)
	l.noteFollowers(had, shown)
	if !l.reconfigured && !l.writesFailed {
		l.checkQuotas(counts)
	}
	l.note()
}

func (l *randomWalk) anyChange() {
	switch n := l.rand.IntN(100); {
	case n < 25 && len(l.order) < 24:
		l.create(l.newRequest())
	case n < 32:
		l.create(l.newRequest(), l.anyAddresses()...)
	case n < 45 && len(l.order) > 0:
		l.removeAny()
	case n < 62 && len(l.order) > 0:
		l.pick()
		l.change(l.target, l.edit)
	case n < 66 && len(l.order) > 0:
		l.again()
	case n < 70 && len(l.order) > 0 && !l.broken:
		l.overwriteStatus()
	case n < 80:
		l.later(time.Duration(l.rand.IntN(40)) * time.Second)
		l.a.Usage(l.now) // advances the Allocator's clock
		l.logf("later: %s", l.now.Format(time.TimeOnly))
	case n < 84:
		l.breakWrites()
	case n < 90:
		l.restarted = true
		l.restartAnyhow()
	case n < 94 && len(l.late) > 0 && !l.broken:
		if l.arrive(); l.target != "" {
			l.pass(l.target)
			l.settle()
		}
	default:
		l.reconfigured = true
		l.changeCluster()
	}
}

// answers returns the addresses that we have allocated to each Service, written or not.
func (l *randomWalk) answers() map[Key][]netip.Addr {
	out := map[Key][]netip.Addr{}
	for key, o := range l.objects {
		if !o.answer.Foreign {
			out[key] = o.answer.Addresses
		}
	}
	return out
}

func (l *randomWalk) pick() { l.target = l.order[l.rand.IntN(len(l.order))] }

func (l *randomWalk) removeAny() {
	l.pick()
	l.logf("delete %s", l.target)
	l.remove(l.target)
}

func (l *randomWalk) chance(percent int) bool { return l.rand.IntN(100) < percent }

func (l *randomWalk) create(r Request, status ...netip.Addr) {
	l.target, l.foreignWrite = r.Key, len(status) > 0
	l.logf("create %+v, showing %v", r, status)
	l.harness.create(r, status...)
}

// newRequest returns a random request for a new Service.
func (l *randomWalk) newRequest() Request {
	l.born++
	r := Request{Namespace: []string{"shop", "web"}[l.rand.IntN(2)], Name: fmt.Sprintf("s%d", l.born),
		Families: []Family{IPv4}, Policy: SingleStack, Ports: []Port{{"TCP", uint16(80 + l.rand.IntN(3))}}}
	if l.chance(30) {
		r.Name = []string{"gw", "db"}[l.rand.IntN(2)] // these names have reservations
	}
	r.Key = Key(r.Namespace + "/" + r.Name)
	if l.objects[r.Key] != nil {
		return l.newRequest()
	}
	for range l.rand.IntN(4) {
		l.edit(&r)
	}
	return r
}

// edit makes one random change to r.
func (l *randomWalk) edit(r *Request) {
	switch l.rand.IntN(15) {
	case 0:
		r.Families, r.Policy = []Family{IPv4, IPv6}, []FamilyPolicy{PreferDualStack, RequireDualStack}[l.rand.IntN(2)]
	case 1:
		r.Families, r.Policy = []Family{[]Family{IPv4, IPv6}[l.rand.IntN(2)]}, SingleStack
	case 2:
		r.Addresses = l.anyAddresses()
	case 3:
		r.Pools = [][]string{nil, {"p0"}, {"p1", "p2"}, {"p9"}}[l.rand.IntN(4)]
	case 4:
		r.SharingKey = []string{"", "k", "l"}[l.rand.IntN(3)]
	case 5:
		r.Ports = []Port{{[]string{"TCP", "UDP"}[l.rand.IntN(2)], uint16(80 + l.rand.IntN(4))}}
	case 6:
		r.Local, r.Selector = l.chance(50), []string{"a=b", "c=d"}[l.rand.IntN(2)]
	case 7:
		r.Labels = map[string]string{"expose": []string{"public", "no"}[l.rand.IntN(2)]}
	case 8:
		r.Addresses, r.Pools, r.Invalid = nil, nil, []string{"", "", "nonsense"}[l.rand.IntN(3)]
	case 9, 10:
		r.Count, r.PerPool = l.rand.IntN(5), false
	case 11:
		r.Count, r.PerPool, r.Pools = 0, true, [][]string{{"p0", "p2"}, {"p1", "p0"}, {"p2", "p9", "p1"}}[l.rand.IntN(3)]
	case 12:
		r.Addresses = distinct(slices.Concat(r.Addresses, l.anyAddresses(), l.anyAddresses()))
	case 13:
		external := slices.SortedFunc(slices.Values(slices.Concat(r.Addresses, l.anyAddresses())), netip.Addr.Compare)
		r.IgnoredRanges = []IgnoredRanges{{}, {Families: []Family{IPv4}}, {Families: []Family{IPv4, IPv6}}, {ExternalIPs: external}}[l.rand.IntN(4)]
	case 14:
		r.UnknownAnnotation = []string{"", "pools"}[l.rand.IntN(2)]
	}
	l.logf("%s asks for %+v", r.Key, *r)
}

// anyAddresses returns up to two random addresses in or near the pools.
func (l *randomWalk) anyAddresses() []netip.Addr {
	var out []netip.Addr
	if l.chance(70) {
		out = append(out, offset(l.base, uint64(l.rand.IntN(24))))
	}
	if l.chance(30) {
		out = append(out, offset(netip.MustParseAddr("2001:db8::"), uint64(l.rand.IntN(12))))
	}
	return out
}

// again repeats Decide twice for a random Service and checks that nothing changes. Only a waiting
// Service's message may change, because it is refreshed on Decide and not for every new obstacle.
func (l *randomWalk) again() {
	l.pick()
	l.logf("ask again for %s", l.target)
	was := l.objects[l.target].answer
	l.pass(l.target)
	now := l.objects[l.target].answer
	if !slices.Equal(was.Addresses, now.Addresses) || (was.Unmet == "" && now.Reason.OK() && was.Message != now.Message) {
		l.t.Errorf("%s was answered %+v, and now %+v", l.target, was, now)
	}
	writes := l.writes
	l.pass(l.target)
	if again := l.objects[l.target].answer; !reflect.DeepEqual(now, again) || l.writes != writes && !l.broken {
		l.t.Errorf("%s was answered %+v, and now %+v", l.target, now, again)
	}
}

// overwriteStatus overwrites a random Service's status, and checks that its allocated addresses are
// restored.
func (l *randomWalk) overwriteStatus() {
	l.pick()
	l.foreignWrite = true
	o := l.objects[l.target]
	mine := l.a.Assigned(l.target)
	o.status = l.anyAddresses()
	l.logf("the status of %s is now %v", l.target, o.status)
	l.pass(l.target)
	l.settle()
	if len(mine) > 0 && !slices.Equal(o.status, mine) {
		l.t.Errorf("the status of %s was not repaired: %v instead of %v", l.target, o.status, mine)
	}
}

func (l *randomWalk) breakWrites() {
	l.broken = !l.broken
	l.logf("writes fail: %t", l.broken)
	for _, key := range slices.Clone(l.order) {
		l.pass(key)
	}
	l.settle()
}

// restartAnyhow restarts the controller with the Services in random order. If all decisions were
// written, nothing may change.
func (l *randomWalk) restartAnyhow() {
	order := slices.Clone(l.order)
	l.rand.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	before, writes := l.statuses(), l.writes
	l.logf("restart in the order %v", order)
	if l.broken && l.chance(70) {
		l.freeze(order)
		return
	}
	endsHolds := l.holdsAny()
	l.forget()
	l.restart(order)
	if l.broken || endsHolds {
		return
	}
	if after := l.statuses(); !reflect.DeepEqual(before, after) {
		l.t.Errorf("a restart changed %v\nto %v", before, after)
	}
	if l.writes != writes {
		l.t.Errorf("a restart of an unchanged world writes %d times", l.writes-writes)
	}
}

// freeze simulates a leader that freezes with unwritten decisions. One of its patches arrives after
// the new leader has restored but before it has decided anything. The others arrive later.
func (l *randomWalk) freeze(order []Key) {
	l.logf("the leader freezes")
	for _, key := range l.order {
		if o := l.objects[key]; !slices.Equal(o.status, o.answer.Addresses) {
			l.late = append(l.late, latePatch{key, o.version, o.answer, l.now})
		}
	}
	l.broken = false
	l.forget()
	l.restore(order)
	if len(l.late) > 0 {
		l.arrive()
	}
	for _, key := range order {
		l.pass(key)
	}
	l.settle()
}

// arrive delivers a random patch from a frozen leader. It is applied only if the Service has not
// changed since.
func (l *randomWalk) arrive() {
	i := l.rand.IntN(len(l.late))
	p := l.late[i]
	l.late = slices.Delete(l.late, i, i+1)
	o := l.objects[p.key]
	if o == nil || o.version != p.version {
		l.logf("the late patch of %s is in conflict", p.key)
		return
	}
	l.logf("the late patch of %s arrives: %+v", p.key, p.answer)
	l.target, l.foreignWrite = p.key, true
	l.arrived++
	l.store(o, p.answer, p.at)
}

// changeCluster makes a random change to the pools, Nodes, namespaces or the cluster's own addresses.
func (l *randomWalk) changeCluster() {
	switch l.rand.IntN(5) {
	case 0:
		addr := offset(l.base, uint64(l.rand.IntN(24)))
		if l.cluster.NodeAddresses[addr] != "" || l.chance(30) {
			clear(l.cluster.NodeAddresses)
		} else {
			l.cluster.NodeAddresses[addr] = "n1"
		}
		l.logf("Nodes: %v", l.cluster.NodeAddresses)
	case 1:
		l.namespaces["web"] = map[string]string{"tier": []string{"web", "db"}[l.rand.IntN(2)]}
		l.logf("namespaces: %v", l.namespaces)
	case 2:
		var own []netip.Addr
		for range []int{4, 4, 30}[l.rand.IntN(3)] {
			own = append(own, l.anyAddresses()...)
		}
		if l.chance(50) {
			l.setOwn(own)
		} else {
			l.setListed("web/lists", own)
		}
		l.logf("the cluster's own: %v", l.cluster.Own)
	default:
		l.pools = l.somePools()
		l.logf("pools: %+v", l.pools)
	}
	l.reconfigure()
}

func (l *randomWalk) somePools() []config.Pool {
	var out []config.Pool
	for i, start := range []uint64{2, 10, 15} {
		first := offset(l.base, start)
		v4 := netipx.IPRangeFrom(offset(first, uint64(l.rand.IntN(3))), offset(first, uint64(2+l.rand.IntN(3))))
		first = offset(netip.MustParseAddr("2001:db8::"), uint64(4*i))
		v6 := netipx.IPRangeFrom(first, offset(first, uint64(l.rand.IntN(3))))
		p := config.Pool{Name: fmt.Sprintf("p%d", i), Ranges: []netipx.IPRange{v4}, Priority: l.rand.IntN(2),
			AutoAssign: l.chance(80), State: config.Active, Order: []config.Order{config.Lowest, config.Highest, config.Hashed}[l.rand.IntN(3)],
			AvoidBuggyIPs: l.chance(20), OnMismatch: []config.OnMismatch{config.Keep, config.Reassign}[l.rand.IntN(2)]}
		if i != 1 {
			p.Ranges = append(p.Ranges, v6)
		}
		l.restrict(&p, v4)
		if !isPublic(&p) && l.chance(50) { // a tenant's pool, which mostly comes first
			p.Namespaces, p.Priority = []string{"shop"}, 1+l.rand.IntN(2)
		}
		if i == 2 && l.chance(15) { // a pool with only IPv6, which comes first
			p.Ranges, p.Reservations, p.Priority = []netipx.IPRange{v6}, nil, 3
		}
		if l.chance(85) {
			out = append(out, p)
		}
	}
	return out
}

func (l *randomWalk) restrict(p *config.Pool, v4 netipx.IPRange) {
	p.EnforceNamespaces = []*bool{nil, new(true), new(false)}[l.rand.IntN(3)]
	if l.chance(15) {
		p.State = []config.PoolState{config.Draining, config.Disabled}[l.rand.IntN(2)]
	}
	if l.chance(20) {
		p.Namespaces = []string{"shop"}
	}
	if l.chance(20) {
		p.NamespaceSelector = config.Selector{labels.SelectorFromSet(labels.Set{"tier": "web"})}
	}
	if l.chance(20) {
		p.ServiceSelector = config.Selector{labels.SelectorFromSet(labels.Set{"expose": "public"})}
	}
	if l.chance(30) {
		p.MaxPerNamespace = 1 + l.rand.IntN(3)
	}
	if l.chance(40) {
		p.Reservations = []config.Reservation{{Namespace: "shop", Name: "gw", Ranges: []netipx.IPRange{single(v4.From())}}}
	}
	if l.chance(20) && v4.From() != v4.To() {
		p.Reservations = append(p.Reservations, config.Reservation{Namespace: "web", Name: "db", Ranges: []netipx.IPRange{single(v4.To())}})
	}
}
