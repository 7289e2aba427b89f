package gather

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/cluster"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/model"
)

// This file sends the probe requests to the announcers. followup.go decides what the later rounds
// contain.

// repeatBatchSize is how many addresses an announcer probes at once when it repeats timeouts. The
// first round may have overloaded it.
const repeatBatchSize = 4

// runProbes has each node send the probes that byNode assigns to it, and stores the results in each
// model.Probe. There are up to four rounds:
//
//  1. All probes. With Scope.PodsAfterFailure, only the probes of the Service IPs.
//  2. With Scope.PodsAfterFailure, the probes of the pods that are still needed.
//  3. The probes that have timed out, a few at a time.
//  4. If an announcer was too slow even for those, the discarded probes of one IP.
func (rd reading) runProbes(ctx context.Context, a *cluster.Announcers, byNode map[string][]*probeSet) {
	first, repeat := rd.firstRound(), rd.repeatRound()
	if p := rd.scope.Progress; p != nil {
		first.count, repeat.count = &p.First, &p.Repeated
	}
	first.run(ctx, a, byNode)
	if rd.scope.PodsAfterFailure {
		rd.podRound(byNode).run(ctx, a, byNode)
	}
	repeat.run(ctx, a, byNode)
	rd.singleAddressRound(lowestDiscardedAddress(byNode)).run(ctx, a, byNode)
}

// firstRound returns the round that sends all assigned probes, except the direct probes of pods if
// Scope.PodsAfterFailure is set.
func (rd reading) firstRound() round {
	r := round{batchSize: debugapi.MaxChecks}
	r.choose = func(_ string, q *probeSet) debugapi.Question {
		part := q.Question
		if rd.scope.PodsAfterFailure {
			part.PodsOn = nil
		}
		return part
	}
	r.merge = func(q *probeSet, answer model.Known[debugapi.Check]) { q.result = answer }
	return r
}

// podRound returns the round that probes pods directly, for the IPs whose first round failed or was
// inconclusive, and for the IPs of Scope.Failed, whose first round may have missed a broken pod.
func (rd reading) podRound(byNode map[string][]*probeSet) round {
	services := servicesByAddress(rd.m.Reports.Snapshot)
	failedNodes := map[string]bool{} // another request would probably wait for a timeout again
	for node, questions := range byNode {
		failedNodes[node] = slices.ContainsFunc(questions, func(q *probeSet) bool { return q.result.Why != "" })
	}
	r := round{batchSize: debugapi.MaxChecks}
	r.choose = func(node string, q *probeSet) debugapi.Question {
		needed := needsPodProbes(q.probe, services[q.Address]) || slices.Contains(rd.scope.Failed, q.Address)
		if failedNodes[node] || !needed {
			return debugapi.Question{}
		}
		return debugapi.Question{Address: q.Address, PodsOn: q.PodsOn}
	}
	r.merge = func(q *probeSet, answer model.Known[debugapi.Check]) {
		if answer.Why == "" {
			q.result.Value.Address = q.Address
			q.result.Value.Pods = answer.Value.Pods
			q.result.Value.ReadyPods = answer.Value.ReadyPods
		}
	}
	return r
}

// repeatRound returns the round that repeats the probes that have timed out.
func (rd reading) repeatRound() round {
	services := servicesByAddress(rd.m.Reports.Snapshot)
	deadNodes := rd.m.UnreachableNodes()
	r := round{batchSize: repeatBatchSize}
	r.choose = func(_ string, q *probeSet) debugapi.Question {
		// A ready pod on a dead node explains timeouts, and commands must stay fast during an outage.
		if hasPodOn(services[q.Address], deadNodes) {
			return debugapi.Question{}
		}
		return timedOutPaths(q.result.Value)
	}
	r.merge = func(q *probeSet, answer model.Known[debugapi.Check]) { replaceTimeouts(&q.result.Value, answer) }
	return r
}

// singleAddressRound is like repeatRound, but only for address, and only on the nodes that were too
// slow. One IP is enough to prove a fault, and each further IP would make the user wait.
func (rd reading) singleAddressRound(address netip.Addr) round {
	repeat := rd.repeatRound()
	r := repeat
	r.choose = func(node string, q *probeSet) debugapi.Question {
		if q.Address != address || !wasTooSlow(q.result.Value) {
			return debugapi.Question{}
		}
		return repeat.choose(node, q)
	}
	return r
}

// round is one round of probes. It sends a part of the probes that are assigned to each node.
type round struct {
	batchSize int    // addresses per HTTP request
	count     *Count // nil if the round's progress is not shown

	// choose returns the part to send. A part without probes is not sent.
	choose func(node string, q *probeSet) debugapi.Question

	// merge adds the result of that part to q.result.
	merge func(q *probeSet, answer model.Known[debugapi.Check])
}

