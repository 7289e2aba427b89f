package diagnose

import (
	"github.com/ccm-baremetal/ccm-baremetal/internal/shell"
)

// undecided is the advice for a failure whose cause the evidence does not identify.
type undecided struct {
	differences string   // how the node differs from the others; may be empty
	possible    []string // the causes that fit the symptom
	test        string   // a command that distinguishes these causes
}

// String formats the advice as several lines, for Check.Do.
func (u undecided) String() string {
	text := "the cause is not known"
	if u.differences != "" {
		text += "\n" + u.differences
	}
	for _, cause := range u.possible {
		text += "\npossible: " + cause
	}
	return text + "\nto tell them apart, " + u.test
}

// capture returns the instruction to run tcpdump for ARP and NDP on a node's interface while the
// check command runs.
func capture(node, link string) string {
	return "run this on " + node + " during kubectl baremetal check: " + shell.Command("tcpdump -pni %s arp or icmp6", link)
}

// whyUnheard returns the advice for a node's interface that has a carrier, but whose frames do not
// reach the other nodes.
func (f facts) whyUnheard(node, link string) string {
	if twins := f.sameMAC(node, link); twins != "" {
		return twins + ": " + sameMACRemedy
	}
	return undecided{
		differences: f.differences(node, link),
		possible: []string{
			"its cable, switch port or VLAN is wrong (no frames of its LAN arrive)",
			"the nodes' switch ports are isolated from each other, and clients are served (only frames of other hosts arrive)",
			"a filter drops what " + node + " sends (frames of other nodes arrive)",
		},
		test: capture(node, link),
	}.String()
}
