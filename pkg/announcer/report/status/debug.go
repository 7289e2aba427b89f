package status

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

// Aliases for the debug page types that this package uses.
type (
	Plan       = debugapi.Plan
	Move       = debugapi.Move
	HostLink   = debugapi.HostLink
	Layer2     = debugapi.Layer2
	Layer2Link = debugapi.Layer2Link
	Frames     = debugapi.Frames
	Conflict   = debugapi.Conflict
	Withheld   = debugapi.Withheld
	BGPSession = debugapi.BGPSession
)

// Plan returns the content of /debug/plan: the inputs and results of the last reconcile pass, and
// the current state of the speakers and the host.
func (s *Status) Plan() Plan {
	last := s.last.Load()
	p := Plan{
		Time:     last.Started,
		Document: s.o.Document(),
		World:    last.Snapshot,
		Verdicts: last.Verdicts,
		LeftOut:  s.o.LeftOut(),
		Layer2:   s.o.Layer2(),
		BGP:      s.o.BGP(),

		ObserveOnly: s.o.ObserveOnly,
		Moves:       s.moves.newest(),
		Host:        s.o.Host(),
		Conntrack:   s.o.Conntrack(),

		NeedsRestart: s.o.NeedsRestart(),
		Datapath:     s.datapath(),
		Version:      s.o.Version,
		Outages:      s.o.Outages(),

		VirtualMachine: s.o.VirtualMachine,
	}
	p.Orders = delayedOrders(last)
	p.World.Node = s.o.Node // also before the first snapshot
	for _, a := range s.o.Answering() {
		a.Peers = nil // identical for all addresses, and already shown with the members
		p.Answering = append(p.Answering, a)
	}
	if last.Err != nil {
		p.Error = last.Err.Error()
	}
	select {
	case <-s.o.Stopping:
		p.Stopping = true
	default:
	}
	return p
}

// delayedOrders returns the orders for the addresses that this node probes for first, or does not
// announce although it was elected.
func delayedOrders(p *Pass) (orders []debugapi.Order) {
	for i, o := range p.Orders {
		elected := p.Verdicts[i].Answerer() == p.Snapshot.Node
		answers := o.Action == plan.Answer || o.Action == plan.StandIn
		if o.Action.ProbesFirst() || elected && !answers {
			orders = append(orders, debugapi.Order{Address: o.Address, Action: o.Action, Row: o.Name, Why: o.Why})
		}
	}
	return orders
}

// servePlan writes the plan as JSON, or with ?format=text as a table. See also debugapi.NodeScope.
func (s *Status) servePlan(w http.ResponseWriter, r *http.Request) {
	p := s.Plan()
	out := bufio.NewWriter(w)
	switch format := r.FormValue("format"); format {
	case "text":
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		writeText(out, p)
	case "", "json":
		w.Header().Set("Content-Type", "application/json")
		if debugapi.HasNodeScope(r.URL.RawQuery) {
			_ = json.NewEncoder(out).Encode(debugapi.ShortPlan{Summary: new(p.Summary())}) // Flush has the error
		} else {
			writeJSON(out, p)
		}
	default:
		http.Error(w, fmt.Sprintf("unknown format %q: json or text", format), http.StatusBadRequest)
		return
	}
	if err := out.Flush(); err != nil {
		s.o.Log.Debug("debug page not written", "err", err)
	}
}

// writeText writes p to w as human-readable text.
func writeText(w io.Writer, p Plan) {
	if p.ObserveOnly {
		fmt.Fprintln(w, "only observing: nothing is announced, and this page shows what would be announced")
	}
	if p.Error != "" {
		fmt.Fprintf(w, "the last pass failed: %s\n", p.Error)
	}
	fmt.Fprint(w, plan.Table(p.Verdicts))
	for _, o := range p.Orders {
		fmt.Fprintf(w, "delayed: for %s, %s %s\n", o.Address, p.World.Node, o)
	}
	writeLayer2(w, p.Layer2)
}
