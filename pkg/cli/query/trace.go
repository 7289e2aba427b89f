package query

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/input"
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/replay"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const (
	maxTraceEvents = 100_000
	maxTraceBytes  = 16 << 20
	maxTraceErrors = 100 // further errors are not reported
)

// replayed is the result of simulate --trace. Changing a JSON key is an API change. Lists are never
// null.
type replayed struct {
	Addresses int          `json:"addresses"` // the number of IPs that have an owner
	Events    int          `json:"events"`
	Settle    string       `json:"settle"` // membership.settle
	Moves     []timedMove  `json:"moves"`
	PlainHash int          `json:"plainHash"` // moves without stand-ins and settling
	ByAddress []moveCounts `json:"byAddress"` // the IPs that move in either replay
}

// timedMove is a move, with its time since the start of the trace.
type timedMove struct {
	At      string     `json:"at"` // as time.Duration prints it
	Address netip.Addr `json:"address"`
	From    string     `json:"from"` // empty for no node
	To      string     `json:"to"`   // empty for no node
}

// moveCounts is how often one address moves.
type moveCounts struct {
	Address   netip.Addr `json:"address"`
	Moves     int        `json:"moves"`
	PlainHash int        `json:"plainHash"`
}

// replayTrace replays the restarts, stalls and outages in file against the nodes and IPs in p. It
// counts the resulting moves twice: with the cluster's configuration, and with plain hashing for
// comparison.
func replayTrace(p debugapi.Plan, file string) (replayed, error) {
	s, err := p.Snapshot()
	if err != nil {
		return replayed{}, err
	}
	text, err := input.Read(file, nil, maxTraceBytes)
	if err != nil {
		return replayed{}, fmt.Errorf("--trace: %w", err)
	}
	trace := replay.Trace{Sync: replay.Sync}
	trace.Detection, trace.PingDetection = replay.DetectionTimes(s.Config.Membership.Detection)
	for _, m := range s.Members {
		trace.Nodes = append(trace.Nodes, m.Name)
	}
	for _, v := range plan.Decide(s) {
		if v.Owner != "" {
			trace.Addresses = append(trace.Addresses, v.Address)
			trace.Homes = append(trace.Homes, config.Home{Address: v.Address, Node: v.Home})
		}
	}
	if trace.Events, err = parseTrace(string(text), trace.Nodes); err != nil {
		return replayed{}, fmt.Errorf("--trace: %s: %w", file, err)
	}
	settle := s.Config.Membership.Settle
	out := replayed{Addresses: len(trace.Addresses), Events: len(trace.Events), Settle: settle.String(), Moves: []timedMove{}, ByAddress: []moveCounts{}}
	moves := replay.Moves(trace, replay.Rule{Settle: settle, StandIn: s.Config.Membership.StandIn})
	trace.Homes = nil
	plain := replay.Moves(trace, replay.Rule{})
	for _, m := range moves {
		out.Moves = append(out.Moves, timedMove{m.At.String(), m.Address, m.From, m.To})
	}
	out.PlainHash = len(plain)
	often, plainly := byAddress(moves), byAddress(plain)
	for _, address := range trace.Addresses {
		if n, p := often[address], plainly[address]; n+p > 0 {
			out.ByAddress = append(out.ByAddress, moveCounts{address, n, p})
		}
	}
	return out, nil
}

// byAddress counts the moves of each address.
func byAddress(moves []replay.Move) map[netip.Addr]int {
	counts := map[netip.Addr]int{}
	for _, m := range moves {
		counts[m.Address]++
	}
	return counts
}

// parseTrace parses lines such as "1h5m n1 restart 4s", which must name one of nodes. It skips
// blank lines and # comments, and reports all errors together with their line numbers.
func parseTrace(text string, nodes []string) ([]replay.Event, error) {
	var events []replay.Event
	var errs []error
	number := 0
	for line := range strings.Lines(text) {
		number++
		line, _, _ = strings.Cut(line, "#")
		fields := strings.Fields(line)
		if len(fields) == 0 {
			continue
		}
		e, err := parseEvent(fields, nodes)
		if err != nil {
			if len(errs) == maxTraceErrors {
				return nil, errors.Join(append(errs, fmt.Errorf("line %d: further errors are not shown", number))...)
			}
			errs = append(errs, fmt.Errorf("line %d: %w", number, err))
		}
		events = append(events, e)
	}
	if len(events) > maxTraceEvents {
		errs = append(errs, fmt.Errorf("%d events are more than %d", len(events), maxTraceEvents))
	}
	if len(events) == 0 {
		errs = append(errs, errors.New(`no events; each is a line such as "1h5m n1 restart 4s"`))
	}
	return events, errors.Join(errs...)
}

func parseEvent(fields, nodes []string) (replay.Event, error) {
	if len(fields) != 4 {
		return replay.Event{}, fmt.Errorf(`%q is not TIME NODE restart|stall|outage DURATION, for example "1h5m n1 restart 4s"`, sanitize.Short(strings.Join(fields, " ")))
	}
	at, atErr := time.ParseDuration(fields[0])
	long, longErr := time.ParseDuration(fields[3])
	kind := replay.Kind(fields[2])
	var errs []error
	errorIf := func(bad bool, format string, args ...any) {
		if bad {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	errorIf(atErr != nil || at < 0, "%s is not a time since the start, such as 1h5m", sanitize.Quote(fields[0]))
	errorIf(!slices.Contains(nodes, fields[1]), "there is no live announcer on %s", sanitize.Short(fields[1]))
	errorIf(kind != replay.Restart && kind != replay.Stall && kind != replay.Outage, "%s is not restart, stall or outage", sanitize.Quote(fields[2]))
	errorIf(longErr != nil || long <= 0, "%s is not a positive duration, such as 4s", sanitize.Quote(fields[3]))
	return replay.Event{At: at, Node: fields[1], Kind: kind, Duration: long}, errors.Join(errs...)
}

// Print prints the total number of moves, the number for each IP, and then each move.
func (r replayed) Print(w io.Writer) {
	fmt.Fprintf(w, "%s of %s in %s, settling for %s; %d without stand-ins and settling\n",
		output.Count(len(r.Moves), "move", "moves"), output.Addresses(r.Addresses), output.Count(r.Events, "event", "events"), r.Settle, r.PlainHash)
	if len(r.ByAddress) == 0 {
		return
	}
	output.Table(w, "ADDRESS\tMOVES\tPLAIN HASH", r.ByAddress, func(a moveCounts) string {
		return fmt.Sprintf("%s\t%d\t%d", a.Address, a.Moves, a.PlainHash)
	})
	if len(r.Moves) > 0 {
		output.Table(w, "\nAT\tADDRESS\tFROM\tTO", r.Moves, func(m timedMove) string {
			return fmt.Sprintf("%s\t%s\t%s\t%s", m.At, m.Address, cmp.Or(m.From, "nobody"), cmp.Or(m.To, "nobody"))
		})
	}
}
