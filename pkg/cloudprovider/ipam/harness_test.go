package ipam

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// epoch is the start time of every test.
var epoch = time.Date(2026, time.March, 1, 8, 0, 0, 0, time.UTC)

// harness drives an Allocator as the service controller does, with a map in place of the API
// server.
type harness struct {
	t          *testing.T
	a          *Allocator
	now        time.Time
	pools      []config.Pool
	cluster    Cluster
	namespaces map[string]map[string]string
	objects    map[Key]*object
	order      []Key // creation order
	broken     bool  // status writes fail
	delayMoves bool  // reassigned Services wait for their turn, as with services.reassignInterval
	writes     int
	version    int // the latest resourceVersion

	certified []netip.Addr // the IPs in the API server's certificate
	listed    []netip.Addr // the external IPs of a ClusterIP Service
	listedBy  Key
}

// object is a Service in the API server.
type object struct {
	spec    Request
	status  []netip.Addr
	version int // changes with every write

	reason  Reason    // the Allocated condition's reason; empty if there is none
	message string    // its message
	since   time.Time // its transition time

	// From the Announced condition.
	nextHops  []netip.Addr
	evidence  config.Evidence
	overruled bool

	answer Decision // the last decision, written or not
}

// report simulates an Announced condition that reports state for all of o's addresses.
func (o *object) report(state string, now time.Time) {
	since := cmp.Or(o.evidence.Since, now)
	o.nextHops, o.evidence, o.overruled = nil, config.Evidence{}, state == "overruled"
	switch state {
	case "served":
		o.evidence = config.Evidence{Served: o.status, Since: since}
	case "routed":
		o.evidence = config.Evidence{Served: o.status, Kept: o.status, Since: since}
	case "contested":
		o.evidence.Contested = o.status
	}
}

func newHarness(t *testing.T) *harness {
	return &harness{
		t: t, a: New(), now: epoch,
		cluster:    Cluster{NodeAddresses: map[netip.Addr]string{}},
		namespaces: map[string]map[string]string{},
		objects:    map[Key]*object{},
	}
}

// document parses the YAML list of pools from a configuration.
func document(t testing.TB, pools string) []config.Pool {
	t.Helper()
	text := "apiVersion: " + config.APIVersion + "\nkind: " + config.Kind + "\npools:\n" + pools
	if strings.TrimSpace(pools) == "" {
		return nil
	}
	c, err := config.Load([]byte(text))
	if err != nil {
		t.Fatalf("read the pools: %v\n%s", err, text)
	}
	return c.Pools
}

// configure activates pools and reconciles every Service.
func (w *harness) configure(pools []config.Pool) {
	w.pools = pools
	w.reconfigure()
}

// setOwn replaces the IPs in the certificate, from the next resync on.
func (w *harness) setOwn(certified []netip.Addr) {
	w.certified = certified
	w.collectOwn()
}

// setListed replaces the external IPs of the ClusterIP Service key, from the next resync on.
func (w *harness) setListed(key Key, listed []netip.Addr) {
	w.listedBy, w.listed = key, listed
	w.collectOwn()
}

func (w *harness) collectOwn() {
	w.cluster.Own = map[netip.Addr]Own{}
	for _, addr := range w.certified {
		w.cluster.Own[addr] = Own{Use: InCertificate}
	}
	for _, addr := range w.listed {
		w.cluster.Own[addr] = Own{Use: w.cluster.Own[addr].Use, ListedBy: w.listedBy}
	}
}

func (w *harness) reconfigure() {
	w.resync()
	oldest := slices.Clone(w.order)
	slices.SortFunc(oldest, func(a, b Key) int {
		return cmp.Or(w.objects[a].spec.Created.Compare(w.objects[b].spec.Created), cmp.Compare(a, b))
	})
	for _, key := range oldest {
		w.pass(key)
	}
	w.settle()
}

// resync passes the pools and all Services to the Allocator, and writes nothing.
func (w *harness) resync() {
	var requests []Request
	committed := map[Key][]netip.Addr{}
	for _, key := range w.order {
		r := w.request(key)
		requests = append(requests, r)
		switch o := w.objects[key]; {
		case w.broken: // a write that has failed may still be applied
			committed[key] = o.answer.Addresses
		case o.reason != "" || len(r.Held) > 0:
			committed[key] = r.Held
		}
	}
	w.a.Configure(w.pools, w.cluster)
	w.a.Resync(requests, committed, w.now)
}

