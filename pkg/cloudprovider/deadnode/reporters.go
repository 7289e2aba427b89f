package deadnode

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/nodereport"
)

const (
	// maxReporters is how many announcers a replica polls. One report is enough, but any single
	// announcer may be restarting or on the dead node.
	maxReporters = 3

	// outageWarningDelay is how long all announcers must be unreachable before a warning is logged.
	outageWarningDelay = time.Minute
)

// A candidate is an announcer that can be polled for dead-node reports.
type candidate struct {
	node    string
	address netip.AddrPort
	failed  time.Time // when polling it last failed; zero if never
}

// A pollResult is the reason why polling an announcer stopped.
type pollResult struct {
	node string
	err  error
}

// pollReporters long-polls up to maxReporters announcers for dead-node reports, until ctx is
// cancelled. It replaces an announcer whose poll fails.
func (m *Marker) pollReporters(ctx context.Context) {
	transport := &http.Transport{DialContext: m.o.Dial, IdleConnTimeout: time.Minute}
	defer transport.CloseIdleConnections()
	var tasks sync.WaitGroup
	defer tasks.Wait()
	client := nodereport.Client{Transport: transport, Keys: m.o.Keys}
	polled := map[string]bool{}      // the nodes that are polled now
	failed := map[string]time.Time{} // when the last poll of each node ended
	ended := make(chan pollResult, maxReporters)
	outage := outage{lastHealthy: time.Now()}
	for sleep(ctx, scanInterval) {
		for len(ended) > 0 {
			h := <-ended
			delete(polled, h.node)
			failed[h.node] = time.Now()
			outage.last = h
		}
		candidates := m.candidates(failed)
		outage.observe(m.o.Log, m.evidence.reporterCount() > 0 || len(candidates) == 0)
		clear(failed) // forgets deleted Nodes
		for _, c := range candidates {
			failed[c.node] = c.failed
			if len(polled) < maxReporters && !polled[c.node] && time.Since(c.failed) > scanInterval {
				polled[c.node] = true
				tasks.Go(func() { ended <- pollResult{c.node, m.poll(ctx, client, c)} })
			}
		}
	}
}

// candidates returns the announcers on Ready nodes, in the order in which to poll them. Announcers
// whose port is open come first. Within each group they are sorted by their last failure in failed,
// oldest first.
func (m *Marker) candidates(failed map[string]time.Time) []candidate {
	nodes, _ := m.watched()
	var open, others []candidate
	for _, n := range nodes {
		p := m.evidence.machine(n.Name).port
		c := candidate{node: n.Name, address: netip.AddrPortFrom(p.address.Addr(), m.o.AnnouncerPort), failed: failed[n.Name]}
		switch {
		case !ready(n) || !p.address.IsValid():
		case p.announcer:
			open = append(open, c)
		default:
			others = append(others, c)
		}
	}
	for _, list := range [][]candidate{open, others} {
		rand.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
		slices.SortStableFunc(list, func(a, b candidate) int { return a.failed.Compare(b.failed) })
	}
	return append(open, others...)
}

// poll long-polls one announcer and records its dead-node reports until a request fails. It returns
// nil if marking is turned off.
func (m *Marker) poll(ctx context.Context, client nodereport.Client, c candidate) error {
	defer m.evidence.dropReport(c.node)
	var report nodereport.Report
	for nodes, _ := m.watched(); nodes != nil; nodes, _ = m.watched() {
		var err error
		if report, err = client.Next(ctx, c.address, report); err != nil {
			return err
		}
		m.evidence.setReport(c.node, report)
		if len(report.Dead) > 0 {
			wake(m.wakeProber)
			wake(m.wakePass)
		}
	}
	return nil
}

// An outage logs when reports from all announcers stop, and when they resume.
type outage struct {
	lastHealthy time.Time
	last        pollResult
	logged      bool
}

func (o *outage) observe(log *slog.Logger, healthy bool) {
	switch {
	case healthy && o.logged:
		log.Info("announcers report dead nodes again")
		fallthrough
	case healthy:
		o.lastHealthy = time.Now()
		o.logged = false
	case !o.logged && time.Since(o.lastHealthy) > outageWarningDelay:
		log.Warn("no announcer reports dead nodes, so their pods stay in Services until the Node is NotReady",
			"node", o.last.node, "err", o.last.err)
		o.logged = true
	}
}
