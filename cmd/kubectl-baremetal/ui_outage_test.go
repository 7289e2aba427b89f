package main

import (
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const (
	webIsNotServed = "\nshop/web | not served |"
	webIsAnnounced = "\nshop/web | announced |"
	webIsServed    = "\nshop/web | served |"
)

// twoNodes returns a cluster of two nodes after changes. Only n1 has a pod.
func twoNodes(t *testing.T, changes ...func(*stage)) *stage {
	s := newStage(t)
	s.small(2, 0).nodes = []string{"n1"}
	s.plan.World.Services[0].Endpoints.Ready = []string{"n1"}
	for _, change := range changes {
		change(s)
	}
	return s
}

func inLayer2(*stage) {}

// rejectsTheIP lets each node reset the connections to the Service's IP, although the pods answer.
func rejectsTheIP(s *stage) { s.network.forwarded = func(string, string) reply { return reset } }

func podsRefuse(s *stage) { s.network.allPodsRefuse() }

// noSessions ends all BGP sessions. The condition Announced does not show that yet.
func noSessions(s *stage) {
	for i := range s.plan.World.Members {
		s.plan.World.Members[i].NoSession = true
	}
	s.edits = append(s.edits, func(p *debugapi.Plan) { p.World.Self.NoSession = true })
}

func n2IsOff(s *stage) {
	s.plan.World.Members = s.plan.World.Members[:1]
	s.plan.Outages = []debugapi.Outage{{Node: "n2", Cause: plan.CauseMachineSilent}}
}

func n2HasExited(s *stage) {
	s.plan.World.Members[1].Stopped = true
}

func n2DoesNotAnswer(s *stage) { s.failRequests("", "n2") }

// An outage keeps the nodes from probing the Service's IP, but not its pod.
type outage struct{ mode, begin func(*stage) }

var outages = map[string]outage{
	"no BGP session":            {(*stage).onlyBGP, noSessions},
	"BGP, node is off":          {(*stage).onlyBGP, n2IsOff},
	"BGP, announcer exited":     {(*stage).onlyBGP, n2HasExited},
	"BGP, no answer":            {(*stage).onlyBGP, n2DoesNotAnswer},
	"layer 2, node is off":      {inLayer2, n2IsOff},
	"layer 2, announcer exited": {inLayer2, n2HasExited},
	"layer 2, no answer":        {inLayer2, n2DoesNotAnswer},
}

func TestPageKeepsAFailedIPDuringAnOutage(t *testing.T) {
	for name, o := range outages {
		t.Run(name, func(t *testing.T) {
			c := newLiveCluster(twoNodes(t, o.mode, rejectsTheIP))
			c.shows(webIsNotServed)
			c.become(twoNodes(t, o.mode, rejectsTheIP, o.begin))
			c.shows(webIsNotServed)

			t.Log("the pod fails too, and recovers")
			c.become(twoNodes(t, o.mode, rejectsTheIP, o.begin, podsRefuse))
			c.shows(webIsNotServed)
			c.become(twoNodes(t, o.mode, rejectsTheIP, o.begin))
			c.shows(webIsNotServed)

			c.become(twoNodes(t, o.mode, rejectsTheIP))
			c.shows("h1: bad(", webIsNotServed)
			c.become(twoNodes(t, o.mode))
			c.shows("h1: good(", webIsServed)
		})
	}
}

func TestPageEndsAFailureOfThePodsWhenTheyAnswer(t *testing.T) {
	repair := func(t *testing.T, cluster func() *stage) {
		c := newLiveCluster(cluster().with(podsRefuse))
		c.shows(webIsNotServed, "targetPort")
		c.become(cluster())
		c.shows("!"+webIsNotServed, "!targetPort")
	}
	t.Run("one node", func(t *testing.T) {
		repair(t, func() *stage { return newStage(t).with(func(s *stage) { s.small(1, 0) }) })
	})
	for name, o := range outages {
		t.Run(name, func(t *testing.T) {
			repair(t, func() *stage { return twoNodes(t, o.mode, o.begin) })
		})
	}
}

func TestPageEndsAFailureAfterAnEditDuringAnOutage(t *testing.T) {
	for edit, change := range map[string]func(*stage){
		"only UDP": onlyUDP,
		"scaled to zero": func(s *stage) {
			s.plan.World.Services[0].Endpoints = plan.Endpoints{}
			s.announced(metav1.ConditionFalse, string(plan.NoEndpoints), "no ready endpoint")
			delete(s.objects, "/api/v1/namespaces/shop/pods")
			s.objects["/apis/apps/v1/namespaces/shop/deployments"] = appsv1.DeploymentList{Items: []appsv1.Deployment{deploymentOf("shop", "web", 0)}}
		},
		"announced by others": func(s *stage) {
			s.configure("pools: [{name: lan, addresses: [192.0.2.100/30, 203.0.113.0/28], announcedByOthers: true}]\n" +
				"advertisements: [{nodeSelector: '" + config.NoNode + "', layer2: {}}]\n")
			s.announced(metav1.ConditionUnknown, config.AnnouncedByOthers, "another program announces it")
		},
	} {
		for name, o := range outages {
			t.Run(edit+"/"+name, func(t *testing.T) {
				c := newLiveCluster(twoNodes(t, o.mode, rejectsTheIP))
				c.shows(webIsNotServed)
				c.become(twoNodes(t, o.mode, o.begin, change))
				c.shows("\nshop/web |", "!"+webIsNotServed, "!is refused")
			})
		}
	}
}

func TestPageEndsAFailureWhenTheOtherNodeIsDeleted(t *testing.T) {
	c := newLiveCluster(twoNodes(t, rejectsTheIP))
	c.shows(webIsNotServed)
	c.become(newStage(t).with(func(s *stage) { s.small(1, 0) }))
	c.shows(webIsAnnounced)
}

// ARP is all that can be probed of a Service with only UDP ports.
func TestPageKeepsAFailureOfARPUntilARPIsProbed(t *testing.T) {
	const noAnswer = "a test from n2 failed: no answer"
	losesReplies := func(s *stage) {
		skip := s.answer
		s.answer = func(l *debugapi.CheckedLink) {
			skip(l)
			l.Answers = nil
		}
	}
	c := newLiveCluster(twoNodes(t, onlyUDP, losesReplies))
	c.shows(noAnswer)
	c.become(twoNodes(t, onlyUDP, n2IsOff))
	c.shows(noAnswer)

	thirdNodeIsOff := newStage(t)
	thirdNodeIsOff.small(2, 1)
	thirdNodeIsOff.plan.World.Services[0].Endpoints.Ready = []string{"n1"}
	c.become(thirdNodeIsOff.with(onlyUDP))
	c.shows(webIsAnnounced, "!"+noAnswer)
}

func TestPageGivesNoOutdatedReasonForAMissingProbe(t *testing.T) {
	for name, o := range outages {
		t.Run(name, func(t *testing.T) {
			c := newLiveCluster(twoNodes(t, o.mode, o.begin))
			c.shows("not probed: ", "!LAN", "!are due")
			c.shows("not probed: ", "!LAN", "!are due")
			c.become(twoNodes(t, o.mode))
			c.shows(webIsAnnounced, "| not probed: the next probes are due within a minute\n")
		})
	}
}

func TestPageNamesTheFailedRequestForABGPAddress(t *testing.T) {
	s := twoNodes(t, (*stage).onlyBGP)
	s.failRequests(debugapi.CheckPath)
	newLiveCluster(s).shows(webIsAnnounced, "| not probed: n1 sent no probe: ", "!LAN")

	t.Log("the only advertising node does not answer")
	s = twoNodes(t, (*stage).onlyBGP, n2DoesNotAnswer)
	s.plan.World.Services[0].Local, s.plan.World.Services[0].Endpoints.Ready = true, []string{"n2"}
	newLiveCluster(s).shows("1 node by BGP", "| not probed: n2 sent no probe: ")
}
