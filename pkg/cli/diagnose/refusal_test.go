package diagnose

import (
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

const (
	quotaMessage = "failed quota: house-rules: must specify limits.memory"
	podsRefused  = "its pods cannot be created\n  " + quotaMessage
)

// announcerEvent adds an event of the DaemonSet that last occurred some time ago.
func (s *scenario) announcerEvent(reason, message string, ago time.Duration) *v1.Event {
	s.PodCreations = append(s.PodCreations, v1.Event{
		InvolvedObject: v1.ObjectReference{Name: config.AnnouncerName},
		Reason:         reason,
		Message:        message,
		FirstTimestamp: metav1.NewTime(s.Now.Add(-48 * time.Hour)),
		LastTimestamp:  metav1.NewTime(s.Now.Add(-ago)),
	})
	return &s.PodCreations[len(s.PodCreations)-1]
}

// announcerPod adds a running announcer pod that was created some time ago.
func (s *scenario) announcerPod(node string, ago time.Duration) *v1.Pod {
	s.pod(config.AnnouncerName, node, v1.PodStatus{Phase: v1.PodRunning})
	s.DaemonSet.Value.Status.CurrentNumberScheduled++
	p := &s.OwnPods.Value[len(s.OwnPods.Value)-1]
	p.CreationTimestamp.Time = s.Now.Add(-ago)
	return p
}

// refusedAnnouncer returns a cluster in which a rollout has deleted the announcer of n3. Its successor
// was last refused 50 minutes ago.
func refusedAnnouncer(t *testing.T) *scenario {
	s := healthy(t)
	s.announcerPod("n1", 24*time.Hour)
	s.announcerPod("n2", 24*time.Hour)
	s.DaemonSet.Value.Status.NumberReady = 2
	s.kill("n3", time.Hour)
	s.pages[0].Outages[0].Cause = plan.CauseAnnouncerStopped
	s.announcerEvent("FailedCreate", quotaMessage, 50*time.Minute)
	return s
}

// refuseControllers gives the Deployment the condition of a refused rollout.
func (s *scenario) refuseControllers() *appsv1.DeploymentCondition {
	status := &s.Deployment.Value.Status
	status.UnavailableReplicas = 1
	status.Conditions = []appsv1.DeploymentCondition{{Type: appsv1.DeploymentReplicaFailure, Status: v1.ConditionTrue, Reason: "FailedCreate", Message: quotaMessage}}
	return &status.Conditions[0]
}

// wantPods checks the pods finding of both doctor and status. An empty verdict means no finding.
func (s *scenario) wantPods(verdict finding.Verdict, seen string) {
	s.t.Helper()
	for _, checks := range [][]finding.Finding{Doctor(s.read()), Status(s.read()).Checks} {
		if c := find(checks, PodsCheck); c.Verdict != verdict || c.Seen != seen {
			s.t.Errorf("got %+v, want %q and %q", c, verdict, seen)
		}
	}
}

func TestRefusedAnnouncerPodIsReported(t *testing.T) {
	for name, change := range map[string]func(*scenario){
		"however old the event is":         func(*scenario) {},
		"after an earlier creation":        func(s *scenario) { s.announcerEvent("SuccessfulCreate", "", time.Hour) },
		"after another refusal":            func(s *scenario) { s.announcerEvent("FailedCreate", "violates PodSecurity", time.Hour) },
		"beside a pod of the same second":  func(s *scenario) { s.OwnPods.Value[0].CreationTimestamp = s.PodCreations[0].LastTimestamp },
		"beside a newer controller pod":    func(s *scenario) { s.announcerPod("n1", 0).Labels[config.LabelName] = config.ControllerName },
		"beside another DaemonSet's event": func(s *scenario) { s.announcerEvent("SuccessfulCreate", "", 0).InvolvedObject.Name = "kube-proxy" },
	} {
		t.Run(name, func(t *testing.T) {
			s := refusedAnnouncer(t)
			change(s)
			s.DaemonSet.Value.Status.CurrentNumberScheduled = 2
			s.wantPods(finding.Warn, "announcer: "+podsRefused)
			if c := Status(s.read()).Check("announcers"); c.Verdict != finding.Warn || c.Seen != "2 of 3 ready (see pods)" {
				t.Errorf("got %+v", c)
			}
		})
	}
}

func TestPastRefusalOfAnAnnouncerPodIsIgnored(t *testing.T) {
	for name, change := range map[string]func(*scenario){
		"the pod exists again": func(s *scenario) { s.announcerPod("n3", time.Minute) },
		"a node joins": func(s *scenario) {
			s.announcerPod("n3", time.Minute)
			s.DaemonSet.Value.Status.DesiredNumberScheduled++
		},
		"a healthy rollout replaces an older pod": func(s *scenario) {
			s.announcerPod("n3", time.Minute)
			s.OwnPods.Value = s.OwnPods.Value[1:]
			s.DaemonSet.Value.Status.CurrentNumberScheduled--
		},
		"a healthy rollout replaces the only newer pod": func(s *scenario) { s.announcerEvent("SuccessfulCreate", "", time.Minute) },
		"a node is off":                       func(s *scenario) { s.announcerPod("n3", 24*time.Hour) },
		"a node is off, and its pod is stuck": func(s *scenario) { s.announcerPod("n3", 24*time.Hour).DeletionTimestamp = new(metav1.NewTime(s.Now)) },
		"the Node was deleted":                func(s *scenario) { s.DaemonSet.Value.Status.DesiredNumberScheduled-- },
		"it was installed again":              func(s *scenario) { s.DaemonSet.Value.UID = "new" },
		"the pods cannot be listed":           func(s *scenario) { s.OwnPods.Value, s.OwnPods.Why = nil, readError },
	} {
		t.Run(name, func(t *testing.T) {
			s := refusedAnnouncer(t)
			change(s)
			s.wantPods("", "")
		})
	}
}

func TestRefusedControllerPodFailsOnlyIfNoneRuns(t *testing.T) {
	const warning, failure = "controller: " + podsRefused, "no controller runs: " + podsRefused
	inPhase := func(phase v1.PodPhase) func(*scenario) {
		return func(s *scenario) { s.pod(config.ControllerName, "n1", v1.PodStatus{Phase: phase}) }
	}
	for name, test := range map[string]struct {
		change  func(*scenario)
		verdict finding.Verdict
		seen    string
	}{
		"an older pod runs":         {inPhase(v1.PodRunning), finding.Warn, warning},
		"no pod is left":            {func(*scenario) {}, finding.Fail, failure},
		"only a failed pod is left": {inPhase(v1.PodFailed), finding.Fail, failure},
		"the pods cannot be listed": {func(s *scenario) { s.OwnPods.Why = readError }, finding.Warn, warning},
		"it is paused":              {func(s *scenario) { s.Deployment.Value.Spec.Paused = true }, finding.Fail, failure},
		"it is paused and repaired": {func(s *scenario) {
			s.Deployment.Value.Spec.Paused, s.Deployment.Value.Status.UnavailableReplicas = true, 0
		}, "", ""},
		"a deletion has failed instead": {func(s *scenario) { s.refuseControllers().Reason = "FailedDelete" }, "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := healthy(t)
			s.Lease.Value = nil
			s.refuseControllers()
			test.change(s)
			s.wantPods(test.verdict, test.seen)
			if Overall(Doctor(s.read())) != finding.Fail {
				t.Error("doctor does not fail, although no controller leads")
			}
		})
	}
}

