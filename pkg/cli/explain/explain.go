// Package explain adapts the commands of package query (explain, members, bgp and simulate) to the
// plugin. Those commands work on one announcer's report, and this package adds data from the API
// server and the other announcers.
package explain

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
	"github.com/ccm-baremetal/ccm-baremetal/internal/sourceranges"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/probecheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/servicecheck"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/gather"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/query"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/reports"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/timeline"
)

// Commands returns the plugin's explain, members, simulate and bgp commands.
func Commands(c *cluster.Cluster) []*cobra.Command {
	commands := query.Commands(query.Options{
		Program: cluster.Program,
		Source:  "the announcer on --node, or the first that responds, or a saved page (--file)",
		Pages:   func() query.Pages { return cluster.NewPages(c) },
		Names:   c.Names,
		Cluster: live{c},
	})
	for _, cmd := range commands {
		if cmd.Name() == "explain" {
			extendExplain(c, cmd)
		}
	}
	return commands
}

// extendExplain adds kubectl-style Service names to the explain command's usage and completion. If
// the command fails, it looks for the cause in the API server, such as a Service without an IP.
// That works without an announcer.
func extendExplain(c *cluster.Cluster, cmd *cobra.Command) {
	explain := cmd.RunE
	cmd.Use = "explain ADDRESS|SERVICE|service/SERVICE|NAMESPACE/SERVICE"
	cmd.ValidArgsFunction = cluster.OnlyFirst(c.Complete(c.ServiceNames))
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		err := explain(cmd, args)
		if err == nil || cmd.Flags().Changed("file") || errors.Is(err, context.DeadlineExceeded) || c.APINeverResponded(err) {
			return err // another API request would only time out again
		}
		return WhyNoElection(cmd.Context(), c, args[0], err)
	}
}

// WhyNoElection returns an error that explains, from the API server's data, why the announcers have
// no information about a Service. arg is the command-line argument that names the Service. failure
// is the command's own error, and must not be nil. It is the result if no reason is found.
func WhyNoElection(ctx context.Context, c *cluster.Cluster, arg string, failure error) error {
	keys := slices.DeleteFunc(c.Names(arg), func(name string) bool { return !strings.Contains(name, "/") })
	if len(keys) == 0 {
		return failure
	}
	r, err := reader(ctx, c)
	if err != nil {
		return failure
	}
	refused := cluster.Failed(failure).Forbidden
	m := r.Read(ctx, gather.Scope{Services: keys, Causes: true, Backends: refused, Reports: &reports.Set{Err: failure, Forbidden: refused}})
	meant := keys[len(keys)-1]
	if len(m.Services.Value) > 0 {
		meant = model.Key(&m.Services.Value[0])
	}
	why := diagnose.WhyNoElection(m, meant)
	if why == nil || refused || !reliesOnRules(m) {
		return cmp.Or(why, failure)
	}
	// A Service without an IP still has its node ports and external IPs.
	m = r.Read(ctx, gather.Scope{Services: []string{meant}, Causes: true})
	for _, f := range openPorts(ctx, c, m)[meant] {
		why = errors.Join(why, finding.AsError(f))
	}
	return why
}

// reliesOnRules reports whether a Service in m relies on the nftables rules for its source ranges.
func reliesOnRules(m *model.Cluster) bool {
	return slices.ContainsFunc(m.Services.Value, func(svc v1.Service) bool { return !servicecheck.ProxyGapsOf(&svc, m.Proxy()).IsEmpty() })
}

// openPorts returns where the source ranges of the Services in m do not hold, by Service. Every node
// has the node ports, so it first adds the summaries of all announcers to m, if a Service needs that.
func openPorts(ctx context.Context, c *cluster.Cluster, m *model.Cluster) map[string][]finding.Finding {
	if !reliesOnRules(m) || m.Reports.Err != nil {
		return nil
	}
	if a, err := c.Announcers(ctx); err == nil { // otherwise the summaries in m must do
		a.AddSummaries(ctx, m.Reports, func(string) bool { return true })
	}
	obs := observed.New(m)
	found := map[string][]finding.Finding{}
	for i := range m.Services.Value {
		svc := &m.Services.Value[i]
		found[model.Key(svc)] = servicecheck.OpenPorts(obs, svc)
	}
	return found
}

// reader locates the installation and returns a gather.Reader for it. The timeout is short, so that
// a slow API server barely delays a result that came from an announcer.
func reader(ctx context.Context, c *cluster.Cluster) (*gather.Reader, error) {
	r, err := gather.New(c)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, c.RequestTimeout(cluster.OptionalRequestTimeout))
	defer cancel()
	_, err = c.Connect(ctx)
	return r, err
}

// live implements query.Cluster for a running cluster.
type live struct{ c *cluster.Cluster }

// Confirm queries the announcers that are missing from the report p, and returns p together with
// their own reports.
func (l live) Confirm(ctx context.Context, p debugapi.Plan) reports.Set {
	a, err := l.c.Announcers(ctx)
	if err != nil {
		return reports.FromPlan(p)
	}
	return a.Confirm(ctx, p, nil)
}

// AddAllSummaries adds the status summary of every announcer that f lacks. Failures are recorded in
// f.Unread.
func (l live) AddAllSummaries(ctx context.Context, f reports.Set) {
	a, err := l.c.Announcers(ctx)
	if err == nil {
		a.AddAllSummaries(ctx, f)
		return
	}
	for _, m := range f.Plan.World.Members {
		if _, queried := f.Summaries[m.Name]; !queried {
			f.Unread[m.Name] = err.Error()
		}
	}
}

