package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/detector"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/gossip"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/observe/kube"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/status"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const (
	// The bounds of the backoff while the gossip cannot start.
	minJoinRetryDelay = 200 * time.Millisecond
	maxJoinRetryDelay = 5 * time.Second

	apiTimeout   = 10 * time.Second // for reading the cluster's identity
	leaveTimeout = 3 * time.Second  // for notifying the members that this announcer is stopping

	// joinGrace is how long the loop waits after the gossip has started. Members are discovered one
	// by one, and an election among only some of them would take addresses from the rest.
	joinGrace = 300 * time.Millisecond
)

var (
	errStarting = errors.New("the gossip to start")
	errJoining  = errors.New("the other announcers to answer")
)

// gossipOptions contains the dependencies of a gossipRunner. All fields but secret are required.
type gossipOptions struct {
	node        string
	api         *kube.API
	cluster     *kube.Watcher
	secret      *kube.Secret // contains the keys; nil for unencrypted gossip
	host        Host
	labelSuffix string        // appended to the cluster label
	rekey       chan struct{} // signals that the Secret has changed; capacity 1
	notify      func()
	shutdown    func() // stops the announcer like SIGTERM, so that its supervisor restarts it
	log         *slog.Logger
}

// gossipRunner starts and runs the gossip. It waits indefinitely for the prerequisites: the
// configuration, this node's IP, the cluster's identity and the keys. Until then the loop treats
// the membership like any other source that has not synced.
type gossipRunner struct {
	o gossipOptions

	mu           sync.Mutex
	members      *gossip.Members // nil until the gossip has started
	waiting      error           // why the membership is not usable yet; nil once it is
	needsRestart []string        // see NeedsRestart
}

func newGossipRunner(o gossipOptions) *gossipRunner {
	return &gossipRunner{o: o, waiting: errStarting}
}

// Run starts the gossip, retrying until its prerequisites are available, and runs it until ctx is
// cancelled. It does not notify the members of the shutdown; leave does.
func (g *gossipRunner) Run(ctx context.Context) error {
	retry := minJoinRetryDelay
	for {
		o, err := g.knownOptions()
		if err == nil {
			var members *gossip.Members
			members, err = g.start(ctx, o)
			if err == nil {
				return g.runMembers(ctx, members, o)
			}
			retry = min(2*retry, maxJoinRetryDelay)
		}
		g.set(nil, err)
		select {
		case <-ctx.Done():
			return nil
		case <-g.o.rekey:
		case <-time.After(retry):
		}
	}
}

// runMembers runs the started gossip until ctx is cancelled. It applies key changes, and watches
// for settings that differ from used, the options that the gossip started with.
func (g *gossipRunner) runMembers(ctx context.Context, members *gossip.Members, used gossip.Options) error {
	tasks, ctx := errgroup.WithContext(ctx)
	tasks.Go(func() error { return members.Run(ctx) })
	tasks.Go(func() error {
		g.watchSettings(ctx, used)
		return nil
	})
	tasks.Go(func() error {
		for {
			select {
			case <-ctx.Done():
				return nil
			case <-g.o.rekey:
				g.changeKeys(members)
			}
		}
	})
	return tasks.Wait()
}

// changeKeys loads the gossip keys from the Secret into members. If the new keys are invalid, it
// logs a warning and keeps the current keys.
func (g *gossipRunner) changeKeys(members *gossip.Members) {
	keys, err := g.keys()
	if err == nil {
		err = members.SetKeys(keys)
	}
	if err != nil {
		g.o.log.Warn("gossip keys refused, keeping the current ones", "err", err)
	}
}

// start completes o with the keys and the cluster's identity from the API server, and starts the
// gossip. The loop may use the membership after joinGrace.
func (g *gossipRunner) start(ctx context.Context, o gossip.Options) (*gossip.Members, error) {
	if err := g.fillFromAPI(ctx, &o); err != nil {
		return nil, err
	}
	members, err := gossip.New(o)
	if err != nil {
		return nil, fmt.Errorf("start gossip: %w", err)
	}
	g.set(members, errJoining)
	time.AfterFunc(joinGrace, func() {
		g.set(members, nil)
		g.o.notify()
	})
	g.o.log.Info("gossip started", "address", o.Address, "port", o.Port, "cluster", o.Label, "keys", len(o.Keys),
		"largeCluster", o.LargeCluster)
	return members, nil
}

func (g *gossipRunner) set(members *gossip.Members, waiting error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.members, g.waiting = members, waiting
}

