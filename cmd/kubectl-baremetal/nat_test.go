package main

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/condition"
)

// The plugin cannot distinguish a routed pool from a public IP that a router translates to a node.
func TestAdviceForAPoolOutsideTheSubnetsNamesNAT(t *testing.T) {
	const (
		pool       = "pools: [{name: lan, addresses: [203.0.113.7/32]}]\n"
		translated = "if a router translates these addresses (NAT), do the same, and make the router translate to the Service's new IP"
		routed     = "without NAT, name the interface in layer2.interfaces"
	)
	s := newStage(t)
	s.configure(pool)
	s.allocate("203.0.113.7")
	s.announced(metav1.ConditionTrue, "Layer2", "announcing 203.0.113.7 from n1, eth0"+condition.InNoSubnet)
	flags := s.serve()
	for _, line := range []string{"status", "doctor", "check shop/web"} {
		says(t, flags, line, "in no node's subnet", "give the pool unused addresses of the nodes' subnet", translated, routed)
	}
}
