package query

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/datapath/decide"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/serviceproxy"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/reports"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// Explanation is the result of the explain command for one IP. Changing a JSON key is an API
// change. Lists are never null.
type Explanation struct {
	Address        netip.Addr       `json:"address"`
	Services       []string         `json:"services"`
	Endpoints      []Endpoints      `json:"endpoints"` // one per Service
	Owner          string           `json:"owner"`     // empty if there is none
	OwnerLinks     []string         `json:"ownerLinks"`
	NoSubnet       bool             `json:"noSubnet,omitempty"` // the IP is in no candidate's subnets
	Reason         plan.Reason      `json:"reason"`             // why the queried node does or does not announce the IP
	Advertisements []string         `json:"advertisements"`
	Candidates     []Candidate      `json:"candidates"` // best first
	Excluded       []Exclusion      `json:"excluded"`
	Overruled      []IgnoredService `json:"overruled"` // Services with this IP that the election ignores
	Links          []string         `json:"links"`     // the interfaces that the queried node would use
	Answering      []string         `json:"answering"` // the interfaces on which the queried node announces the IP
	HandingOver    bool             `json:"handingOver"`
	ObserveOnly    bool             `json:"observeOnly"` // the queried node runs with --observe-only
	Routers        []Advertiser     `json:"routers"`     // by node; empty if no node may advertise the IP by BGP

	StandIn string `json:"standIn,omitempty"` // the node that does proxy ARP while the owner's announcer is down
	NoEcho  bool   `json:"noEcho,omitempty"`  // the owner does not respond to pings

	Home      string    `json:"home,omitempty"`
	DecidedBy plan.Rule `json:"decidedBy,omitempty"` // empty if the hash chose the owner

	HostParts string `json:"hostParts,omitempty"` // the pool and its subnet, if the IP comes from host parts

	Conflicts []string `json:"conflicts,omitempty"` // other hosts that respond to ARP or NDP for the IP

	Delay *Delay `json:"heldBack,omitempty"`

	LastMove  *debugapi.Entry `json:"lastMove,omitempty"` // nil if no move is known
	Lingering []Lingering     `json:"lingering,omitempty"`

	// Only the plugin sets these fields.
	AnsweredBy  []string      `json:"answeredBy,omitempty"` // the nodes that report that they announce the IP
	Findings    []Finding     `json:"findings,omitempty"`
	NotProbed   []string      `json:"-"`                 // why Services were not probed, each as "SERVICE: REASON"
	Notes       []string      `json:"-"`                 // notes on the allocation and the source ranges, each as "SERVICE: NOTE"
	Specs       []ServiceSpec `json:"specs,omitempty"`   // one per Service that could be read
	Traffic     []Traffic     `json:"traffic,omitempty"` // only with the nftables rules
	confirmed   string        // a message on whether the owner confirms that it announces the IP
	partitioned bool          // gossip is partitioned, so the ranking is only one side's view
}

// Delay explains why a node delays or restricts its announcement of an IP.
type Delay struct {
	Node   string      `json:"node"`
	Action plan.Action `json:"action"`
	Row    string      `json:"row"`
	Why    string      `json:"why"`
}

// String returns the node's name, the action that it takes instead of announcing normally, and the
// reason.
func (h Delay) String() string {
	return h.Node + " " + debugapi.Order{Action: h.Action, Row: h.Row, Why: h.Why}.String()
}

// Finding is a problem with a Service, and advice on how to fix it.
type Finding struct {
	Service string `json:"service"`
	Seen    string `json:"seen"`
	Do      string `json:"do"`
}

// Advertiser is a node with the BGP peers to which it advertises an IP, or with the reason why it
// does not.
type Advertiser struct {
	Node   string      `json:"node"`
	Peers  []string    `json:"peers"`
	Reason plan.Reason `json:"reason,omitempty"`
	Note   string      `json:"note,omitempty"` // the Node's label, taint or other setting behind Reason
}

// Candidate is a node that could announce an address.
type Candidate struct {
	Node string      `json:"node"`
	Tier plan.Reason `json:"tier"`           // Normal, or why the node ranks lower
	Note string      `json:"note,omitempty"` // the Node's label, taint or other setting behind Tier

	Weight int `json:"weight,omitempty"` // from layer2.prefer
}

