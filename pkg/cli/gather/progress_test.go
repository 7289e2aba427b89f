package gather

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
)

func TestProgressCountsRepeatedProbesSeparately(t *testing.T) {
	for first, want := range map[outcome]string{opens: "10 10, 0 0", timesOut: "10 10, 10 10", httpErr: "10 10, 0 0"} {
		var p Progress
		probeTenAddresses(t, reading{scope: Scope{Progress: &p}, m: &model.Cluster{}}, nil, []outcome{first, opens})
		if got := fmt.Sprint(p.First.Get()) + ", " + fmt.Sprint(p.Repeated.Get()); got != want {
			t.Errorf("%s: got %s, want %s", first, got, want)
		}
	}
}

// Each of three nodes probes every IP, and is the client for a third of them.
func TestProgressIsSteady(t *testing.T) {
	const ips = 2005
	byNode := map[string][]*request{}
	for i := range ips {
		address := netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)})
		for n, node := range []string{"n1", "n2", "n3"} {
			byNode[node] = append(byNode[node], &request{Question: debugapi.Question{Address: address, AsClient: i%3 == n}})
		}
	}
	var count Count
	count.start(byNode)
	batches := map[string][][]*request{}
	for node, requests := range byNode {
		batches[node] = slices.Collect(slices.Chunk(sendOrder(requests), debugapi.MaxChecks))
		asClient := slices.DeleteFunc(slices.Clone(batches[node]), func(batch []*request) bool {
			return !slices.ContainsFunc(batch, func(q *request) bool { return q.AsClient })
		})
		if most := ips/3/debugapi.MaxChecks + 1; len(asClient) > most {
			t.Errorf("%d batches of %s wait for ARP, want %d", len(asClient), node, most)
		}
	}
	for i := range batches["n1"] {
		for node := range batches {
			count.finish(batches[node][i])
		}
		sent := min((i+1)*debugapi.MaxChecks, ips)
		if done, total := count.Get(); total != ips || done > sent || done < sent-ips/20 {
			t.Fatalf("each node has probed %d IPs, and the count is %d of %d", sent, done, total)
		}
	}
}
