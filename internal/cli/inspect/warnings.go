package inspect

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/output"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/balancer"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// clusterWarnings warns about pools of c that contain an IP of a Node or of the API server, and
// about IPs that Services would keep although they are in no pool. found is the predicted impact of
// c.
func clusterWarnings(survey balancer.Snapshot, c config.Config, found balancer.Impact, now time.Time) []config.Error {
	out := clusterAddressWarnings(survey, c)
	var outside []string
	for _, h := range survey.Allocations(c, now).Holders {
		changes := slices.ContainsFunc(found.Effects, func(e balancer.Effect) bool { return e.Address == h.Address })
		if h.Pool == "" && !changes {
			outside = append(outside, fmt.Sprintf("%s (%s)", h.Address, h.Service))
		}
	}
	if len(outside) > 0 {
		out = append(out, config.Error{Path: "pools", Message: fmt.Sprintf(
			"%s in no pool: %s; a Service keeps such an address until it is deleted", output.Count(len(outside), "address in use is", "addresses in use are"), firstOf(outside))})
	}
	return out
}

// clusterAddressWarnings returns a warning for each pool that contains an IP of a Node or of the
// API server.
func clusterAddressWarnings(survey balancer.Snapshot, c config.Config) []config.Error {
	owners := map[netip.Addr]string{}
	for _, a := range survey.Cluster.Reserved {
		owners[a] = "the API server"
	}
	for a, node := range survey.Cluster.NodeAddresses {
		owners[a] = "Node " + node
	}
	inPool := map[string][]string{}
	for _, a := range slices.SortedFunc(maps.Keys(owners), netip.Addr.Compare) {
		if pool, ok := c.PoolOf(a); ok {
			inPool[pool.Name] = append(inPool[pool.Name], fmt.Sprintf("%s (%s)", a, owners[a]))
		}
	}
	var out []config.Error
	for i, p := range c.Pools {
		if list := inPool[p.Name]; len(list) > 0 {
			out = append(out, config.Error{Path: fmt.Sprintf("pools[%d] (%s)", i, p.Name), Message: fmt.Sprintf(
				"contains addresses of the cluster itself, which no Service gets: %s", firstOf(list))})
		}
	}
	return out
}

// firstOf joins the first ten items of list with commas, and adds ", and N more" for the rest.
func firstOf(list []string) string {
	const enough = 10
	if more := len(list) - enough; more > 0 {
		list = append(list[:enough:enough], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(list, ", ")
}
