package daemon

import (
	"context"
	"log/slog"
	"net/netip"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/healthcheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/prober"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/observe/kube"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/datapath"
)

// datapathTable exposes the nftables reconciler to the other components. If the nftables rules are
// disabled, run and observe do nothing and the other fields are nil.
type datapathTable struct {
	run     func(context.Context) error
	observe func(announcer.Pass)
	started func() bool
	works   func() bool
	report  func() *debugapi.Datapath
	traffic func() debugapi.Traffic
}

// newDatapathTable creates the reconciler for the nftables rules, or a stub if h has no Datapath.
// ctx is cancelled at SIGTERM.
func newDatapathTable(ctx context.Context, h Host, cluster *kube.Watcher, tcp *prober.TCP, tracker *deadNodes, notify func(), log *slog.Logger) datapathTable {
	if h.Datapath == nil {
		return datapathTable{run: func(context.Context) error { return nil }, observe: func(announcer.Pass) {}}
	}
	dead := datapath.DeadOptions{Backends: cluster.Backends, Pinger: h.DeadEcho, OthersDue: tracker.othersDue}
	dead.Probe = func(ctx context.Context, targets []netip.AddrPort) func() []healthcheck.PortResult {
		return tcp.Start(ctx, prober.DeadPod, targets)
	}
	dead.Gone = func() map[string]bool {
		nodes, _ := tracker.findings() // empty until the gossip has started
		names := map[string]bool{}
		for name := range nodes {
			names[name] = true
		}
		return names
	}
	reconciler := datapath.New(datapath.Options{Host: h.Datapath, Pinger: h.DatapathEcho, Dead: dead, Notify: notify, Log: log, Stopping: ctx.Done()})
	observe := func(p announcer.Pass) { reconciler.Observe(p.Snapshot, p.Verdicts) }
	return datapathTable{reconciler.Run, observe, reconciler.Started, reconciler.Works, reconciler.Report, reconciler.Traffic}
}