// request contains the probes that one node sends for one IP in one round.
type request struct {
	debugapi.Question
	whole  *probeSet
	result model.Known[debugapi.Check]
}

// run sends the round to all nodes in parallel, and then updates the probes.
func (r round) run(ctx context.Context, a *cluster.Announcers, byNode map[string][]*probeSet) {
	requests := map[string][]*request{}
	for node, questions := range byNode {
		for _, q := range questions {
			part := r.choose(node, q)
			if hasProbes(part) {
				requests[node] = append(requests[node], &request{Question: part, whole: q})
			}
		}
	}
	r.count.start(requests)
	var g errgroup.Group
	g.SetLimit(cluster.MaxConcurrentRequests)
	for node := range requests {
		g.Go(func() error {
			r.send(ctx, a, node, requests[node])
			return nil
		})
	}
	_ = g.Wait() // each answer has its own error
	for node := range requests {
		for _, sent := range requests[node] {
			r.merge(sent.whole, sent.result)
			sent.whole.store(node)
			if sent.incomplete() {
				sent.whole.probe.Incomplete = true
			}
			if p := sent.whole.probe; sent.result.Why != "" {
				if p.FailedRequests == nil {
					p.FailedRequests = map[string]string{}
				}
				p.FailedRequests[node] = sent.result.Why
			}
		}
	}
}

// incomplete reports whether the request has failed, the announcer was too slow, or the announcer
// has elected another owner.
func (q *request) incomplete() bool {
	moving := q.AsClient && q.result.Value.Owner != q.whole.probe.Verdict.Owner
	return q.result.Why != "" || wasTooSlow(q.result.Value) || moving
}

// store copies the result of q, which node has reported, into the IP's model.Probe.
func (q *probeSet) store(node string) {
	if q.AsClient {
		q.probe.Check = q.result
	}
	if q.result.Value.Address.IsValid() {
		q.probe.Compared[node] = q.result.Value
	}
}

// send sends requests to the announcer on node in batches, and stores each result in its request.
// After an error, the remaining requests get that error without being sent.
func (r round) send(ctx context.Context, a *cluster.Announcers, node string, requests []*request) {
	unsent := sendOrder(requests)
	size := r.batchSize
	var err error
	for len(unsent) > 0 {
		batch := unsent[:min(size, len(unsent))]
		unsent = unsent[len(batch):]
		var checks []debugapi.Check
		if err == nil {
			checks, err = requestProbes(ctx, a, node, batch)
		}
		for _, q := range batch {
			q.result = resultFor(q.Address, checks, err)
		}
		r.count.finish(batch)
		// If every address of a small batch has timed out, the load was not the cause. Small
		// batches would then only make the user wait.
		size = r.batchSize
		if allTimedOut(checks) {
			size = debugapi.MaxChecks
		}
	}
}

// sendOrder returns one node's requests, which are sorted by IP and not empty, in the order in which
// to send them.
func sendOrder(requests []*request) []*request {
	// A batch takes longer if it includes ARP or NDP, so those requests go together.
	asClient := slices.DeleteFunc(slices.Clone(requests), func(q *request) bool { return !q.AsClient })
	others := slices.DeleteFunc(slices.Clone(requests), func(q *request) bool { return q.AsClient })
	batches := slices.Collect(slices.Chunk(append(asClient, others...), debugapi.MaxChecks))

	// The two kinds of batches take turns. Otherwise no IP would be done before the nodes had sent all
	// their ARP and NDP probes, and the progress would stay at 0. The last batch may be short.
	slices.SortStableFunc(batches[:len(batches)-1], func(a, b []*request) int { return a[0].Address.Compare(b[0].Address) })
	return slices.Concat(batches...)
}

// resultFor returns the element of checks for address. The result is unknown if err, the error of
// the batch, is set or the address is missing.
func resultFor(address netip.Addr, checks []debugapi.Check, err error) model.Known[debugapi.Check] {
	check, found := find(checks, func(c debugapi.Check) bool { return c.Address == address })
	if err == nil && !found {
		err = errors.New("its answer lacks the address")
	}
	return model.KnownIf(check, err)
}

// requestProbes has the announcer on node run a batch of probes, and returns the results.
func requestProbes(ctx context.Context, a *cluster.Announcers, node string, batch []*request) ([]debugapi.Check, error) {
	t, ok := a.On(node)
	if !ok {
		return nil, errors.New("its announcer has no running Pod")
	}
	var questions []debugapi.Question
	for _, q := range batch {
		questions = append(questions, q.Question)
	}
	page, err := a.Get(ctx, t, debugapi.CheckPath+"?"+debugapi.CheckQuery(questions).Encode())
	if err != nil {
		return nil, err
	}
	var checks []debugapi.Check
	if json.Unmarshal(page, &checks) != nil {
		return nil, fmt.Errorf("this is not a %s page", debugapi.CheckPath)
	}
	return checks, nil
}