// predict returns the losses that pools would cause. Like the preview, it uses a second Allocator.
func (w *harness) predict(pools []config.Pool) []Loss {
	second := *w
	second.restore(w.order)
	second.resync()
	second.pools = pools
	second.resync()
	return second.a.Settle(w.statuses())
}

// create adds and reconciles a Service. status contains any addresses that another controller
// wrote.
func (w *harness) create(spec Request, status ...netip.Addr) {
	w.t.Helper()
	w.add(spec, status...)
	w.pass(spec.Key)
	w.settle()
}

// add adds a Service without reconciling it.
func (w *harness) add(spec Request, status ...netip.Addr) {
	w.t.Helper()
	if w.objects[spec.Key] != nil {
		w.t.Fatalf("%s exists already", spec.Key)
	}
	if spec.Created.IsZero() {
		spec.Created = w.now
	}
	w.objects[spec.Key] = &object{spec: spec, status: status, version: w.next()}
	w.order = append(w.order, spec.Key)
}

func (w *harness) change(key Key, edit func(*Request)) {
	edit(&w.objects[key].spec)
	w.objects[key].version = w.next()
	w.pass(key)
	w.settle()
}

func (w *harness) remove(key Key) {
	delete(w.objects, key)
	w.order = slices.DeleteFunc(w.order, func(k Key) bool { return k == key })
	w.a.Delete(key, w.now)
	w.settle()
}

// later advances the clock by d, and reconciles the Services whose sharing grace period has
// expired, or that waited for a hold.
func (w *harness) later(d time.Duration) {
	w.now = w.now.Add(d)
	w.a.EndHolds(w.now)
	for _, key := range w.order {
		if at := w.objects[key].answer.PartsAt; !at.IsZero() && !at.After(w.now) {
			w.pass(key)
		}
	}
	w.settle()
}

// request builds a Service's Request from its spec and status, as the controller would.
func (w *harness) request(key Key) Request {
	o := w.objects[key]
	r := o.spec
	r.NamespaceLabels = w.namespaces[r.Namespace]
	r.Held = slices.Clone(o.status)
	if o.reason.OK() || o.reason == NodeAddress {
		r.Given, r.HeldSince = condition.Confirmed(o.message), o.since
		r.PartsAt = condition.SharingEndsIn(o.message)
		r.KeptNextHops = condition.KeptNextHopsIn(o.message)
	}
	r.NextHops, r.Evidence, r.Overruled = o.nextHops, o.evidence, o.overruled
	return r
}

// pass calls Decide for a Service and writes the result. After a write it repeats, as it would
// after an informer event.
func (w *harness) pass(key Key) {
	for range 3 {
		o := w.objects[key]
		o.answer = w.a.Decide(w.request(key), w.now)
		waits := w.delayMoves && o.answer.Reassigned
		if w.broken || waits || !w.write(o) {
			return
		}
	}
	w.t.Fatalf("%s is written again and again: %+v", key, w.objects[key].answer)
}

// write stores o's last decision in its status, and reports whether the status changed.
func (w *harness) write(o *object) bool {
	d := o.answer
	if o.reason == d.Reason && o.message == d.Message && slices.Equal(o.status, d.Addresses) {
		return false
	}
	w.store(o, d, w.now)
	w.writes++
	return true
}

// store writes the decision d, made at the time at, to o's status.
func (w *harness) store(o *object, d Decision, at time.Time) {
	kept := slices.ContainsFunc(o.status, func(a netip.Addr) bool { return slices.Contains(d.Addresses, a) })
	if o.reason == "" || o.reason.OK() != d.Reason.OK() || !kept {
		o.since = at
	}
	o.status, o.reason, o.message = slices.Clone(d.Addresses), d.Reason, d.Message
	o.version = w.next()
}

// next returns a new resourceVersion.
func (w *harness) next() int {
	w.version++
	return w.version
}

