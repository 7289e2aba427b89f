package plan

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Table formats verdicts as human-readable text. Each address gets a line with its owner, followed
// by the details of the election.
func Table(verdicts []Verdict) string {
	var b strings.Builder
	for _, v := range verdicts {
		v.write(&b)
	}
	return b.String()
}

func (v Verdict) write(b *strings.Builder) {
	fmt.Fprintf(b, "%s  %s  %s\n", v.Address, v.headline(), strings.Join(v.Services, ", "))
	if names := linkNames(v.Links); len(names) > 0 {
		writeLine(b, "interfaces", names)
	}
	if v.DecidedBy != "" {
		writeLine(b, "decided by", []string{string(v.DecidedBy)})
	}
	if v.Home != "" && v.Home != v.Owner {
		writeLine(b, "home", []string{strings.TrimSpace(v.Home + " " + string(v.HomeUnsuitable))})
	}
	if v.LostSubnet.IsValid() {
		writeLine(b, "outside of", []string{v.LostSubnet.String()})
	}
	if len(v.Candidates) > 0 {
		var names []string
		for _, name := range v.Candidates {
			names = append(names, v.describeCandidate(name))
		}
		if more := v.Eligible - len(names); more > 0 {
			names = append(names, fmt.Sprintf("and %d more", more))
		}
		writeLine(b, "candidates", names)
	}
	var out, ignored []string
	for _, e := range v.Excluded {
		out = append(out, fmt.Sprintf("%s %s", e.Node, e.Reason))
	}
	if more := v.MoreExcluded(); more > 0 {
		out = append(out, fmt.Sprintf("and %d more", more))
	}
	for _, h := range v.Holders {
		if h.Reason != Honoured && h.Reason != v.Reason {
			ignored = append(ignored, fmt.Sprintf("%s %s", h.Service, h.Reason))
		}
	}
	var routed []string
	for _, service := range slices.Sorted(maps.Keys(v.Routed)) {
		text := fmt.Sprintf("for %s from %d", service, v.Advertising(service))
		if down := v.WithoutSession[service]; down > 0 {
			text += fmt.Sprintf(" (%d without a BGP session)", down)
		}
		routed = append(routed, text)
	}
	writeLine(b, "to routers", routed)
	writeLine(b, "left out", out)
	writeLine(b, "ignored", ignored)
	writeLine(b, "not served", v.Unserved)
}

// describeCandidate returns the candidate's name, followed by the reason in parentheses if it is
// ranked below healthy nodes.
func (v Verdict) describeCandidate(candidate string) string {
	if reason := v.Behind[candidate]; reason != "" {
		return fmt.Sprintf("%s (%s)", candidate, reason)
	}
	return candidate
}

// MoreExcluded returns the number of excluded nodes that the truncated list v.Excluded omits.
func (v Verdict) MoreExcluded() int {
	more := -len(v.Excluded)
	for _, n := range v.LeftOut {
		more += n
	}
	return more
}

// headline returns a short text with the address's owner and any stand-in, or with the reason why
// there is no owner.
func (v Verdict) headline() string {
	if v.Owner == "" {
		return "nobody: " + string(v.Reason)
	}
	if v.StandIn != "" {
		return v.Owner + " (" + v.StandIn + " stands in)"
	}
	return v.Owner
}

func writeLine(b *strings.Builder, title string, items []string) {
	if len(items) > 0 {
		fmt.Fprintf(b, "  %-10s  %s\n", title, strings.Join(items, ", "))
	}
}
