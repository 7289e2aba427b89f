package query

import (
	"maps"
	"slices"
)

// deadNodeLines returns a message for each dead node that still has a ready endpoint. It states
// that the nftables rules steer traffic away from the node's pods, or why they do not.
func (e Endpoints) deadNodeLines() (lines []string) {
	for _, node := range slices.Sorted(maps.Keys(e.DeadNodes)) {
		if why := e.DeadNodes[node].Why(); why != "" {
			lines = append(lines, node+" seems dead, but its pods still get requests, because "+why)
		} else {
			lines = append(lines, node+" is dead: the nftables rules make kube-proxy choose another pod, in nftables or iptables mode")
		}
	}
	return lines
}
