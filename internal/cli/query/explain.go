package query

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/reports"
	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/serviceproxy"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/datapath/decide"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Explanation is the output of explain for one address. The names in it are those of the JSON
// output; changing one is an API change. Lists are never null.
type Explanation struct {
	Address        netip.Addr   `json:"address"`
	Services       []string     `json:"services"`
	Endpoints      []Endpoints  `json:"endpoints"` // of each of them
	Owner          string       `json:"owner"`     // empty: nobody
	OwnerLinks     []string     `json:"ownerLinks"`
	NoSubnet       bool         `json:"noSubnet,omitempty"` // no candidate has the address in a subnet of its links
	Reason         plan.Reason  `json:"reason"`             // of the node that was asked
	Advertisements []string     `json:"advertisements"`
	Candidates     []Candidate  `json:"candidates"` // best first
	Excluded       []Exclusion  `json:"excluded"`
	Overruled      []Holder     `json:"overruled"` // Services on the address that have no say
	Links          []string     `json:"links"`     // of the node that was asked, that it would use
	Answering      []string     `json:"answering"` // of the node that was asked, on which it answers
	HandingOver    bool         `json:"handingOver"`
	ObserveOnly    bool         `json:"observeOnly"` // the node that was asked announces nothing of what it decides
	Routers        []Advertiser `json:"routers"`     // by node; empty if no node may tell any

	StandIn string `json:"standIn,omitempty"` // answers for the owner, whose announcer is away
	NoEcho  bool   `json:"noEcho,omitempty"`  // the owner answers no echo requests

	Home      string    `json:"home,omitempty"`
	DecidedBy plan.Rule `json:"decidedBy,omitempty"` // empty: the hash

	HostParts string `json:"hostParts,omitempty"` // what its pool resolves to, if it is from host parts

	Conflicts []string `json:"conflicts,omitempty"` // who else answers for the address

	HeldBack *HeldBack `json:"heldBack,omitempty"` // nil also if the announcer is older than v0.4.0

	LastMove  *debugapi.Entry `json:"lastMove,omitempty"` // nil: none is known
	Lingering []Lingering     `json:"lingering,omitempty"`

	// Only the plugin knows these.
	AnsweredBy  []string  `json:"answeredBy,omitempty"` // the nodes that say so themselves
	Findings    []Finding `json:"findings,omitempty"`
	Traffic     []Traffic `json:"traffic,omitempty"` // only with the nftables table
	confirmed   string    // what the owner says
	partitioned bool      // announcers do not hear each other, so the ranking is one side's
}

// HeldBack says why a node does not simply answer for an address.
type HeldBack struct {
	Node   string      `json:"node"`
	Action plan.Action `json:"action"`
	Row    string      `json:"row"`
	Why    string      `json:"why"`
}

// String says it for people.
func (h HeldBack) String() string {
	return h.Node + " " + debugapi.Order{Action: h.Action, Row: h.Row, Why: h.Why}.String()
}

// Finding is what the API server knows to be wrong with a Service.
type Finding struct {
	Service string `json:"service"`
	Seen    string `json:"seen"`
	Do      string `json:"do"`
}

// Advertiser is a node, the routers that it tells of an address, and why it tells none.
type Advertiser struct {
	Node   string      `json:"node"`
	Peers  []string    `json:"peers"`
	Reason plan.Reason `json:"reason,omitempty"`
	Note   string      `json:"note,omitempty"` // what its Node object says about that
}

// Candidate is a node that could announce an address.
type Candidate struct {
	Node string      `json:"node"`
	Tier plan.Reason `json:"tier"`           // Normal, or why it stands behind others
	Note string      `json:"note,omitempty"` // what its Node object says about that

	Weight int `json:"weight,omitempty"` // by layer2.prefer
}

