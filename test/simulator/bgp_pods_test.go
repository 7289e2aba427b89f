package simulator

import (
	"math/rand/v2"
	"slices"

	"github.com/ccm-baremetal/ccm-baremetal/test/simulator/checker"
)

// Faults that change the pods of all Services. No seed draws them.

// movePods moves the pods on n to the last worker.
func movePods(c *cluster, n *node, _ *rand.Rand) fault {
	to := c.nodes[c.workers-1]
	begin, end := c.replacePods(func(pods []*node) []*node {
		if !slices.Contains(pods, n) {
			return pods
		}
		others := slices.DeleteFunc(slices.Clone(pods), func(pod *node) bool { return pod == n || pod == to })
		return append(others, to)
	})
	return fault{name: "the pods on " + n.name + " move to " + to.name, kind: checker.MoveEndpoints, hits: []*node{n, to}, begin: begin, end: end}
}

// noPods scales all Services to zero.
func noPods(c *cluster, _ *rand.Rand) fault {
	begin, end := c.replacePods(func([]*node) []*node { return nil })
	return fault{name: "no Service has a pod", kind: checker.MoveEndpoints, hits: c.nodes, begin: begin, end: end}
}

// replacePods returns a function that gives each Service the pods that replace returns for its current
// pods, and a function that restores them.
func (c *cluster) replacePods(replace func(pods []*node) []*node) (begin, end func()) {
	original := map[*service][]*node{}
	begin = func() {
		for _, s := range c.services {
			original[s] = s.endpoints
			s.endpoints = replace(s.endpoints)
			c.putEndpoints(s)
		}
	}
	end = func() {
		for _, s := range c.services {
			s.endpoints = original[s]
			c.putEndpoints(s)
		}
	}
	return begin, end
}
