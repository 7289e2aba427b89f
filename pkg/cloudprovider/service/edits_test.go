package service

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/lbrequest"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/inventory"
)

const (
	editSeeds         = 150
	metalLBSharingKey = "metallb.io/allow-shared-ip"

	// settleTime is longer than any renumbering, grace period and cool-down of a randomEdit.
	settleTime = 5 * time.Minute
)

// preview returns the impact that check-config --cluster reports for an edit.
func (api *apiserver) preview(t *testing.T, before, after string) balancer.Impact {
	t.Helper()
	s, err := inventory.Read(t.Context(), api)
	if err != nil {
		t.Fatal(err)
	}
	return s.Impact(new(load(t, before)), load(t, after), time.Now())
}

func (l *leader) wantGuarded(t *testing.T, document string, want int) []string {
	t.Helper()
	impact, err := l.Impact(t.Context(), load(t, document))
	lost := impact.Guarded()
	if err != nil || len(lost) != want {
		t.Fatalf("the guard counts %q, %v; want %d IPs", lost, err, want)
	}
	return lost
}

func TestGuardCountsSharingThatEndsAfterTheGracePeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := newAPIServer()
		for i := range 20 {
			api.create(lb(fmt.Sprint("s", i), sharingBy(metalLBSharingKey, fmt.Sprint(i/2), 80+i)))
		}
		l := lead(t, api, pool(10))
		time.Sleep(time.Minute)
		edit := "services: {compatibility: []}\n" + pool(10)
		want := "web/s1 loses 192.0.2.10: 192.0.2.10 is in use by web/s0 (TCP 80): no sharing key on this Service"
		if got := l.wantGuarded(t, edit, 10)[0]; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		l.edit(t, edit)
		l.wantGuarded(t, pool(10), 0)
	})
}

func TestPreviewNamesTheNewIPsOfServicesThatStopSharing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := newAPIServer()
		for i := range 20 {
			api.create(lb(fmt.Sprint("s", i), sharingBy(metalLBSharingKey, "k", 80+i)))
		}
		l := lead(t, api, pool(20))
		time.Sleep(time.Minute)
		edit := "services: {compatibility: []}\n" + pool(20)
		effects := api.preview(t, pool(20), edit).Effects
		if len(effects) != 19 {
			t.Fatalf("%d effects, want 19", len(effects))
		}
		l.edit(t, edit)
		time.Sleep(time.Minute)
		for _, e := range effects {
			api.wantAddress(t, string(e.Service), e.To.String())
		}
	})
}

func TestGuardCountsOnlyTheMovesThatAnEditCauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, l := fullPool(t)
		l.wantGuarded(t, toNewRange, 10)
		l.edit(t, toNewRange)
		l.wantGuarded(t, toNewRange+"- {name: other, addresses: [203.0.113.1]}\n", 0)
		l.wantGuarded(t, pool(10), 0)
		l.wantGuarded(t, pool(10)+"  onMismatch: reassign\n", 1) // the first Service moves back
		l.wantGuarded(t, sideBySide+pool(10), 10)
	})
}

func TestPreviewNamesExactlyTheIPsThatChange(t *testing.T) {
	forRandomEdits(t, func(t *testing.T, e randomEdit) {
		impact := e.api.preview(t, e.before, e.after)
		e.wantGuarded(t, e.after, len(impact.Guarded()))
		var predicted []string
		for _, effect := range impact.Effects {
			if effect.Fate != balancer.Unannounced {
				predicted = append(predicted, fmt.Sprint(effect.Service, " ", effect.Address))
			}
		}
		slices.Sort(predicted)
		had := e.api.ingresses()
		e.Apply(load(t, e.after))
		time.Sleep(settleTime)
		if diff := cmp.Diff(predicted, missingIPs(had, e.api.ingresses())); diff != "" {
			t.Errorf("-predicted +changed\n%s", diff)
		}
	})
}

