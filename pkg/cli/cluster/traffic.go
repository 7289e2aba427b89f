package cluster

import (
	"context"
	"encoding/json"
	"net/netip"
	"net/url"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

// Traffic returns the traffic counters for addresses from each of nodes, by node. It omits nodes
// that fail or do not respond within a short timeout.
func (a *Announcers) Traffic(ctx context.Context, nodes []string, addresses []netip.Addr) map[string]debugapi.Traffic {
	query := url.Values{}
	for _, address := range addresses {
		query.Add("address", address.String())
	}
	var targets []Target
	for _, node := range nodes {
		if t, ok := a.On(node); ok && !slices.Contains(targets, t) {
			targets = append(targets, t)
		}
	}
	pages := map[string]debugapi.Traffic{}
	a.withConfirmTimeout().Each(ctx, targets, debugapi.TrafficPath+"?"+query.Encode(), func(_ Target, r Reply) {
		var page debugapi.Traffic
		if r.Err == nil && json.Unmarshal(r.Page, &page) == nil {
			pages[page.Node] = page
		}
	})
	return pages
}
