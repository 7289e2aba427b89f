// Package daemon assembles an announcer from its components, and runs it.
//
// Given the user's [Options] and a [Host], it connects the watchers, the gossip, the probes, the
// speakers and the status pages to the reconcile loop of package announcer, and runs them until the
// context is cancelled. [Serve] does this on the real host, and [Run] on any Host, including a
// simulated host.
//
// Read Run in daemon.go first. Most other files are adapters between components. A new way to
// announce is wired in speakers.go.
package daemon

import (
	"context"
	"log/slog"

	"golang.org/x/sync/errgroup"

	"github.com/ccm-baremetal/ccm-baremetal/internal/nodereport"
	"github.com/ccm-baremetal/ccm-baremetal/internal/version"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/datapath"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/prober"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/statefile"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/observe/kube"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/status"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Options contains the user's settings. Node, Namespace and Log are required.
type Options struct {
	Node               string
	Namespace          string // namespace of the accepted ConfigMap and the Secrets
	ConfigFile         string // if empty, the accepted ConfigMap is read
	StateFile          string // records this node's starts and failures; optional
	InsecureMembership bool   // gossip in clear text
	ObserveOnly        bool   // dry run: elect owners, but announce and write nothing
	Datapath           bool   // maintain the nftables rules
	FRRDir             string // directory shared with FRR
	FRRK8sNamespace    string
	Log                *slog.Logger
}

// stateFilePath returns the path of the state file, or "" in a dry run, which must not touch the
// node's file.
func (o Options) stateFilePath() string {
	if o.ObserveOnly {
		return ""
	}
	return o.StateFile
}

// gossipLabel returns the suffix for the gossip's cluster label. It is non-empty only in a dry run,
// which keeps dry-run announcers from joining real announcers.
func (o Options) gossipLabel() string {
	if o.ObserveOnly {
		return observersLabel
	}
	return ""
}

// notifier lets components, which are built before the loop, trigger a reconcile pass.
// Notifications that arrive while the loop is busy are coalesced.
type notifier chan struct{}

func (n notifier) notify() {
	select {
	case n <- struct{}{}:
	default:
	}
}

// Run runs a complete announcer on h until ctx is cancelled, and then hands its addresses over.
func Run(ctx context.Context, o Options, h Host) error {
	// stopping is cancelled when the handover begins. The tasks' contexts last until it has ended.
	stopping, stop := context.WithCancel(ctx)
	defer stop()
	log := o.Log
	trigger, podTrigger := make(notifier, 1), make(notifier, 1)

	// Inputs: interfaces, the cluster, this node's history and the members.
	linkWatcher := h.WatchLinks(trigger.notify)
	cluster := newClusterWatcher(o, h, linkWatcher, trigger.notify, podTrigger.notify)
	stateFile, history := statefile.Open(o.stateFilePath(), log)
	eventJournal := openJournal(o)
	membersChanged := new(nodereport.Signal)
	notifyAll := func() {
		trigger.notify()
		membersChanged.Notify()
	}
	gossip, followKeys := newGossip(o, h, gossipOptions{cluster: cluster, shutdown: stop, notify: notifyAll})

	// Outputs: speakers, probes and the nftables rules.
	speaker, router := newSpeakers(o, h, cluster, trigger.notify)
	defer speaker.Close()
	defer router.Close()
	probes := newProbes(o, h, prober.Options{
		Links: linkWatcher.Table, ReversePath: kube.ReversePath, Kubelet: cluster.Kubelet, Pods: cluster.Pods, ReadyPods: cluster.ReadyPods,
		Answering: speaker.Answering, Release: gossip.release, Notify: trigger.notify, GoneChanged: notifyAll,
	})
	dead := &deadNodes{gossip: gossip, probes: probes, changed: membersChanged}
	tableOptions := datapath.Options{Notify: trigger.notify, Log: log, Stopping: stopping.Done(), LastStop: history.LastStop()}
	table := newDatapathTable(tableOptions, h, cluster, probes.tcp, dead)

	// Reports: events, conditions and the status pages.
	events, conditions := newReporters(o.Node, h.API, cluster, table, log)
	subnets := subnetReporter{node: o.Node, links: linkWatcher.Table, keys: gossip.signingKeys}
	page, observe := newStatus(statusSources{
		node:        o.Node,
		observeOnly: o.ObserveOnly,
		stopping:    stopping.Done(),
		cluster:     cluster,
		gossip:      gossip,
		speaker:     speaker,
		router:      router,
		events:      events,
		conditions:  conditions,
		log:         log,
		dead:        dead,
		journal:     eventJournal,
		probes:      probes,
		table:       table,
		subnets:     subnets,
	})
	others := announcerProbe{tcp: probes.tcp, gossip: gossip.knownOptions, status: h.Public.Addr()}

	// The loop, which connects them.
	watchedRouter := &sessionWatch{routers: router, journal: eventJournal, notify: trigger.notify, log: log}
	loop := announcer.New(announcer.Options{
		Source:          sources{cluster.With(gossip), probes, watchedRouter, o.ObserveOnly},
		Speakers:        []announcer.Speaker{speaker},
		Router:          watchedRouter,
		Trigger:         trigger,
		Pods:            announcer.PodChanges{Trigger: podTrigger, Services: cluster.PodChanges, Amend: table.amend},
		Publish:         gossip.Publish,
		KeepsAddresses:  gossip.Stays,
		Forwarded:       probes.forwarded(),
		DatapathStarted: table.started,
		BeforeSpeaking:  table.awaitProgram,
		AfterPass: func(p announcer.Pass) {
			cluster.NoteReturns(p.Snapshot.Returns)
			cluster.NoteMembers(p.Snapshot.Members)
			dead.observe(p)
			probes.observe(p)
			table.observe(p)
			observe(p)
		},
		History:      history,
		Remember:     stateFile.Save,
		Boot:         stateFile.Boot(),
		RememberBoot: stateFile.SaveBoot,
		Log:          log,
	})
	log.Info("starting", "node", o.Node, "version", version.String(), "observeOnly", o.ObserveOnly)
	return runUntilLeft(stopping, loop, gossip,
		linkWatcher.Run, cluster.Run, followKeys, gossip.Run, events.Run, conditions.Run, stateFile.Run, eventJournal.Run,
		probes.run, table.run, watchedRouter.Run,
		func(ctx context.Context) error { return serveStatus(ctx, stopping, page, h) },
		func(ctx context.Context) error { return page.ProbeMissing(ctx, others.mayRun) },
	)
}

// newClusterWatcher creates the watcher for API objects and the configuration. The watcher triggers
// a reconcile pass when they change.
func newClusterWatcher(o Options, h Host, links kube.Links, notify, notifyPods func()) *kube.Watcher {
	return kube.New(kube.Options{
		Node: o.Node, API: h.API, Namespace: o.Namespace, File: o.ConfigFile, Links: links, Notify: notify, Log: o.Log,
		DryRun: o.ObserveOnly, Dial: h.Dial, NotifyPods: notifyPods,
	})
}

// newGossip creates the gossip runner from g, which it completes from o and h. It also returns a
// task that watches the Secret with the gossip keys. The task does nothing if gossip is
// unencrypted.
func newGossip(o Options, h Host, g gossipOptions) (*gossipRunner, func(context.Context) error) {
	rekey := make(notifier, 1)
	g.node = o.Node
	g.labelSuffix = o.gossipLabel()
	g.log = o.Log
	g.host = h
	g.api = h.API
	g.rekey = rekey
	if o.InsecureMembership {
		return newGossipRunner(g), func(context.Context) error { return nil }
	}
	g.secret = g.cluster.NewSecret(config.GossipSecret, rekey.notify)
	return newGossipRunner(g), g.secret.Run
}

// newReporters creates the writers for events and for the Announced condition of Services.
func newReporters(node string, api *kube.API, cluster *kube.Watcher, table datapathTable, log *slog.Logger) (*status.Events, *status.Conditions) {
	sink := conditionSink{api, cluster}
	events := status.NewEvents(status.EventOptions{
		Node: node, Sink: eventSink{api}, UID: cluster.UID, Observed: sink.observed, Log: log,
	})
	return events, status.NewConditions(status.ConditionOptions{
		Observed: sink.observed, Write: sink.write, Warn: events.Warn, EgressWorks: table.egressWorks, Log: log,
	})
}

// serveStatus serves page on h's listeners until ctx is cancelled or one of them fails. The public
// port closes sooner, when stopping is cancelled. Controllers mark no pods while that port accepts
// connections, and in a reboot the pods are dead up to 22 s before the BGP sessions are closed. So an
// exiting announcer is no evidence that its node works, and other nodes probe the kubelet instead.
func serveStatus(ctx, stopping context.Context, page *status.Status, h Host) error {
	servePublic := endingWith(stopping, func(ctx context.Context) error { return page.ServePublic(ctx, h.Public) })
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return servePublic(ctx) })
	g.Go(func() error { return page.ServeDebug(ctx, h.Debug) })
	g.Go(func() error { return serveLiveness(ctx, page, h.Liveness) })
	return g.Wait()
}

// runUntilLeft runs loop and tasks until ctx is cancelled or one of them fails. The tasks' context
// outlives ctx, because the loop needs them for its handover. It is cancelled after this node has
// left the gossip.
func runUntilLeft(ctx context.Context, loop *announcer.Announcer, gossip *gossipRunner, tasks ...func(context.Context) error) error {
	tasksCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	g, tasksCtx := errgroup.WithContext(tasksCtx)
	for _, task := range tasks {
		g.Go(func() error { return task(tasksCtx) })
	}
	g.Go(func() error {
		defer stop()
		err := endingWith(ctx, loop.Run)(tasksCtx)
		gossip.leave()
		return err
	})
	return g.Wait()
}

// endingWith returns a task that runs task until its own context or stopping is cancelled.
func endingWith(stopping context.Context, task func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		taskCtx, cancel := context.WithCancel(stopping)
		defer cancel()
		defer context.AfterFunc(ctx, cancel)()
		return task(taskCtx)
	}
}
