package e2e

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/netns"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
)

const plainHash = "placement: hash\n"

// sharedPlacement returns the placement line of the shared configuration. The tests of the group
// ownership need hash placement, because they wait for addresses to return to their nodes. Other
// groups use the default.
func sharedPlacement() string {
	if chosenGroup == "" || chosenGroup == "ownership" {
		return plainHash
	}
	return ""
}

// withHomes returns a configuration with the default placement.
func withHomes(text string) string { return strings.Replace(text, plainHash, "", 1) }

// withPlainHash returns a configuration under which addresses return by themselves.
func withPlainHash(text string) string { return withHomes(text) + plainHash }

// placed returns the message of the condition that stores a Service's homes.
func placed(t *testing.T, s *corev1.Service) string {
	t.Helper()
	if c := meta.FindStatusCondition(get(t, s).Status.Conditions, "ccm-baremetal.io/Placed"); c != nil {
		return c.Message
	}
	return ""
}

// threeAddresses is a Service with three addresses, and a single pod on n1.
type threeAddresses struct {
	service   *corev1.Service
	addresses []netip.Addr
	seen      map[netip.Addr]*observe.Observation
}

// A Service's three addresses live on three nodes, and the loss of one node does
// not touch the other two. Slow, because the node settles for thirty seconds. In that time
// it learns that it is no home any more.
func TestThreeAddressesFailSeparately(t *testing.T) {
	atRest(t)
	p := newPlugin(t)
	t.Cleanup(func() { restarted(t, document) })
	restarted(t, withHomes(withMembership(settling)))
	web := newThreeAddresses(t)
	before := web.owners(t)
	moving := web.addresses[slices.IndexFunc(web.addresses, func(a netip.Addr) bool { return before[a] != "n1" })]
	victim := before[moving]
	p.says([]string{"explain", moving.String()}, "decided by      home")

	repair := func() {
		must(t, cluster.Heal(context.Background(), victim))
		must(t, cluster.SetNodeReady(context.Background(), victim, true))
	}
	t.Cleanup(repair)
	web.unplugUnderLoad(t, victim, moving)
	after := web.owners(t)
	if before[moving] = after[moving]; !maps.Equal(before, after) {
		t.Errorf("with %s unplugged the owners are %v, want %v", victim, after, before)
	}
	eventually(t, victim+" to be no home any more", func(context.Context) error {
		if homes := placed(t, web.service); strings.Contains(homes, victim) {
			return fmt.Errorf("homes: %s", homes)
		}
		return nil
	})
	must(t, cluster.SetNodeReady(bounded(t), victim, false)) // or it would be the next home
	fourth := watch(t, address(t, create(t, lab.LoadBalancer("spread", "fourth", "web"))))
	returned := time.Now()
	repair()
	whole(t)
	eventually(t, victim+" to have settled", p.active)
	p.says([]string{"rebalance", "--dry-run"}, "1/1", "to "+victim)
	if now := web.owners(t); !maps.Equal(now, after) || len(web.seen[moving].MACs(returned.Add(healBound), time.Time{})) != 1 {
		t.Errorf("after the return of %s the owners are %v, want %v\n%s", victim, now, after, web.seen[moving])
	}
	web.rebalance(t, p, fourth)
}

// newThreeAddresses creates the Service. It checks that one write allocates all addresses, and that
// only their home nodes announce them.
func newThreeAddresses(t *testing.T) threeAddresses {
	t.Helper()
	serve(t, "spread", "web", "n1")
	s := lab.LoadBalancer("spread", "web", "web")
	s.Annotations = map[string]string{"ccm-baremetal.io/address-count": "3"}
	began := time.Now()
	web := threeAddresses{service: create(t, s), seen: map[netip.Addr]*observe.Observation{}}
	var err error
	web.addresses, err = cluster.WaitIngress(bounded(t), web.service)
	must(t, err)
	for _, a := range web.addresses {
		web.seen[a] = watch(t, a)
		reachable(t, a)
	}
	for a, node := range web.owners(t) {
		if homes := placed(t, s); !strings.Contains(homes, fmt.Sprintf("%s has its home on %s", a, node)) || len(web.seen[a].Runs()) != 1 {
			t.Errorf("homes: %s\n%s", homes, web.seen[a])
		}
	}
	unmarked(t, s)
	if n := serviceWrites(t, began); n != 2 { // the second removes the mark
		t.Errorf("the controller wrote %d times", n)
	}
	return web
}