// Endpoints says on which nodes a Service has endpoints.
type Endpoints struct {
	Service     string   `json:"service"`
	Policy      string   `json:"policy"` // externalTrafficPolicy
	Ready       []string `json:"ready"`
	Terminating []string `json:"terminating"` // still serving
	Nodeless    bool     `json:"nodeless"`    // some name no node

	Marked []string `json:"marked,omitempty"` // pods on dead machines, as "POD on NODE"

	// DeadNodes says for those of Ready that are dead whether the nftables table avoids them.
	DeadNodes map[string]decide.Outcome `json:"deadNodes,omitempty"`
}

// normal is the tier of a candidate that nothing is to be said against.
const normal plan.Reason = "Normal"

// Exclusion is a node that could not, with the first reason.
type Exclusion struct {
	Node   string      `json:"node"`
	Reason plan.Reason `json:"reason"`
	Note   string      `json:"note,omitempty"` // what its Node object says about that
}

// Holder is a Service on an address, and why it has no say.
type Holder struct {
	Service string      `json:"service"`
	Reason  plan.Reason `json:"reason"`
}

// Answer is the whole output of explain.
type Answer struct {
	Node      string        `json:"node"` // that was asked
	Addresses []Explanation `json:"addresses"`
}

func newExplainCommand(o Options) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "explain ADDRESS|NAMESPACE/SERVICE",
		Short:   "Explain who announces an address, and why",
		Long:    explainHelp,
		Example: explainExamples,
		Args:    cobra.ExactArgs(1),
	}
	return o.command(cmd, func(ctx context.Context, s subject, args []string) (output.Printer, error) {
		answer, err := Explain(s.Plan, o.resolveName(s.Plan, args[0]))
		if err == nil && s.live {
			o.Cluster.Amend(ctx, s.Set, answer.Addresses)
		}
		return answer, err
	})
}

// Confirm adds what the nodes say of themselves. While announcers do not hear each other,
// the owner is the node that answers, whatever the page has elected.
func (e *Explanation) Confirm(f reports.Set) {
	e.AnsweredBy = f.Responders(e.Address)
	e.partitioned = f.OwnerUncertain(e.Address, e.Owner)
	if e.partitioned && len(e.AnsweredBy) > 0 {
		e.Owner, e.StandIn = e.AnsweredBy[0], ""
		e.OwnerLinks = f.Summaries[e.Owner].Answers[e.Address].Links
	}
	answerer := cmp.Or(e.StandIn, e.Owner)
	e.addOrder(answerer, f.Summaries[answerer].Orders)
	switch _, asked := f.Summaries[e.Owner]; {
	case e.ObserveOnly || e.Owner == "" || e.StandIn != "":
	case len(e.AnsweredBy) > 1:
		e.confirmed = output.List(e.AnsweredBy) + " each say that they answer"
	case slices.Contains(e.AnsweredBy, e.Owner):
		e.confirmed = e.Owner + " says that it answers on " + strings.Join(f.Summaries[e.Owner].Answers[e.Address].Links, ", ") +
			"; kubectl baremetal check finds out whether requests get through"
	case e.HeldBack != nil && e.HeldBack.Node == e.Owner:
		e.confirmed = "no: " + e.Owner + " says that it does NOT answer"
	case asked:
		e.confirmed = "no: " + e.Owner + " says that it does NOT answer; if that lasts, its announcer's log says why"
	default:
		e.confirmed = "no: the announcer on " + e.Owner + " could not be asked"
	}
}

// resolveName returns the first meaning of a question that is a Service in the plan, or else the
// last meaning.
func (o Options) resolveName(p debugapi.Plan, question string) string {
	if o.Names == nil {
		return question
	}
	names := o.Names(question)
	for _, name := range names {
		if slices.ContainsFunc(p.World.Services, func(s plan.Service) bool { return s.Namespace+"/"+s.Name == name }) {
			return name
		}
	}
	return names[len(names)-1]
}