// Amend extends each explanation in answer, in place, with data that one announcer lacks: the
// owner's own report, the Services' ports, traffic counters, the last move, and problems found by
// probes or in the API server.
func (l live) Amend(ctx context.Context, f reports.Set, answer []query.Explanation) {
	r, err := reader(ctx, l.c)
	if err != nil {
		return
	}
	scope := gather.Scope{Services: serviceNames(answer), Causes: true, History: true, Reports: &f}
	scope.Try = func(f reports.Set, all []plan.Verdict) []plan.Verdict {
		return gather.SampleUnaffected(f, slices.DeleteFunc(all, func(v plan.Verdict) bool {
			return !slices.ContainsFunc(answer, func(e query.Explanation) bool { return e.Address == v.Address })
		}))
	}
	for _, e := range answer {
		if e.StandIn == "" {
			scope.Nodes = append(scope.Nodes, e.Owner)
		}
		if f.Plan.Datapath != nil {
			scope.Traffic = append(scope.Traffic, e.Address)
			scope.TrafficNodes = append(scope.TrafficNodes, e.TrafficNodes()...)
		}
	}
	scope.Nodes = append(scope.Nodes, observed.NotForwarding(f.Plan.World.Members)...)
	m := r.Read(ctx, scope)
	open := openPorts(ctx, l.c, m)
	services := probecheck.Services(m)
	moves := timeline.LastMoves(m.History)
	for i := range answer {
		e := &answer[i]
		if f.Plan.Datapath != nil {
			e.AddTraffic(m.Traffic, m.Proxy())
		}
		e.Specs = specsOf(m, e.Services)
		e.Confirm(m.Reports)
		e.LimitTo(m.Proxy(), m.WhyNotDrained([]string{e.Owner}, len(e.Routers) > 0) == "")
		if move, ok := moves[e.Address]; ok && move.To == e.Owner {
			e.LastMove = &move
		}
		for _, s := range services {
			if slices.Contains(e.Services, s.Service) {
				addService(e, s, open[s.Service])
			}
		}
		for _, c := range diagnose.PassedOver(m, e.Address) {
			e.Findings = append(e.Findings, query.Finding{Service: e.Services[0], Seen: c.Seen, Do: c.Do})
		}
	}
}

// serviceNames returns the sorted, distinct names of the Services in answer.
func serviceNames(answer []query.Explanation) (keys []string) {
	for _, e := range answer {
		keys = append(keys, e.Services...)
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// specsOf returns the ports and source ranges of the named Services, if they could be read.
func specsOf(m *model.Cluster, keys []string) (specs []query.ServiceSpec) {
	for i := range m.Services.Value {
		svc := &m.Services.Value[i]
		if !slices.Contains(keys, model.Key(svc)) {
			continue
		}
		spec := query.ServiceSpec{
			Service:      model.Key(svc),
			Ports:        []query.Port{},
			SourceRanges: append([]string{}, svc.Spec.LoadBalancerSourceRanges...),
		}
		if ranges := sourceranges.Of(svc); ranges.Annotated {
			for _, p := range ranges.Prefixes {
				spec.SourceRanges = append(spec.SourceRanges, p.String())
			}
		}
		for _, p := range svc.Spec.Ports {
			protocol := cmp.Or(p.Protocol, v1.ProtocolTCP)
			target := cmp.Or(p.TargetPort, intstr.FromInt32(p.Port))
			spec.Ports = append(spec.Ports, query.Port{Port: p.Port, Protocol: string(protocol), TargetPort: target.String()})
		}
		specs = append(specs, spec)
	}
	return specs
}

// addService copies into e the problems diagnosed for s, its open ports, the notes on its allocation,
// why it was not probed, its pods that are marked not ready, and any IP conflict that only its
// condition reports.
func addService(e *query.Explanation, s servicecheck.Service, open []finding.Finding) {
	if text := condition.ConflictsIn(s.Announced.Message)[e.Address].Text; text != "" && len(e.Conflicts) == 0 {
		e.Conflicts = []string{text}
	}
	if why := s.NotProbed[e.Address.String()]; why != "" {
		e.NotProbed = append(e.NotProbed, s.Service+": "+why)
	}
	findings := s.FindingsAbout(e.Address)
	for _, f := range open {
		if f.Verdict == finding.OK {
			e.Notes = append(e.Notes, s.Service+": "+f.Seen)
		} else {
			findings = append(slices.Clip(findings), f)
		}
	}
	for _, f := range findings {
		e.Findings = append(e.Findings, query.Finding{Service: s.Service, Seen: f.Seen, Do: f.Do})
	}
	for _, note := range s.Notes {
		repeatsFinding := slices.ContainsFunc(e.Findings, func(f query.Finding) bool { return f.Service == s.Service && strings.HasPrefix(note, f.Seen) })
		if !repeatsFinding && condition.NotUnderstoodIn(note) == "" { // a finding also names such annotations
			e.Notes = append(e.Notes, s.Service+": "+note)
		}
	}
	for i := range e.Endpoints {
		if e.Endpoints[i].Service == s.Service {
			e.Endpoints[i].Marked = s.Marked
		}
	}
}
