package daemon

import (
	"context"
	"log/slog"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/datapath"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/debugpage"
)

// table is what the other parts call of the nftables table. Without one, works and report are nil.
type table struct {
	run     func(context.Context) error
	observe func(announcer.Pass)
	works   func() bool
	report  func() *debugpage.Datapath
}

func newTable(h Host, kick func(), log *slog.Logger) table {
	if h.Datapath == nil {
		return table{run: func(context.Context) error { return nil }, observe: func(announcer.Pass) {}}
	}
	k := datapath.New(datapath.Options{Host: h.Datapath, Echo: h.DatapathEcho, Kick: kick, Log: log})
	return table{k.Run, func(p announcer.Pass) { k.Observe(p.Snapshot, p.Verdicts) }, k.Works, k.Report}
}
