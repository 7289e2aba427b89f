package daemon

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/gossip"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// settingsCheckInterval is how often the running gossip is compared with its settings.
const settingsCheckInterval = time.Second

// watchSettings periodically compares the desired gossip settings with used, the settings in
// effect, and reports the changes that need a restart. It stops the announcer only if the host's
// gossip IP was replaced, because the announcer is then unreachable. Stopping for any other change
// would stop all announcers at once, leaving none to stand in.
func (g *gossipRunner) watchSettings(ctx context.Context, used gossip.Options) {
	tick := time.NewTicker(settingsCheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		wanted, err := g.knownOptions()
		if err != nil {
			continue
		}
		if g.addressReplaced(used.Address, wanted.Address) {
			g.o.log.Warn("node address changed, exiting to restart with the new one", "was", used.Address, "is", wanted.Address)
			g.o.shutdown()
			return
		}
		g.setNeedsRestart(differences(used, wanted))
	}
}

func (g *gossipRunner) addressReplaced(used, wanted netip.Addr) bool {
	return used != wanted && g.o.host.addressReplaced(used, wanted)
}

// differences describes each gossip setting in wanted that differs from the running settings in
// used, and therefore needs a restart.
func differences(used, wanted gossip.Options) []string {
	var changes []string
	differs := func(what string, was, is any) {
		if was != is {
			changes = append(changes, fmt.Sprintf("%s %v (runs with %v)", what, is, was))
		}
	}
	differs(debugapi.GossipPortChange, used.Port, wanted.Port)
	differs("membership.detection", used.Detection, wanted.Detection)
	differs(debugapi.GossipAddressChange, used.Address, wanted.Address)

	// The slower probes do no harm after a cluster has shrunk, and it may grow again.
	if wanted.LargeCluster && !used.LargeCluster {
		changes = append(changes, fmt.Sprintf("the slower gossip for more than %d Nodes", config.SmallCluster))
	}
	return changes
}

func (g *gossipRunner) setNeedsRestart(changes []string) {
	g.mu.Lock()
	known := slices.Equal(g.needsRestart, changes)
	g.needsRestart = changes
	g.mu.Unlock()
	if !known && len(changes) > 0 {
		g.o.log.Warn("restart the announcers to apply a change", "change", strings.Join(changes, ", "))
	}
}

// NeedsRestart describes the changed gossip settings that take effect only after a restart.
func (g *gossipRunner) NeedsRestart() []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.needsRestart
}
