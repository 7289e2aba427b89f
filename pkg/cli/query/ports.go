package query

import (
	"fmt"
	"io"
	"slices"
)

// ServiceSpec is the part of a Service's spec that determines which packets reach its pods.
type ServiceSpec struct {
	Service      string   `json:"service"`
	Ports        []Port   `json:"ports"`
	SourceRanges []string `json:"sourceRanges"` // empty if every client may connect
}

// Port is one port of a Service.
type Port struct {
	Port       int32  `json:"port"`
	Protocol   string `json:"protocol"`
	TargetPort string `json:"targetPort"` // a number, or the name of a container port
}

const dnsPort = 53

// printSpecs prints the ports and source ranges of the IP's Services.
func (e Explanation) printSpecs(w io.Writer) {
	var ports, ranges []string
	for _, s := range e.Specs {
		for _, p := range s.Ports {
			ports = append(ports, s.Service+": "+e.describePort(p))
		}
		for _, r := range s.SourceRanges {
			ranges = append(ranges, s.Service+": "+r)
		}
	}
	printFirstLines(w, "ports", ports)
	printFirstLines(w, "source ranges", ranges)
}

// describePort formats p, with a note if a mistake in it would not make a probe fail.
func (e Explanation) describePort(p Port) string {
	text := fmt.Sprintf("%d/%s, targetPort %s", p.Port, p.Protocol, p.TargetPort)
	switch {
	case p.Protocol != "TCP":
		return text + " (only TCP is probed)"
	case p.Port == dnsPort && !e.hasUDPPort(dnsPort):
		return text + " (most DNS clients also need a port with protocol: UDP)"
	}
	return text
}

// hasUDPPort reports whether any Service of the IP has that UDP port.
func (e Explanation) hasUDPPort(port int32) bool {
	return slices.ContainsFunc(e.Specs, func(s ServiceSpec) bool {
		return slices.ContainsFunc(s.Ports, func(p Port) bool { return p.Port == port && p.Protocol == "UDP" })
	})
}

// printFirstLines prints a labelled list, and shortens it if it is long. Media and game servers
// have hundreds of ports.
func printFirstLines(w io.Writer, label string, lines []string) {
	const maxLines = 12
	for i, text := range lines {
		if i == maxLines {
			line(w, "", fmt.Sprintf("and %d more, which -o json lists", len(lines)-maxLines))
			return
		}
		line(w, title(i, label), text)
	}
}