// Endpoints lists the nodes on which a Service has endpoints.
type Endpoints struct {
	Service     string   `json:"service"`
	Policy      string   `json:"policy"` // externalTrafficPolicy
	Ready       []string `json:"ready"`
	Terminating []string `json:"terminating"` // still serving
	Nodeless    bool     `json:"nodeless"`    // some endpoints have no nodeName

	Marked []string `json:"marked,omitempty"` // pods marked not ready because their node is dead, as "POD on NODE"

	// DeadNodes records for each dead node in Ready whether the nftables rules skip its pods.
	DeadNodes map[string]decide.Outcome `json:"deadNodes,omitempty"`
}

// normal is the tier of a candidate whose rank is not lowered.
const normal plan.Reason = "Normal"

// Exclusion is a node that cannot announce an IP, with the first reason that rules it out.
type Exclusion struct {
	Node   string      `json:"node"`
	Reason plan.Reason `json:"reason"`
	Note   string      `json:"note,omitempty"` // the Node's label, taint or other setting behind Reason
}

// IgnoredService is a Service that has the IP but is ignored in the election, with the reason.
type IgnoredService struct {
	Service string      `json:"service"`
	Reason  plan.Reason `json:"reason"`
}

// Answer is the result of the explain command.
type Answer struct {
	Node      string        `json:"node"` // the queried node
	Addresses []Explanation `json:"addresses"`
}

func newExplainCommand(o Options) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "explain ADDRESS|NAMESPACE/SERVICE",
		Short:   "Explain which node announces an IP, and why",
		Long:    explainHelp,
		Example: explainExamples,
		Args:    cobra.ExactArgs(1),
	}
	return o.command(cmd, func(ctx context.Context, s subject, args []string) (output.Printer, error) {
		answer, err := Explain(s.Plan, o.resolveName(s.Plan, args[0]))
		if err != nil {
			return nil, err
		}
		if s.live {
			o.Cluster.Amend(ctx, s.Set, answer.Addresses)
		} else {
			dropUnreliableCounts(s.Plan, answer.Addresses)
		}
		return answer, nil
	})
}

// Confirm checks the elected owner against the announcers' own reports in f, and records which
// nodes really announce the IP. During a gossip partition, a node that announces the IP replaces
// the elected owner.
func (e *Explanation) Confirm(f reports.Set) {
	e.AnsweredBy = f.Responders(e.Address)
	e.partitioned = f.OwnerUncertain(e.Address, e.Owner)
	if e.partitioned && len(e.AnsweredBy) > 0 {
		e.Owner, e.StandIn = e.AnsweredBy[0], ""
		e.OwnerLinks = f.Summaries[e.Owner].Answers[e.Address].Links
	}
	answerer := cmp.Or(e.StandIn, e.Owner)
	e.addOrder(answerer, f.Summaries[answerer].Orders)
	switch _, queried := f.Summaries[e.Owner]; {
	case e.ObserveOnly || e.Owner == "" || e.StandIn != "":
	case len(e.AnsweredBy) > 1:
		e.confirmed = output.List(e.AnsweredBy) + " each report that they announce it"
	case slices.Contains(e.AnsweredBy, e.Owner):
		e.confirmed = e.Owner + " reports that it announces it on " + strings.Join(f.Summaries[e.Owner].Answers[e.Address].Links, ", ") +
			"; kubectl baremetal check tests whether requests get through"
	case e.Delay != nil && e.Delay.Node == e.Owner:
		e.confirmed = "no: " + e.Owner + " reports that it does NOT announce it"
	case queried:
		e.confirmed = "no: " + e.Owner + " reports that it does NOT announce it; if this persists, see its announcer's log"
	default:
		e.confirmed = "no: the announcer on " + e.Owner + " could not be queried"
	}
}

// resolveName disambiguates the command-line argument arg. Of the interpretations that o.Names
// offers, it returns the first that names a Service in p, or else the last.
func (o Options) resolveName(p debugapi.Plan, arg string) string {
	if o.Names == nil {
		return arg
	}
	names := o.Names(arg)
	for _, name := range names {
		if slices.ContainsFunc(p.World.Services, func(s plan.Service) bool { return s.Namespace+"/"+s.Name == name }) {
			return name
		}
	}
	return names[len(names)-1]
}

