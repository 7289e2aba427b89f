package configsync

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"

	"github.com/ccm-baremetal/ccm-baremetal/internal/subnet"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/events"
)

const hostPartsDocument = "apiVersion: " + config.APIVersion + "\nkind: " + config.Kind + "\npools:\n- {name: lan, hostParts: [0.0.0.200-0.0.0.220]}\n"

// A lan is a fake Surveyor with one node.
type lan struct {
	mu      sync.Mutex
	address netip.Prefix // the node's address; invalid if its announcer does not respond
	surveys int
}

func (l *lan) renumber(address string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.address = netip.MustParsePrefix(address)
}

func (l *lan) Survey(context.Context) (subnet.Survey, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.surveys++
	if !l.address.IsValid() {
		return subnet.Survey{Nodes: []subnet.Node{{Name: "n1"}}, Problem: "nobody answers"}, nil
	}
	subnets := []subnet.Subnet{{Interface: "eth0", Prefix: l.address.Masked(), Preferred: true}}
	return subnet.Survey{Complete: true, Nodes: []subnet.Node{{Name: "n1", Addresses: []netip.Addr{l.address.Addr()}, Answered: true, Subnets: subnets}}}, nil
}

// lead starts a Reconciler as a new leader would, and lets it run for a second.
func lead(t *testing.T, client *fake.Clientset, l *lan) *run {
	r := &run{target: &target{}, events: &events.Recorder{}}
	r.Reconciler = NewReconciler(&ConfigMap{Client: client, Namespace: "kube-system", Events: r.events, Subnets: l}, r.target, slog.New(slog.DiscardHandler))
	r.stop = follow(t, r.Reconciler)
	sleep(time.Second)
	return r
}

func sleep(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// uses fails the test unless the pool is in network in both the active and the stored
// configuration.
func (r *run) uses(t *testing.T, client *fake.Clientset, network string) {
	t.Helper()
	want := network + ".200-" + network + ".220"
	if got := r.active().Config.Pools[0].Ranges; len(got) != 1 || got[0].String() != want {
		t.Errorf("the pool has %v, want %s", got, want)
	}
	if !strings.Contains(stored(client), `addresses: ["`+want+`"]`) {
		t.Errorf("want %s to be stored, got\n%s", want, stored(client))
	}
}

func TestPoolFollowsWithinOneSurveyAndThenNothingIsWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, l := newClient(configMap(config.UserConfigMap, hostPartsDocument)), &lan{}
		r := lead(t, c, l)
		if got := r.active().Config.Pools[0].HostParts[0].Waiting; got != "nobody answers" {
			t.Errorf("before the first report, the pool waits for %q", got)
		}
		for _, network := range []string{"192.168.1", "192.168.2"} {
			l.renumber(network + ".1/24")
			sleep(surveyInterval)
			r.uses(t, c, network)
		}
		requests := len(c.Actions())
		sleep(time.Minute)
		if more := c.Actions()[requests:]; storedWrites(c) != 3 || len(more) > 0 {
			t.Errorf("%d writes, want 3; at rest: %v", storedWrites(c), more)
		}
		if got := r.events.With("Normal SubnetChanged"); len(got) != 2 {
			t.Errorf("events: %q", got)
		}
	})
}

func TestNewLeaderGoesOnWithTheStoredSubnet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, l := newClient(configMap(config.UserConfigMap, hostPartsDocument)), &lan{}
		l.renumber("192.168.1.1/24")
		lead(t, c, l).stop()
		synctest.Wait() // its watches have ended

		write(t, c, configMap(config.UserConfigMap, "refused"))
		r := lead(t, c, l)
		sleep(time.Minute)
		r.uses(t, c, "192.168.1")
		if storedWrites(c) != 1 {
			t.Errorf("%d writes, want 1", storedWrites(c))
		}
		l.renumber("192.168.2.1/24")
		sleep(surveyInterval)
		r.uses(t, c, "192.168.2")
		if !r.isStale() {
			t.Error("the move has hidden that the user's document is refused")
		}
	})
}

func TestSubnetCountsOnlyOnceItIsStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, l := newClient(configMap(config.UserConfigMap, hostPartsDocument)), &lan{}
		var down atomic.Bool
		c.PrependReactor("update", "configmaps", func(clienttesting.Action) (bool, runtime.Object, error) {
			return down.Load(), nil, errors.New("etcd is down")
		})
		l.renumber("192.168.1.1/24")
		r := lead(t, c, l)
		down.Store(true)
		l.renumber("192.168.2.1/24")
		sleep(time.Minute)
		r.uses(t, c, "192.168.1")
		down.Store(false)
		sleep(surveyInterval)
		r.uses(t, c, "192.168.2")
	})
}

func TestHostPartThatDoesNotFitIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, l := newClient(configMap(config.UserConfigMap, hostPartsDocument), configMap(config.AcceptedConfigMap, doc("old"))), &lan{}
		l.renumber("192.168.1.1/25")
		r := lead(t, c, l)
		got := r.events.With("Warning ConfigurationRefused")
		if len(got) != 1 || !strings.Contains(got[0], "line 4: pools[0] (lan).hostParts[0]") || r.target.last() != "old" {
			t.Errorf("%s is active, with the events %q", r.target.last(), got)
		}
	})
}

func TestSubnetsAreNotQueriedOrStoredWithoutHostParts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, l := newClient(configMap(config.UserConfigMap, hostPartsDocument)), &lan{}
		r := lead(t, c, l)
		write(t, c, configMap(config.UserConfigMap, doc("lan")))
		sleep(time.Second)
		r.stop()
		before := l.surveys
		lead(t, c, l)
		sleep(time.Minute)
		accepted, err := (&follower{ConfigMap: &ConfigMap{Client: c, Namespace: "kube-system"}}).getAccepted(t.Context())
		if err != nil || len(accepted.Data) != 1 || stored(c) != doc("lan") || l.surveys != before {
			t.Errorf("%d more surveys, error %v, stored: %v", l.surveys-before, err, accepted.Data)
		}
	})
}

func TestFileCannotHaveHostParts(t *testing.T) {
	k := NewReconciler(&File{}, &target{}, slog.New(slog.DiscardHandler))
	if err := k.offer(t.Context(), []byte(hostPartsDocument), nil); !errors.Is(err, config.ErrHostPartsInFile) {
		t.Errorf("got %v", err)
	}
}

func TestWaitingPoolGetsOneWarningForEachReason(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, l := newClient(configMap(config.UserConfigMap, hostPartsDocument)), &lan{}
		r := lead(t, c, l)
		for _, address := range []string{"192.168.1.1/24", "192.168.2.1/32", "192.168.1.1/24"} {
			sleep(time.Minute)
			l.renumber(address)
		}
		sleep(time.Minute)
		got := r.events.With("Warning SubnetWaiting")
		if len(got) != 2 || !strings.Contains(got[0], `pool "lan" (IPv4): nobody answers`) || !strings.Contains(got[1], "lost or deprecated 192.168.1.0/24") {
			t.Errorf("events: %q", got)
		}
	})
}
