package diagnose

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/cli/model"
)

func TestRepairedStatusIsNoCauseAndIsSoonForgotten(t *testing.T) {
	s := healthy(t)
	const message = "no node has a link for it"
	svc := s.service(message)
	svc.Status.Conditions[1].Status = metav1.ConditionFalse
	repaired(s)
	s.AllPods.Value = []model.Pod{{Images: []string{"metallb"}}}
	services, _ := Services(s.read())
	if got := services[0]; got.Why() != message || find(got.Findings, StatusFinding).Verdict != Warn {
		t.Errorf("just after a repair the cause is %q, of %+v", got.Why(), got.Findings)
	}

	s.Now = s.Now.Add(10 * time.Minute)
	if services, _ = Services(s.read()); len(services[0].Findings) > 0 {
		t.Errorf("ten minutes later: %+v", services[0].Findings)
	}

	svc.Status.LoadBalancer.Ingress = nil
	if services, _ = Services(s.read()); services[0].Why() != find(services[0].Findings, StatusFinding).Seen {
		t.Errorf("without its address the cause is %q", services[0].Why())
	}
}

func TestDeadNodeHidesNoGapBetweenOthers(t *testing.T) {
	s := healthy(t)
	s.kill("n3", 24*time.Hour)
	if c := find(Status(s.read()).Checks, gossipCheck); c != (Check{}) {
		t.Errorf("without a gap: %+v", c)
	}
	s.pages[1].World.Members = s.pages[1].World.Members[1:]
	if c := find(Status(s.read()).Checks, gossipCheck); c.Seen != "n2 does not see n1" {
		t.Errorf("with a gap: %+v", c)
	}
}
