package datapath

import (
	"errors"
	"net/netip"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/nft"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/datapath/decide"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/datapath/tcx"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// tcxProgram keeps the tcx program in step with the nftables rules, on a node that runs Cilium, or
// Calico in eBPF mode.
type tcxProgram struct {
	loaded     tcx.Program
	interfaces hostInterfaces

	runs bool  // the program is attached to every interface that needs it
	err  error // why it does not run; nil if the node does not need it
}

// set updates the program. configure is called only if the node needs it.
func (c *tcxProgram) set(configure func(*hostInterfaces) tcx.Config) {
	if errors.Is(c.err, tcx.ErrUnavailable) {
		return
	}
	listErr := c.interfaces.update() // Maintain repeats a failed update
	if c.interfaces.links == nil {
		c.loaded.Close()
		c.runs, c.err = false, listErr
		return
	}
	c.err = c.loaded.Set(configure(&c.interfaces))
	c.runs = c.err == nil
}

// outdated reports whether set is needed although the nftables rules have not changed.
func (c *tcxProgram) outdated() bool { return c.err != nil || c.interfaces.changed() }

func (c *tcxProgram) close() {
	c.loaded.Close()
	c.interfaces.close()
}

// noteInstalled records from which table the rules of family f were written, after a write that has
// returned err. A failed write leaves the earlier rules in effect, until they are deleted or expire.
func (k *Kernel) noteInstalled(f nft.Family, now time.Time, err error) {
	age := now.Sub(k.renewed) + maintainInterval // at the next call
	switch {
	case err == nil:
		k.installed[f] = k.want
	case k.installed[f] == nil, age >= nodePortTimeout, !k.ip[f].Intact():
		delete(k.installed, f)
	case age >= elementTimeout:
		withoutEntries := *k.installed[f]
		withoutEntries.Entries = nil
		k.installed[f] = &withoutEntries
	}
}

// stopPunting must be called before k.want is written. It stops the program from punting packets that
// the new rules would reset instead of relaying them. Cilium may be able to serve those packets.
func (k *Kernel) stopPunting() {
	if k.program.runs {
		k.program.set(k.programConfig)
	}
}

// programConfig returns the program's configuration. It includes only what the installed rules handle,
// because without them a punted packet would reach the host's own sockets.
func (k *Kernel) programConfig(host *hostInterfaces) tcx.Config {
	c := tcx.Config{Own: host.own, Filters: map[config.Family]*decide.Filter{}, Noted: map[netip.Addr]bool{}}
	shared := k.want // for the fields that both families share
	for _, f := range families() {
		if installed := k.installed[f]; installed != nil && k.ip[f].layout.Has(mapRestrictedPorts) {
			c.Filters[familyOf(f)] = installed.Filters[familyOf(f)]
			shared = installed
		}
	}
	c.Interfaces, c.Cluster, c.NodeMACs = host.filtered(shared.Links), shared.Cluster, shared.NodeMACs
	for _, e := range k.want.Entries {
		if e.Task != decide.Ignore {
			c.Noted[e.Address] = e.Task == decide.Punt && e.First.IsValid() && k.relays(e.Address)
			c.NeedsNotes = c.NeedsNotes || e.NeedsNotes
		}
	}
	return c
}

// relays reports whether the installed rules relay the packets of an IP to another node.
func (k *Kernel) relays(address netip.Addr) bool {
	f := nft.FamilyOf(address)
	installed := k.installed[f]
	if installed == nil || !k.ip[f].layout.Has(setRelayed) {
		return false
	}
	at, found := installed.FindEntry(address)
	return found && installed.Entries[at].First.IsValid()
}

// awaitTimeout limits the wait in Reconciler.AwaitProgram, during which the announcer reacts to nothing.
const awaitTimeout = 500 * time.Millisecond

// AwaitProgram must be called before this node announces the IPs that it has won in a reconcile pass. If
// the tcx program is about to punt packets for one of them, AwaitProgram calls Observe and waits for the
// update. Cilium would reset each connection whose packet arrived earlier.
func (rec *Reconciler) AwaitProgram(s plan.Snapshot, verdicts []plan.Verdict, changes []plan.Change) {
	rec.mu.Lock()
	waits := rec.limits.programDrains() && rec.table.BeginsToPunt(s, verdicts, changes)
	rec.mu.Unlock()
	if !waits {
		return
	}
	rec.Observe(s, verdicts)
	timeout := time.After(awaitTimeout)
	for rec.isBehind() {
		select {
		case <-rec.stepped:
		case <-timeout:
			rec.o.Log.Warn("announcing an IP before the eBPF program is updated, so connections may be reset", "waited", awaitTimeout)
			return
		}
	}
}

func (rec *Reconciler) isBehind() bool {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	return rec.behind()
}

func (rec *Reconciler) programDrains() bool {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	return rec.limits.programDrains()
}