// Explain answers a question about a plan: what is an address or
// NAMESPACE/SERVICE. It decides again from the snapshot,
// which gives the whole ranking and not only its beginning.
func Explain(p debugapi.Plan, what string) (Answer, error) {
	s, err := p.Snapshot()
	if err != nil {
		return Answer{}, err
	}
	addresses, err := addressesAskedFor(s, what)
	if err != nil {
		return Answer{}, err
	}
	out := Answer{Node: s.Node, Addresses: []Explanation{}}
	for _, address := range addresses {
		v, ok := plan.Explain(s, address)
		if !ok {
			return Answer{}, fmt.Errorf("no Service of ours holds %s", address)
		}
		e := newExplanation(s, v)
		e.Advertisements = advertisements(s, v)
		e.HostParts = hostParts(s.Config, address)
		e.addAnswering(p.Answering)
		e.addOrder(s.Node, p.Orders)
		e.ObserveOnly, e.Lingering = p.ObserveOnly, lingering(p, address)
		for i := range e.Endpoints {
			e.Endpoints[i].DeadNodes = p.Datapath.OnDeadNodes(e.Endpoints[i].Service)
		}
		if i := slices.IndexFunc(p.Moves, func(m debugapi.Move) bool { return m.Address == address }); i >= 0 {
			m := p.Moves[i]
			e.LastMove = &debugapi.Entry{Time: m.Time, Kind: debugapi.Moved, From: m.From, To: m.To, Cause: cmp.Or(m.Why, plan.Cause(m.Cause))}
		}
		for _, c := range p.Layer2.Conflicts {
			if c.Address == address {
				e.Conflicts = append(e.Conflicts, c.Describe(s.Node))
			}
		}
		e.LimitTo(serviceproxy.OfLinks(s.Links))
		out.Addresses = append(out.Addresses, e)
	}
	return out, nil
}

// addressesAskedFor returns the addresses that a question is about.
func addressesAskedFor(s plan.Snapshot, what string) ([]netip.Addr, error) {
	namespace, name, isService := strings.Cut(what, "/")
	if !isService {
		address, err := netip.ParseAddr(what)
		if err != nil {
			return nil, fmt.Errorf("%q is neither an address nor NAMESPACE/SERVICE", what)
		}
		return []netip.Addr{address.Unmap()}, nil
	}
	for _, svc := range s.Services {
		if svc.Namespace != namespace || svc.Name != name {
			continue
		}
		if len(svc.Addresses) == 0 {
			return nil, fmt.Errorf("the Service %s holds no address; its condition ccm-baremetal.io/Allocated says why", what)
		}
		return svc.Addresses, nil
	}
	return nil, fmt.Errorf("the Service %s is not ours: it does not exist, is not of type LoadBalancer, "+
		"names a different loadBalancerClass, or is ignored by annotation", what)
}

func newExplanation(s plan.Snapshot, v plan.Verdict) Explanation {
	e := Explanation{
		Address: v.Address, Services: v.Services, Endpoints: endpointsOf(s, v),
		Owner: v.Owner, OwnerLinks: append([]string{}, v.OwnerLinks...), NoSubnet: v.NoSubnet, Reason: v.Reason,
		StandIn: v.StandIn, NoEcho: slices.ContainsFunc(s.Members, func(m plan.Member) bool { return m.Name == v.Owner && m.NoEcho }),
		Advertisements: []string{}, Candidates: []Candidate{}, Home: v.Home, DecidedBy: v.DecidedBy,
		Excluded: []Exclusion{}, Overruled: []Holder{}, Links: names(v.Links), Answering: []string{}, Routers: []Advertiser{},
	}
	for _, h := range plan.Advertisers(s, v.Address) {
		e.Routers = append(e.Routers, Advertiser{h.Node, append([]string{}, h.Peers...), h.Reason, note(s, h.Node, h.Reason)})
	}
	for _, name := range v.Candidates {
		e.Candidates = append(e.Candidates, Candidate{name, cmp.Or(v.Behind[name], normal), note(s, name, v.Behind[name]), v.Weights[name]})
	}
	for _, x := range v.Excluded {
		e.Excluded = append(e.Excluded, Exclusion{x.Node, x.Reason, note(s, x.Node, x.Reason)})
	}
	for _, h := range v.Holders {
		if h.Reason != plan.Honoured && h.Reason != v.Reason {
			e.Overruled = append(e.Overruled, Holder(h))
		}
	}
	return e
}

