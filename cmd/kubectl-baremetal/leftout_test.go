package main

import (
	"fmt"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

func TestLocalServiceIsExplainedByTheNodeOfItsPod(t *testing.T) {
	const (
		noAnnouncer = "its pods on n3 cannot be used: no live announcer"
		label       = "its pods on n3 cannot be used: label " + config.LabelExclude
	)
	stopAnnouncer := func(s *stage) { s.plan.World.Members = s.plan.World.Members[:2] }
	exclude := func(s *stage) { s.plan.World.Nodes[2].Labels = map[string]string{config.LabelExclude: ""} }
	for name, c := range map[string]struct {
		change func(*stage)
		want   string
	}{
		"no announcer":      {stopAnnouncer, noAnnouncer},
		"the exclude label": {exclude, label},
		"more nodes than a plan lists": {func(s *stage) {
			exclude(s)
			for i := range plan.Ranked {
				s.plan.World.Nodes = append(s.plan.World.Nodes, plan.Node{Name: fmt.Sprint("a", i), Ready: true})
			}
		}, label},
		"only BGP": {func(s *stage) {
			exclude(s)
			s.configure("pools: [{name: lan, addresses: [192.0.2.100-192.0.2.103]}]\n" + onePeer)
		}, label},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStage(t)
			s.plan.World.Services[0].Local = true
			s.plan.World.Services[0].Endpoints.Ready = []string{"n3"}
			s.announced(metav1.ConditionFalse, string(plan.NoEligibleNode), "not announcing 192.0.2.101: "+plan.NoEligibleNode.Meaning())
			c.change(s)
			flags := s.serve()
			for _, line := range []string{"status", "check shop/web"} {
				says(t, flags, line, c.want, "run a pod on another node, or make n3 eligible", "!it has no ready endpoint")
			}
		})
	}
}

func TestAdviceForALocalServiceOffersThePolicyCluster(t *testing.T) {
	const (
		pool  = "pools: [{name: lan, addresses: [192.0.2.100-192.0.2.103]}]\n"
		offer = "set externalTrafficPolicy: Cluster on "
		cost  = "; the pods then no longer see the clients' IPs"
	)
	share := func(s *stage) {
		second := s.plan.World.Services[0]
		second.Name = "www"
		s.plan.World.Services = append(s.plan.World.Services, second)
	}
	selectNoNode := func(s *stage) { s.configure(pool + "advertisements: [{nodeSelector: edge=true, layer2: {}}]\n") }
	loseSessions := func(s *stage) {
		s.configure(pool + onePeer)
		for i := range s.plan.World.Members {
			s.plan.World.Members[i].NoSession = true
		}
	}
	selectNoPeer := func(s *stage) {
		s.configure(pool + "advertisements: [{bgp: {}}]\nbgp: {localASN: 64500, peers: [{address: 192.0.2.1, asn: 64501, nodeSelector: rack=none}]}\n")
	}
	for name, c := range map[string]struct {
		change func(*stage)
		want   string
	}{
		"no node has a session":     {loseSessions, "!" + offer},
		"no node has a peer":        {selectNoPeer, "!" + offer},
		"layer 2":                   {func(*stage) {}, offer + "shop/web" + cost},
		"only BGP":                  {func(s *stage) { s.configure(pool + onePeer) }, offer + "shop/web" + cost},
		"a shared IP":               {share, offer + "shop/web and shop/www" + cost},
		"no other node is eligible": {selectNoNode, "!" + offer},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStage(t)
			windows := plan.Node{Name: "win1", Ready: true, Labels: map[string]string{"kubernetes.io/os": "windows"}}
			s.plan.World.Nodes = append(s.plan.World.Nodes, windows)
			s.plan.World.Services[0].Local = true
			s.plan.World.Services[0].Endpoints.Ready = []string{"win1"}
			s.announced(metav1.ConditionFalse, string(plan.NoEligibleNode), "not announcing 192.0.2.101: "+plan.NoEligibleNode.Meaning())
			c.change(s)
			flags := s.serve()
			for _, line := range []string{"status", "check shop/web"} {
				says(t, flags, line, "its pods on win1 cannot be used", c.want)
			}
		})
	}
}