// knownOptions returns the gossip options that follow from the configuration and the Nodes, or an
// error that names the missing input.
func (g *gossipRunner) knownOptions() (gossip.Options, error) {
	c, err := g.o.cluster.Config()
	if err != nil {
		return gossip.Options{}, errStarting // package kube reports the missing configuration
	}
	address, err := g.o.cluster.GossipAddress()
	if err != nil {
		return gossip.Options{}, fmt.Errorf("an address for the gossip: %w", err)
	}
	contacts, err := g.o.cluster.ContactsOf(address)
	if err != nil {
		return gossip.Options{}, fmt.Errorf("the addresses of the other nodes: %w", err)
	}
	return gossip.Options{
		Name:      g.o.node,
		Address:   address,
		Port:      c.Membership.Port,
		Detection: c.Membership.Detection,
		Contacts:  func() (map[string]netip.Addr, error) { return g.o.cluster.ContactsOf(address) },
		Hosts:     g.machines(),
		Network:   g.o.host.Gossip,
		Notify:    g.o.notify,
		Log:       g.o.log,

		LargeCluster: len(contacts) > config.SmallCluster,
	}, nil
}

// machines returns the settings for monitoring other nodes by ping, or nil if this host cannot send
// pings.
func (g *gossipRunner) machines() *gossip.Hosts {
	if g.o.host.Echo == nil {
		return nil
	}
	return &gossip.Hosts{Echo: g.o.host.Echo, StandIn: g.holdLimits}
}

// fillFromAPI adds the keys and the cluster's label to the options.
func (g *gossipRunner) fillFromAPI(ctx context.Context, o *gossip.Options) (err error) {
	if g.o.secret != nil {
		if o.Keys, err = g.keys(); err != nil {
			// Plugins of other releases match this text: see reports.Waiting.SecretLacksKey.
			return fmt.Errorf("the gossip key: %w", err)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, apiTimeout)
	defer cancel()
	namespace, err := g.o.api.Namespace(ctx, metav1.NamespaceSystem)
	if err != nil {
		return fmt.Errorf("the identity of the cluster: get namespace %s: %w", metav1.NamespaceSystem, err)
	}
	o.Label = string(namespace.UID) + g.o.labelSuffix // keeps two clusters in one network apart
	return nil
}

// keys returns the gossip keys from the Secret: first the primary key, which is used for sending,
// and then the other accepted keys, sorted by name.
func (g *gossipRunner) keys() ([][]byte, error) {
	data, err := g.o.secret.Data()
	if err != nil {
		return nil, err
	}
	if len(data[config.GossipSecretKey]) == 0 {
		// Plugins of other releases match this text: see reports.Waiting.SecretLacksKey.
		return nil, fmt.Errorf("the %s has no %s", g.o.secret, config.GossipSecretKey)
	}
	keys := [][]byte{data[config.GossipSecretKey]}
	for _, name := range slices.Sorted(maps.Keys(data)) {
		if name != config.GossipSecretKey {
			keys = append(keys, data[name])
		}
	}
	return keys, nil
}

// started returns the running gossip, or nil before it has started. The error is non-nil until the
// membership is usable, and names the reason.
func (g *gossipRunner) started() (*gossip.Members, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.members, g.waiting
}

// View returns the current membership, or an error that names what the gossip is still waiting for.
func (g *gossipRunner) View() (detector.View, error) {
	m, err := g.started()
	if err != nil {
		return detector.View{}, err
	}
	return m.View(), nil
}

// Stays reports whether this node should keep its addresses, through proxy ARP by other nodes, when
// this announcer exits.
func (g *gossipRunner) Stays() bool {
	m, _ := g.started()
	return m != nil && m.View().Holdable && g.holdLimits()[g.o.node].Duration > 0
}

// Publish gossips this announcer's state to the other members. It does nothing before the gossip
// has started.
func (g *gossipRunner) Publish(s detector.State) {
	if m, _ := g.started(); m != nil {
		m.Publish(s)
	}
}

// leave notifies the other members that this announcer is shutting down. A failure is only logged,
// because they detect the exit anyway.
func (g *gossipRunner) leave() {
	m, _ := g.started()
	if m == nil {
		return // the gossip never started
	}
	ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
	defer cancel()
	if err := m.Leave(ctx); err != nil {
		g.o.log.Warn("cannot notify the other announcers of this shutdown", "err", err)
	}
}

func (g *gossipRunner) stats() status.Gossip {
	m, _ := g.started()
	if m == nil {
		return status.Gossip{}
	}
	return status.Gossip(m.Stats())
}