// endpointsOf returns where the Services of an address have endpoints.
func endpointsOf(s plan.Snapshot, v plan.Verdict) []Endpoints {
	out := []Endpoints{}
	for _, svc := range s.Services {
		if !slices.Contains(v.Services, svc.Namespace+"/"+svc.Name) {
			continue
		}
		e := Endpoints{
			Service: svc.Namespace + "/" + svc.Name, Policy: "Cluster", Nodeless: svc.Endpoints.Nodeless,
			Ready: append([]string{}, svc.Endpoints.Ready...), Terminating: append([]string{}, svc.Endpoints.Terminating...),
		}
		if svc.Local {
			e.Policy = "Local"
		}
		out = append(out, e)
	}
	return out
}

// note says what a Node object says that led to a reason; empty if nothing.
func note(s plan.Snapshot, name string, reason plan.Reason) string {
	i := slices.IndexFunc(s.Nodes, func(n plan.Node) bool { return n.Name == name })
	if i < 0 || reason != plan.Draining && reason != plan.ExcludeLabel && reason != plan.Tainted {
		return ""
	}
	n := s.Nodes[i]
	var facts []string
	if n.Drain {
		facts = append(facts, "annotation "+config.AnnotationDrain+" is true")
	}
	if n.Cordoned && s.Config.DrainOnCordon {
		facts = append(facts, "its Node is cordoned, and drainOnCordon is true")
	}
	if value, present := n.Labels[config.LabelExclude]; present && s.Config.ExcludeLabel.Excludes(n.Labels) {
		text := "label " + config.LabelExclude + " is present and empty"
		if value != "" {
			text = "label " + config.LabelExclude + " is " + value
		}
		facts = append(facts, text)
	}
	if n.Deleting {
		facts = append(facts, "its Node is being deleted")
	}
	for _, taint := range n.Taints {
		if plan.IsAway(taint) {
			facts = append(facts, "taint "+taint)
		}
	}
	return strings.Join(facts, ", ")
}

// addOrder notes why a node holds the address back, if it does.
func (e *Explanation) addOrder(node string, orders []debugapi.Order) {
	if o, found := debugapi.FindOrder(orders, e.Address); found {
		e.HeldBack = &HeldBack{Node: node, Action: o.Action, Row: o.Row, Why: o.Why}
	}
}

// addAnswering notes what the speakers really do about the address.
func (e *Explanation) addAnswering(all []plan.Announcement) {
	i := slices.IndexFunc(all, func(a plan.Announcement) bool { return a.Address == e.Address })
	if i >= 0 {
		e.Answering, e.HandingOver = names(all[i].Links), all[i].Yield
	}
}

// hostParts says from which host parts and subnet an address is, "" if from none.
func hostParts(c config.Config, address netip.Addr) string {
	pool, _ := c.PoolOf(address)
	h, _ := pool.HostPartsOf(config.FamilyOf(address))
	if !h.Subnet.Contains(address) {
		return ""
	}
	return fmt.Sprintf("%s, with %s", pool.Name, h)
}

// advertisements names those that are for the address and for a Service on it,
// in the order of the document. An address in no pool belongs to all.
func advertisements(s plan.Snapshot, v plan.Verdict) []string {
	pool, _ := s.Config.PoolOf(v.Address)
	matching := []string{}
	for _, ad := range s.Config.Advertisements {
		if slices.ContainsFunc(s.Services, func(svc plan.Service) bool {
			return slices.Contains(v.Services, svc.Namespace+"/"+svc.Name) && ad.Selects(pool.Name, svc.Labels)
		}) {
			matching = append(matching, ad.Name)
		}
	}
	return matching
}

func names(links []plan.Link) []string {
	out := []string{}
	for _, l := range links {
		out = append(out, l.Name)
	}
	return out
}