// owners returns the owner of each address, and fails the test unless the three owners differ.
func (ta threeAddresses) owners(t *testing.T) map[netip.Addr]string {
	t.Helper()
	out, now := map[netip.Addr]string{}, time.Now()
	for a, o := range ta.seen {
		out[a] = single(t, o, now, healBound)
	}
	if len(slices.Compact(slices.Sorted(maps.Values(out)))) != 3 {
		t.Fatalf("the owners are %v, want three", out)
	}
	return out
}

// unplugUnderLoad unplugs victim while a client uses the addresses in turn.
func (ta threeAddresses) unplugUnderLoad(t *testing.T, victim string, moving netip.Addr) {
	t.Helper()
	var turn atomic.Int64
	echoes := map[netip.Addr]func() error{}
	for _, a := range ta.addresses {
		echoes[a] = dialEcho(t, a)
	}
	began := time.Now()
	client := observe.Repeat(probeInterval, 5*time.Second, func(context.Context) error {
		a := ta.addresses[turn.Add(1)%3]
		if err := echoes[a](); a != moving {
			return err
		}
		return nil
	})
	time.Sleep(time.Second)
	must(t, cluster.Cut(bounded(t), victim))
	_, err := ta.seen[moving].WaitOther(bounded(t), time.Now(), macOf(victim))
	time.Sleep(3 * time.Second)
	attempts := client.Stop()
	must(t, err)
	reachable(t, moving)
	t.Logf("%d requests to the three addresses in turn", len(attempts))
	if failed := attempts.Failed(); len(failed) > 0 {
		t.Errorf("requests to the other two addresses failed: %s", failed)
	}
	for a, o := range ta.seen {
		if a != moving && (len(unanswered(o, began)) > 0 || len(o.Runs()) != 1) {
			t.Errorf("%s was disturbed:\n%s", a, o)
		}
	}
}

// dialEcho connects the client to a pod. The function makes one round trip, and
// keeps failing once it has failed.
func dialEcho(t *testing.T, a netip.Addr) func() error {
	t.Helper()
	client, err := cluster.Host(lab.Client)
	must(t, err)
	var conn net.Conn
	eventually(t, "a connection through "+a.String(), func(ctx context.Context) error {
		conn, err = netns.Dialer(client.Namespace)(ctx, "tcp", netip.AddrPortFrom(a, lab.PodTCPPort).String())
		return err
	})
	t.Cleanup(func() { must(t, conn.Close()) })
	var mu sync.Mutex
	return func() error {
		mu.Lock()
		defer mu.Unlock()
		if err == nil {
			deadline := conn.SetDeadline(time.Now().Add(2 * time.Second))
			_, write := conn.Write([]byte{'\n'})
			_, read := conn.Read(make([]byte, 1))
			err = errors.Join(deadline, write, read)
		}
		return err
	}
}

// rebalance checks that the rebalance command spreads four addresses over four nodes, without
// losing an ARP request.
func (ta threeAddresses) rebalance(t *testing.T, p *plugin, fourth *observe.Observation) {
	t.Helper()
	began := time.Now()
	p.says([]string{"rebalance"}, "1/1", "moved")
	if owners := append(slices.Collect(maps.Values(ta.owners(t))), owner(t, fourth)); !sameNames(owners, names()) {
		t.Errorf("the owners are %v", owners)
	}
	for _, o := range append(slices.Collect(maps.Values(ta.seen)), fourth) {
		if lost := unanswered(o, began); len(lost) > 0 {
			t.Errorf("%d requests were not answered:\n%s", len(lost), o)
		}
	}
	p.says([]string{"rebalance"}, "nothing to move")
}