func TestUndoAtARandomMomentMovesNoFurtherService(t *testing.T) {
	forRandomEdits(t, func(t *testing.T, e randomEdit) {
		unmoved := e.api.ingresses()
		for _, svc := range e.api.list().Items {
			if !isSatisfied(&svc) {
				delete(unmoved, string(balancer.KeyOf(&svc)))
			}
		}
		latency := oneOf(e.random, time.Millisecond, 700*time.Millisecond)
		e.api.delayPatches(latency)
		e.Apply(load(t, e.after))
		time.Sleep(time.Duration(e.random.Int64N(int64(oneOf(e.random, time.Second, 5*time.Second, 40*time.Second)))))
		e.Apply(load(t, e.before))
		time.Sleep(latency - time.Nanosecond) // only the writes that were already sent are applied
		atUndo := e.api.ingresses()
		maps.DeleteFunc(unmoved, func(key string, had []netip.Addr) bool { return !slices.Equal(had, atUndo[key]) })
		time.Sleep(settleTime)
		if lost := missingIPs(unmoved, e.api.ingresses()); len(lost) > 0 {
			t.Errorf("lost after the undo: %q", lost)
		}
	})
}

// isSatisfied reports whether we have allocated the IPs of svc, and it waits for no replacement. A
// waiting Service moves as soon as there is room, also without an edit.
func isSatisfied(svc *v1.Service) bool {
	c := balancer.Allocated(svc)
	if len(balancer.ConfirmedBy(c)) == 0 {
		return false
	}
	return !strings.Contains(c.Message, "cannot be met") && !strings.Contains(c.Message, "no other address")
}

// A randomEdit is a settled cluster with the configuration before, and an edit of it.
type randomEdit struct {
	*leader
	random        *rand.Rand
	before, after string
}

// forRandomEdits runs test for each seed, and checks that no IP was ever listed twice.
func forRandomEdits(t *testing.T, test func(*testing.T, randomEdit)) {
	for seed := range uint64(editSeeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := rand.New(rand.NewPCG(seed, 0))
				api := newAPIServer(machine("n1"))
				for i := range 6 + r.IntN(9) {
					api.create(randomService(r, i))
				}
				e := randomEdit{random: r}
				e.before, e.after = randomConfigurations(r)
				e.leader = lead(t, api, e.before)
				time.Sleep(settleTime)
				settled := api.picture()
				test(t, e)
				api.wantNoDuplicateEver(t)
				if t.Failed() {
					t.Logf("before:\n%s%s\nedit:\n%s\nat the end:\n%s", e.before, settled, e.after, api.picture())
				}
			})
		})
	}
}

