package detector

import (
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
)

const (
	maxPorts = 8 // per interface
	macLen   = 6
)

// appendPortMACs appends the MACs of each interface's bond ports to b, as one chunk per interface.
// It appends nothing if no interface has ports.
func appendPortMACs(b []byte, links []plan.Link) []byte {
	if !slices.ContainsFunc(links, func(l plan.Link) bool { return len(l.PortMACs) > 0 }) {
		return b
	}
	for _, l := range links {
		var macs []byte
		for _, text := range l.PortMACs[:min(len(l.PortMACs), maxPorts)] {
			if mac := parseMAC(text); len(mac) == macLen {
				macs = append(macs, mac...)
			}
		}
		b = appendChunk(b, macs)
	}
	return b
}

// portMACs decodes the data written by appendPortMACs into the PortMACs of links. Earlier releases
// omit this data.
func (r *reader) portMACs(links []plan.Link) {
	if len(r.buf) == 0 {
		return
	}
	for i := range links {
		for mac := range slices.Chunk(r.chunk(maxPorts*macLen), macLen) {
			links[i].PortMACs = append(links[i].PortMACs, formatMAC(mac))
		}
	}
}
