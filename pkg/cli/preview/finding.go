package preview

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

// Kind classifies a Finding. Changing a value is an API change.
type Kind string

// The kinds of findings.
const (
	Unannounced    Kind = "Unannounced"    // no node would announce the IPs
	NoInterface    Kind = "NoInterface"    // like Unannounced, unless a node has an interface that it does not report
	LeavesSubnet   Kind = "LeavesSubnet"   // ARP or NDP would stop in the nodes' subnet that contains the IPs
	LosesLayer2    Kind = "LosesLayer2"    // only BGP would be left
	LosesBGP       Kind = "LosesBGP"       // only layer 2 would be left
	SessionsAtRisk Kind = "SessionsAtRisk" // no BGP session for the IPs is known to keep working
	Redirected     Kind = "Redirected"     // IPs outside the pools would get other interfaces, peers or communities
	LosesEgress    Kind = "LosesEgress"    // the IPs would no longer be the source of their pods' outgoing traffic
	ChangesGateway Kind = "ChangesGateway" // replies from the IPs would take a path that is not known to work
	Prerequisite   Kind = "Prerequisite"   // the edit needs something outside the configuration
)

// A Finding is something that an edit makes worse, or may make worse. Changing a JSON key is an API
// change.
type Finding struct {
	Kind      Kind         `json:"kind"`
	Addresses []netip.Addr `json:"addresses"` // empty for a Prerequisite, but never nil
	Path      string       `json:"path"`      // the key of the configuration
	Message   string       `json:"message"`
}

// A harm is the effect of an edit on one IP. IPs with equal harms share a Finding.
type harm struct {
	kind   Kind
	detail string
}

// wordings has the texts for each kind of harm. The arguments of message are the IPs and
// harm.detail. summary follows a number of IPs.
var wordings = map[Kind]struct{ path, message, summary string }{
	Unannounced:    {"advertisements", "no node would announce %s: %s", "would be announced by no node"},
	NoInterface:    {"advertisements", "no node would announce %s: %s", "would be announced on no known interface"},
	LeavesSubnet:   {"advertisements", "hosts in the nodes' subnet would no longer reach %s, because no node would respond to ARP or NDP there: %s", "would become unreachable from the nodes' subnet"},
	LosesLayer2:    {"advertisements", "only BGP would announce %s, and ARP or NDP would stop: %s", "would lose layer 2"},
	LosesBGP:       {"advertisements", "only layer 2 would announce %s, and the BGP routes would be withdrawn: %s", "would lose BGP"},
	SessionsAtRisk: {"bgp", "%s may lose every BGP route, because no working session stays as it is: %s", "may lose every BGP route"},
	Redirected:     {"advertisements", "every advertisement applies to addresses in no pool, so %s would be announced %s", "would be announced differently"},
	LosesEgress:    {"pools", "pods would no longer send from %s: %s", "would lose egress"},
	ChangesGateway: {"advertisements", "replies from %s would be sent via %s: make sure that this path reaches the clients", "would reply via another gateway"},
}

// finding returns the Finding for the addresses with harm h. after supplies their Services.
func (h harm) finding(addresses []netip.Addr, after plan.Outcome) Finding {
	w := wordings[h.kind]
	return Finding{h.kind, addresses, w.path, fmt.Sprintf(w.message, withServices(addresses, after, 10), h.detail)}
}

// withServices lists up to most of addresses, each with its Services in o, and counts the rest.
func withServices(addresses []netip.Addr, o plan.Outcome, most int) string {
	var names []string
	for _, address := range addresses {
		names = append(names, fmt.Sprintf("%s (%s)", address, output.ShortList(o.Verdict(address).Services)))
	}
	return output.FirstN(names, most)
}

// Summary returns a clause that sums up findings, or "" if there are none.
func Summary(findings []Finding) string {
	counts := map[Kind]int{}
	for _, f := range findings {
		counts[f.Kind] += len(f.Addresses)
	}
	var clauses []string
	for _, kind := range slices.Sorted(maps.Keys(counts)) {
		if kind != Prerequisite {
			clauses = append(clauses, fmt.Sprint(counts[kind], " ", wordings[kind].summary))
		}
	}
	if _, found := counts[Prerequisite]; found {
		clauses = append(clauses, "the configuration has a new prerequisite")
	}
	return strings.Join(clauses, ", and ")
}
