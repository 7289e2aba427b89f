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

// requestWarnings returns a warning for each Service that would keep its IPs, although c could not
// grant its request again. found is the predicted impact of c.
//
// A warning names no cause, because an unrelated edit could reword that, and the warning would then
// count as added. Its path names no pool, because make deploy refuses POOL after such a warning.
func requestWarnings(survey balancer.Snapshot, c config.Config, found balancer.Impact, now time.Time) (out []config.Error) {
	affected := survey.Ungrantable(c, now)
	for _, e := range found.Effects {
		if e.Fate != balancer.Unannounced {
			delete(affected, e.Service) // it does not keep its IPs
		}
	}
	for _, key := range slices.Sorted(maps.Keys(affected)) {
		var ips []string
		for _, ip := range affected[key] {
			ips = append(ips, ip.String())
		}
		out = append(out, config.Error{Path: "pools", Message: fmt.Sprintf(
			"%s keeps %s, but its request could no longer be granted if the Service were recreated: compare the pool or address that it requests with the pools",
			key, output.List(ips))})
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