// settle reconciles the Services that Wake returns, until it returns none.
func (w *harness) settle() {
	for range 100 {
		keys := w.a.Wake()
		if len(keys) == 0 {
			return
		}
		for _, key := range keys {
			w.pass(key)
		}
	}
	w.t.Fatal("the Allocator wakes Services for ever")
}

// restart replaces the Allocator, and then restores and reconciles the Services in the given order.
func (w *harness) restart(order []Key) {
	w.restore(order)
	for _, key := range order {
		w.pass(key)
	}
	w.settle()
}

// restore replaces the Allocator and restores the Services in the given order, without calling
// Decide.
func (w *harness) restore(order []Key) {
	w.a = New()
	w.a.Configure(w.pools, w.cluster)
	var requests []Request
	for _, key := range order {
		if r := w.request(key); len(r.Held)+len(r.Given) > 0 {
			requests = append(requests, r)
		} else {
			w.a.Expect(r)
		}
	}
	w.a.Restore(requests)
}

// statuses returns the addresses in each Service's status.
func (w *harness) statuses() map[Key][]netip.Addr {
	out := map[Key][]netip.Addr{}
	for key, o := range w.objects {
		out[key] = slices.Clone(o.status)
	}
	return out
}

// newRequest builds a Request for the Service key from name=value settings.
func newRequest(t *testing.T, key string, words ...string) Request {
	t.Helper()
	namespace, name, ok := strings.Cut(key, "/")
	if !ok {
		t.Fatalf("%q is no namespace/name", key)
	}
	r := Request{Key: Key(key), Namespace: namespace, Name: name,
		Families: []Family{IPv4}, Policy: SingleStack, Ports: []Port{{"TCP", 80}}}
	for _, word := range words {
		if err := r.set(word); err != nil {
			t.Fatalf("%s: %v", key, err)
		}
	}
	return r
}

// set applies one name=value setting to r.
func (r *Request) set(word string) error {
	name, value, _ := strings.Cut(word, "=")
	list := strings.FieldsFunc(value, func(c rune) bool { return c == ',' })
	switch name {
	case "families":
		r.Families = nil
		for _, f := range list {
			r.Families = append(r.Families, Family("IP"+f))
		}
	case "policy":
		r.Policy = FamilyPolicy(value)
	case "addresses":
		r.Addresses = addresses(list...)
	case "pool":
		r.Pools = list
	case "count":
		if r.Count, r.PerPool = 0, value == "per-pool"; value != "" && !r.PerPool {
			_, err := fmt.Sscan(value, &r.Count)
			return err
		}
	case "invalid":
		r.Invalid = strings.ReplaceAll(value, "_", " ")
	case "unknown":
		r.UnknownAnnotation = value
	case "key":
		r.SharingKey, r.SharingKeyInvalid = value, false
	case "invalidkey":
		r.SharingKey, r.SharingKeyInvalid, r.Invalid = "", true, "the key is too long"
	case "ports":
		r.Ports = nil
		for _, p := range list {
			var port Port
			if _, err := fmt.Sscanf(strings.Replace(p, "/", " ", 1), "%s %d", &port.Protocol, &port.Number); err != nil {
				return fmt.Errorf("port %q: %w", p, err)
			}
			r.Ports = append(r.Ports, port)
		}
	case "annotatedranges":
		r.IgnoredRanges = IgnoredRanges{}
		for _, f := range list {
			r.IgnoredRanges.Families = append(r.IgnoredRanges.Families, Family("IP"+f))
		}
	case "externalips": // beside source ranges
		r.IgnoredRanges = IgnoredRanges{ExternalIPs: addresses(list...)}
	case "local":
		r.Local = value == "true"
	case "selector":
		r.Selector = value
	case "labels":
		r.Labels = labelSet(list)
	default:
		return fmt.Errorf("%q is nothing that a Service can ask for", name)
	}
	return nil
}

func labelSet(list []string) map[string]string {
	out := map[string]string{}
	for _, l := range list {
		k, v, _ := strings.Cut(l, "=")
		out[k] = v
	}
	return out
}

func addresses(list ...string) []netip.Addr {
	var out []netip.Addr
	for _, a := range list {
		out = append(out, netip.MustParseAddr(a))
	}
	return out
}