func oneOf[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

// randomService returns Service number i. Another controller may have given it an odd IP in or near
// pool p0. No such IP is requested or reserved, because that would list it twice on purpose.
func randomService(r *rand.Rand, i int) *v1.Service {
	nothing := func(*v1.Service) {}
	byMetalLB := func(name, value string) func(*v1.Service) {
		return func(svc *v1.Service) { svc.Annotations = map[string]string{"metallb.io/" + name: value} }
	}
	dualStack := func(svc *v1.Service) {
		svc.Spec.IPFamilies = []v1.IPFamily{v1.IPv4Protocol, v1.IPv6Protocol}
		svc.Spec.IPFamilyPolicy = new(v1.IPFamilyPolicyPreferDualStack)
	}
	request := oneOf(r, nothing, nothing, dualStack, withCount("2"), fromPool("p1"),
		byMetalLB("address-pool", "p2"), byMetalLB("loadBalancerIPs", fmt.Sprint("10.0.1.", 1+r.IntN(8))),
		sharingBy(metalLBSharingKey, "m", 80+i), sharingBy(metalLBSharingKey, "m", 80+r.IntN(3)),
		sharingBy(lbrequest.AnnotationSharingKey, "k", 80+r.IntN(3)))
	class := oneOf(r, nothing, nothing, nothing, ofOurClass, ofOurClass, ofOtherClass)
	status := oneOf(r, nothing, nothing, nothing, showing(fmt.Sprint("10.0.0.", 2*i+1)))
	svc := lb(fmt.Sprint("s", i), aged(100-i), request, class, status, labelled("app", oneOf(r, "x", "y")))
	svc.Namespace = oneOf(r, "web", "shop")
	return svc
}

// randomConfigurations returns two configurations that differ in a few keys.
func randomConfigurations(r *rand.Rand) (before, after string) {
	// Each row has the alternatives for one part of the document, the most common first.
	rows := [][]string{
		{"services:\n  reassignInterval: 1s", "services:\n  reassignInterval: 0s", "services:\n  reassignInterval: 10s"},
		{"", "  handleUnclassed: false", "  loadBalancerClass: example.com/other"},
		{"", "  compatibility: []"},
		{"advertisements: [{name: a, layer2: {}}]", "advertisements: [{name: a, serviceSelector: app=x, layer2: {}}]"},
		{"", "bgp: {localASN: 64500, peers: [{name: tor, address: 10.0.1.2, asn: 64501}]}"},
		{"pools:"},
	}
	for _, n := range []string{"0", "1", "2"} {
		for _, row := range [][]string{
			{"- name: p#", "- name: renamed#"},
			{"  addresses: [10.0.#.0-10.0.#.7]", "  addresses: [10.0.#.3-10.0.#.4]", "  addresses: [10.0.#.4-10.0.#.15, 'fd00:#::/126']"},
			{"  onMismatch: reassign", ""},
			{"", "  state: disabled", "  state: draining", "  autoAssign: false"},
			{"", "  namespaces: [web]", "  serviceSelector: app=x", "  namespaces: [shop]\n  enforceNamespaces: true", "  maxPerNamespace: 2"},
			{"", "  priority: 1", "  order: highest", "  order: hash"},
			{"", "  avoidBuggyIPs: true", "  exclude: [10.0.#.4]", "  reservations: [{service: web/s#, addresses: [10.0.#.4]}]"},
		} {
			for i := range row {
				row[i] = strings.ReplaceAll(row[i], "#", n)
			}
			rows = append(rows, row)
		}
	}
	for _, row := range rows {
		line := oneOf(r, row[0], row[0], oneOf(r, row...))
		edited := oneOf(r, line, line, oneOf(r, row...))
		before += strings.TrimPrefix(line+"\n", "\n")
		after += strings.TrimPrefix(edited+"\n", "\n")
	}
	return before, after
}

// ingresses returns the ingress IPs of each Service.
func (api *apiserver) ingresses() map[string][]netip.Addr {
	out := map[string][]netip.Addr{}
	for _, svc := range api.list().Items {
		out[string(balancer.KeyOf(&svc))] = balancer.IngressIPs(&svc)
	}
	return out
}

// missingIPs returns each Service and IP that is in before but not in after, sorted.
func missingIPs(before, after map[string][]netip.Addr) (out []string) {
	for key, addresses := range before {
		for _, a := range addresses {
			if !slices.Contains(after[key], a) {
				out = append(out, fmt.Sprint(key, " ", a))
			}
		}
	}
	slices.Sort(out)
	return out
}

// wantNoDuplicateEver replays all events, and checks that two Services listed one IP only if they
// had the same sharing key and different ports.
func (api *apiserver) wantNoDuplicateEver(t *testing.T) {
	t.Helper()
	api.mu.Lock()
	defer api.mu.Unlock()
	keyOf := func(svc *v1.Service) string {
		return svc.Annotations[metalLBSharingKey] + svc.Annotations[lbrequest.AnnotationSharingKey]
	}
	latest := map[string]*v1.Service{}
	for _, event := range api.log {
		svc := event.Object.(*v1.Service)
		delete(latest, svc.Name)
		for _, other := range latest {
			mayShare := keyOf(svc) != "" && keyOf(svc) == keyOf(other) && svc.Spec.Ports[0] != other.Spec.Ports[0]
			for _, a := range balancer.IngressIPs(svc) {
				if !mayShare && slices.Contains(balancer.IngressIPs(other), a) {
					t.Errorf("%s and %s both list %s in version %s", svc.Name, other.Name, a, svc.ResourceVersion)
				}
			}
		}
		latest[svc.Name] = svc
	}
}