// Explain works out from an announcer's report which node announces an IP, and why. what is an IP,
// or NAMESPACE/SERVICE for all IPs of a Service. Explain reruns the election, because the report
// contains only the top of each ranking.
func Explain(p debugapi.Plan, what string) (Answer, error) {
	s, err := p.Snapshot()
	if err != nil {
		return Answer{}, err
	}
	addresses, err := resolveAddresses(s, what)
	if err != nil {
		return Answer{}, err
	}
	out := Answer{Node: s.Node, Addresses: []Explanation{}}
	for _, address := range addresses {
		v, ok := plan.Explain(s, address)
		if !ok {
			return Answer{}, fmt.Errorf("no Service of ours has the address %s", address)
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
		proxy := serviceproxy.OfLinks(s.Links)
		e.LimitTo(proxy, proxy.WhyNot(serviceproxy.DrainConnections) == "")
		out.Addresses = append(out.Addresses, e)
	}
	return out, nil
}

// resolveAddresses resolves what, which is an IP or NAMESPACE/SERVICE, to a list of IPs. It fails
// if the Service is unknown or has no IP.
func resolveAddresses(s plan.Snapshot, what string) ([]netip.Addr, error) {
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
			return nil, fmt.Errorf("the Service %s has no address; its condition ccm-baremetal.io/Allocated has the reason", what)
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
		Excluded: []Exclusion{}, Overruled: []IgnoredService{}, Links: names(v.Links), Answering: []string{}, Routers: []Advertiser{},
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
			e.Overruled = append(e.Overruled, IgnoredService(h))
		}
	}
	return e
}

// endpointsOf returns, for each Service that uses the IP of v, the nodes on which it has endpoints.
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

// note describes the annotation, label, taints or state of the named Node that explain reason. It
// returns "" unless reason is Draining, ExcludeLabel or Tainted.
func note(s plan.Snapshot, name string, reason plan.Reason) string {
	i := slices.IndexFunc(s.Nodes, func(n plan.Node) bool { return n.Name == name })
	if i < 0 || reason != plan.Draining && reason != plan.ExcludeLabel && reason != plan.Tainted {
		return ""
	}
	n := s.Nodes[i]
	var causes []string
	if n.Drain {
		causes = append(causes, "annotation "+config.AnnotationDrain+" is true")
	}
	if n.Cordoned && s.Config.DrainOnCordon {
		causes = append(causes, "its Node is cordoned, and drainOnCordon is true")
	}
	if value, present := n.Labels[config.LabelExclude]; present && s.Config.ExcludeLabel.Excludes(n.Labels) {
		text := "label " + config.LabelExclude + " is present and empty"
		if value != "" {
			text = "label " + config.LabelExclude + " is " + value
		}
		causes = append(causes, text)
	}
	if n.Deleting {
		causes = append(causes, "its Node is being deleted")
	}
	for _, taint := range n.Taints {
		if plan.IsAway(taint) {
			causes = append(causes, "taint "+taint)
		}
	}
	return strings.Join(causes, ", ")
}

// addOrder sets e.Delay if orders, the takeover decisions that node reported, delay or restrict
// its announcement of the IP.
func (e *Explanation) addOrder(node string, orders []debugapi.Order) {
	if o, found := debugapi.FindOrder(orders, e.Address); found {
		e.Delay = &Delay{Node: node, Action: o.Action, Row: o.Row, Why: o.Why}
	}
}

// addAnswering records on which interfaces the queried node announces the IP, and whether it is
// handing the IP over. all lists that node's active announcements.
func (e *Explanation) addAnswering(all []plan.Announcement) {
	i := slices.IndexFunc(all, func(a plan.Announcement) bool { return a.Address == e.Address })
	if i >= 0 {
		e.Answering, e.HandingOver = names(all[i].Links), all[i].Action == plan.Yield
	}
}

// hostParts describes the pool, host parts (IP suffixes) and subnet from which address was formed.
// It returns "" for an IP that does not come from host parts.
func hostParts(c config.Config, address netip.Addr) string {
	pool, _ := c.PoolOf(address)
	h, _ := pool.HostPartsOf(config.FamilyOf(address))
	if !h.Subnet.Contains(address) {
		return ""
	}
	return fmt.Sprintf("%s, with %s", pool.Name, h)
}

// advertisements returns the names of the advertisements that select both the pool of v's IP and
// one of its Services, in configuration order. An IP outside all pools matches any pool selection.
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
