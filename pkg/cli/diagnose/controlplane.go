package diagnose

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// ControlPlaneCheck is the name of the check of the control plane's address. The
// first line of what it has seen names the address and its owner.
const ControlPlaneCheck = "control-plane"

// ControlPlane is the address that static pods keep for the API servers.
type ControlPlane struct {
	Addresses []netip.Addr // none: no such pod was seen
	Exposed   []netip.Addr // those that a Service could get
	Machines  []Machine
}

// Machine is what one of the static pods says.
type Machine struct {
	Node     string
	Why      string // it could not be asked; empty: it was
	Owner    string
	Sees     int // live machines, itself included
	Problems []string
}

// controlPlane returns no check where the address is not ours.
func controlPlane(f Facts) []Check {
	p := f.ControlPlane
	if len(p.Addresses) == 0 {
		return nil
	}
	answering := slices.DeleteFunc(slices.Clone(p.Machines), func(m Machine) bool { return m.Why != "" })
	owners, problems := p.findings()
	where := "owned by " + cmp.Or(strings.Join(owners, " and "), "nobody")
	c := Check{Name: ControlPlaneCheck, Verdict: OK}
	switch {
	case len(answering) == 0:
		c.Verdict, c.Do, where = Unknown, "on a control-plane machine: curl 127.0.0.1:7961/status", "owner not known"
	case len(owners) > 1 || slices.ContainsFunc(answering, func(m Machine) bool { return m.Sees < len(answering) }):
		problems = append(problems, "the machines do not all see each other")
		c.Verdict, c.Do = Fail, "open the gossip port (7960, TCP and UDP) between them, and compare their --key-file"
	case len(owners) == 0 || len(problems) > 0:
		c.Verdict, c.Do = Warn, "kubectl -n kube-system logs control-plane-address-NODE"
	}
	if len(p.Exposed) > 0 {
		problems = append(problems, "a Service can get "+addressList(p.Exposed)+" from a pool")
		c.Verdict, c.Do = Fail, "add "+addressList(p.Exposed)+" to nodes.excludeAddresses"
	}
	c.Seen = strings.Join(append([]string{addressList(p.Addresses) + ": " + where}, problems...), "\n")
	return []Check{c}
}

func (p ControlPlane) findings() (owners, problems []string) {
	for _, m := range p.Machines {
		if m.Owner != "" && !slices.Contains(owners, m.Owner) {
			owners = append(owners, m.Owner)
		}
		if m.Why != "" {
			problems = append(problems, fmt.Sprintf("%s cannot be asked: %s", m.Node, m.Why))
		}
		for _, problem := range m.Problems {
			problems = append(problems, m.Node+": "+problem)
		}
	}
	return owners, problems
}

func addressList(addresses []netip.Addr) string {
	texts := make([]string, len(addresses))
	for i, a := range addresses {
		texts[i] = a.String()
	}
	return strings.Join(texts, ", ")
}