func TestRefusalAdviceResumesAPausedDeployment(t *testing.T) {
	s := refusedAnnouncer(t)
	s.Deployment.Value.Spec.Paused = true
	if do := find(Doctor(s.read()), PodsCheck).Do; !strings.HasSuffix(do, "pods: kubectl -n lb rollout restart daemonset/announcer") {
		t.Errorf("if only announcers are refused: %s", do)
	}
	s.refuseControllers()
	const want = ": kubectl -n lb rollout resume deployment/ccm-baremetal && kubectl -n lb rollout restart deployment/ccm-baremetal daemonset/announcer"
	if do := find(Doctor(s.read()), PodsCheck).Do; !strings.HasSuffix(do, want) {
		t.Errorf("if controllers are refused too: %s", do)
	}
}

func TestRefusalHidesNoCrashLoop(t *testing.T) {
	const crashed = " crashed, and will be restarted\n  CrashLoopBackOff\n"
	s := refusedAnnouncer(t)
	s.refuseControllers()
	s.OwnPods.Value[0].Status = waiting("CrashLoopBackOff")
	s.wantPods(finding.Warn, "controller: "+podsRefused+"\nannouncer: 1 pod"+crashed+"announcer: "+podsRefused)

	s.OwnPods.Value[1].Status = waiting("CrashLoopBackOff")
	s.nobodyAnswers()
	s.wantPods(finding.Fail, "controller: "+podsRefused+"\nno announcer runs: 2 pods"+crashed+"no announcer runs: "+podsRefused)
	do := find(Doctor(s.read()), PodsCheck).Do
	if !strings.HasPrefix(do, "kubectl -n lb logs announcer-n1") || !strings.HasSuffix(do, "kubectl -n lb rollout restart deployment/ccm-baremetal daemonset/announcer") {
		t.Errorf("the advice lacks a cause: %s", do)
	}
}

func TestRefusalHidesNoUnreadyAnnouncer(t *testing.T) {
	for ready, wantsAdvice := range map[int32]bool{1: true, 2: false} {
		s := refusedAnnouncer(t)
		s.DaemonSet.Value.Status.NumberReady = ready
		if c := find(Doctor(s.read()), "announcers"); strings.Contains(c.Do, "/readyz") != wantsAdvice {
			t.Errorf("with %d of 2 existing pods ready: %+v", ready, c)
		}
	}
}

func TestRefusalLowersNoVerdict(t *testing.T) {
	s := refusedAnnouncer(t)
	s.DaemonSet.Value.Status.NumberReady = 0
	s.nobodyAnswers()
	s.wantPods(finding.Warn, "announcer: "+podsRefused)
	if c := find(Doctor(s.read()), "announcers"); c.Verdict != finding.Fail {
		t.Errorf("got %+v, want a failure", c)
	}
}
