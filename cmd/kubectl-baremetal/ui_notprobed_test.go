package main

import (
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

// cannotProbe returns a change after which the announcers skip the port of service. Earlier changes
// still apply to the other Services.
func cannotProbe(service string) func(*stage) {
	return func(s *stage) {
		answer := s.answer
		s.answer = func(l *debugapi.CheckedLink) {
			answer(l)
			if l.Ports[0].Service == service {
				l.Ports[0] = l.Ports[0].NotTried("it has no node port")
			}
		}
	}
}

func TestPageRowShowsWhyItsServiceIsNotProbed(t *testing.T) {
	const row = "\nshop/api | announced | 10.1.0.1 | 80 | 2 of 2 | "
	c := newLiveCluster(shopWith(t, 1).with(cannotProbe("shop/api")))
	c.shows("p: shop/api not probed: it has no node port.\n", row+"n1 | AGE [TIME] |  | not probed: it has no node port\n")

	t.Log("the Service leaves the sample")
	newest := shopWith(t, 40).with(cannotProbe("shop/api"))
	newest.services()[0].CreationTimestamp.Time = sceneTime.AddDate(0, 0, 1)
	c = newLiveCluster(newest)
	c.shows("| not probed: it has no node port\n")
	c.become(crowdedShop(t).with(cannotProbe("shop/api")))
	c.shows(row+"n2 | AGE [TIME] |  |\n", "!not probed")
}

func TestPageDoesNotListAServiceAsNotProbedIfItsRowShowsAProbe(t *testing.T) {
	const probed = "| AGE [TIME] | port 80"
	t.Run("only its pods can be probed", func(t *testing.T) {
		s := newStage(t)
		s.probesNodePorts().podReplies(reset, func(string, string) bool { return true })
		newLiveCluster(s).shows("\nshop/web | not served |", probed, "p: Probed 1 of 1.\n", "!not probed")
	})
	t.Run("it has failed an earlier probe", func(t *testing.T) {
		c := newLiveCluster(shopWith(t, 0).with(apiRefusesItsPort))
		c.shows(apiIsNotServed)
		s := shopWith(t, 0)
		s.answer = func(l *debugapi.CheckedLink) { l.Ports[0] = l.Ports[0].NotTried(debugapi.TooSlow) }
		c.become(s)
		c.shows(apiIsNotServed, probed, "p: Probed 1 of 1.\n", "!not probed")
	})
}
