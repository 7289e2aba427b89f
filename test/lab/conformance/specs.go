package main

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// A spec is one of Kubernetes' tests with the label Feature:LoadBalancer.
type spec struct {
	text string // as upstream has it, without the tags in brackets
	long bool   // it takes ten minutes or more

	// uncounted says why the spec is no evidence for the product. Empty: it is.
	uncounted string
	// deviation is part of the message with which the spec fails by design. Empty: it must pass.
	deviation string
	// byChance lets a spec with a deviation pass.
	byChance bool
}

// control is the spec that must fail once the announcers are removed.
var control = spec{text: "should work for type=LoadBalancer"}

// specs are all that upstream has. README.md lists the uncounted specs. The
// slowest come first, so that a run ends sooner.
var specs = []spec{
	{text: "should not have connectivity disruption during rolling update with externalTrafficPolicy=Cluster", long: true},
	{text: "should not have connectivity disruption during rolling update with externalTrafficPolicy=Local", long: true},
	{
		text: "should handle load balancer cleanup finalizer for service", long: true,
		uncounted: "the controller sets no finalizer, because a deleted Service leaves nothing to clean up",
		deviation: "Failed to wait for service to hasFinalizer=true",
	},
	{
		text: "should be able to switch session affinity for LoadBalancer service with Local traffic policy", long: true,
		uncounted: "by layer 2 one node gets all requests, and the spec usually puts one pod on each node",
		deviation: "Affinity shouldn't hold but did", byChance: true,
	},
	{text: "should be able to change the type and ports of a UDP service"},
	{text: "should only allow access from service loadbalancer source ranges"},
	{text: "should be able to change the type and ports of a TCP service"},
	{text: "should only target nodes with endpoints"},
	control,
	{text: "should work from pods"},
	{text: "should be able to preserve UDP traffic when server pod cycles for a LoadBalancer service on different nodes"},
	{text: "should be able to preserve UDP traffic when server pod cycles for a LoadBalancer service on the same nodes"},
	{text: "should be able to create LoadBalancer Service without NodePort and change it"},
	{text: "should be able to switch session affinity for LoadBalancer service with Cluster traffic policy"},
	{text: "should have session affinity work for LoadBalancer service with Cluster traffic policy"},
	{text: "should have session affinity work for LoadBalancer service with Local traffic policy"},
	{
		text:      "should target all nodes with endpoints",
		uncounted: "it compares answers that contain the time, so it passes although one node gets all requests",
	},
}

// limit bounds a spec. Upstream waits for clouds, up to a quarter of an hour per step.
func (s spec) limit() time.Duration {
	if s.long {
		return 30 * time.Minute
	}
	return 5 * time.Minute
}

// choose returns the specs to run: those whose text contains part, or without one the
// short ones, or all.
func choose(part string, all bool) ([]spec, error) {
	chosen := slices.DeleteFunc(slices.Clone(specs), func(s spec) bool {
		return !strings.Contains(s.text, part) || (s.long && part == "" && !all)
	})
	if len(chosen) == 0 {
		return nil, fmt.Errorf("no spec contains %q: test/lab/conformance/specs.go lists them", part)
	}
	return chosen, nil
}

// checkComplete fails unless specs has exactly the texts that upstream has.
func checkComplete(upstream []string) error {
	var ours, wrong []string
	for _, s := range specs {
		ours = append(ours, s.text)
		if !slices.Contains(upstream, s.text) {
			wrong = append(wrong, "gone: "+s.text)
		}
	}
	for _, text := range upstream {
		if !slices.Contains(ours, text) {
			wrong = append(wrong, "new: "+text)
		}
	}
	if len(wrong) > 0 {
		return fmt.Errorf("upstream's specs have changed; update test/lab/conformance/specs.go:\n%s", strings.Join(wrong, "\n"))
	}
	return nil
}
