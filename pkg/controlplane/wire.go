package controlplane

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/gossip"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/owner"
)

// This file maps a host's state to the fields of the announcers' gossip. Running pods read these
// fields, so changing the mapping changes the protocol.
//
//	Term     Config, in decimal
//	Ready    Unfit is empty
//	Leaving  Draining
//	Details  the name of an interface without a MAC, whose prefix is the gossip address
//
// Details are sent as the name of a fake interface, because the announcer's gossip format has no
// field for them. Member metadata is limited in size, but interfaces are sent separately and their
// names are free text. Nothing upgrades static pods automatically, so a host may be of a release
// without Details. It reads only the MACs of interfaces, and ignores the fake one.

// detailsFormat is the format of the fake interface's name. Its nine values are Cordoned;
// Health.Now, Best and Worst; Reach for IPv4 and IPv6; Check for IPv4 and IPv6; and CheckedTerm.
// The parser ignores trailing text, so later releases may append values.
const detailsFormat = "details %t %d %d %d %d %d %d %d %d"

// notReady is the gossiped Unfit reason of a host whose API server is not ready.
const notReady plan.Reason = "APIServerNotReady"

// member is the complete state that a host gossips.
type member struct {
	owner.Machine
	address netip.Addr  // gossip address; invalid if the host sends no Details
	links   []plan.Link // interfaces on which the host would announce the VIP
}

// encode converts m to the announcers' gossip format.
func (m member) encode() gossip.State {
	d := m.Details
	details := plan.Link{
		Name: fmt.Sprintf(detailsFormat, d.Cordoned, d.Health.Now, d.Health.Best, d.Health.Worst,
			d.Reach[0], d.Reach[1], d.Check[0], d.Check[1], d.CheckedTerm),
		Prefixes: []netip.Prefix{netip.PrefixFrom(m.address, m.address.BitLen())},
	}
	s := gossip.State{
		Passive: m.Passive, Draining: m.Leaving, Config: strconv.FormatUint(uint64(m.Term), 10),
		Links: append(slices.Clip(m.links), details),
	}
	if !m.Ready {
		s.Unfit = notReady
	}
	return s
}

// decodeMember extracts a control-plane host's state from a gossip member, reversing member.encode.
// Details stays zero if the host runs a release that does not send it.
func decodeMember(from plan.Member) member {
	term, _ := strconv.ParseUint(from.Config, 10, 32) // 0 until the host has published its state
	m := member{Machine: owner.Machine{
		Name: from.Name, Passive: from.Passive, Ready: from.Config != "" && from.Unfit == "", Leaving: from.Draining, Term: uint32(term),
	}}
	for _, l := range from.Links {
		if l.MAC != "" {
			m.links = append(m.links, l)
		} else if d, ok := decodeDetails(l.Name); ok && len(l.Prefixes) > 0 {
			m.Details = d
			m.address = l.Prefixes[0].Addr()
		}
	}
	return m
}

func decodeDetails(text string) (d owner.Details, ok bool) {
	_, err := fmt.Sscanf(text, detailsFormat, &d.Cordoned, &d.Health.Now, &d.Health.Best, &d.Health.Worst,
		&d.Reach[0], &d.Reach[1], &d.Check[0], &d.Check[1], &d.CheckedTerm)
	d.Known = true
	return d, err == nil
}
