package main

import (
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/owner"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/controlplane/report"
	"github.com/ccm-baremetal/ccm-baremetal/test/samples"
)

// controlPlaneOn returns a change that adds static pods for the control plane's IP to n1 and n2.
// Both report node as its owner, and the pod on n2 also reports problems.
func controlPlaneOn(node string, problems ...string) func(*stage) {
	return controlPlaneReports(report.Report{Machine: "n1", Owner: node}, report.Report{Machine: "n2", Owner: node, Problems: problems})
}

// controlPlaneReports returns a change that adds a static pod for each report. The pods all see each
// other.
func controlPlaneReports(reports ...report.Report) func(*stage) {
	return func(s *stage) {
		const path = "/api/v1/namespaces/kube-system/pods"
		pods := s.objects[path].(v1.PodList)
		for _, r := range reports {
			pod := v1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: report.Namespace, Name: report.Name + "-" + r.Machine}, Spec: runs("--address=192.0.2.10").Spec}
			pod.Labels, pod.Spec.NodeName, pod.Status.Phase = map[string]string{config.LabelName: report.Name}, r.Machine, v1.PodRunning
			pods.Items = append(pods.Items, pod)
			r.Machines = make([]owner.Machine, len(reports))
			page := urlOf(s.t, samples.Serving(r))
			s.objects[path+"/"+pod.Name+"/portforward"] = kubeletFor(s.t, report.Port, strings.TrimPrefix(page, "http://"))
		}
		s.objects[path] = pods
	}
}

// staticPodsAre returns a change that sets the Ready condition of the static pods on n1 and n2.
func staticPodsAre(ready ...v1.ConditionStatus) func(*stage) {
	return func(s *stage) {
		pods := s.objects["/api/v1/namespaces/kube-system/pods"].(v1.PodList).Items
		for i, status := range ready {
			pods[len(pods)-len(ready)+i].Status.Conditions = []v1.PodCondition{{Type: v1.PodReady, Status: status}}
		}
	}
}

// staticPodsDoNotAnswer returns a change after which port-forwards to the static pods on nodes fail.
func staticPodsDoNotAnswer(nodes ...string) func(*stage) {
	return func(s *stage) {
		for _, node := range nodes {
			delete(s.objects, "/api/v1/namespaces/kube-system/pods/"+report.Name+"-"+node+"/portforward")
		}
	}
}

func TestPageIsNotGreenIfNoStaticPodIsReadyOrAnswers(t *testing.T) {
	const yes, no = v1.ConditionTrue, v1.ConditionFalse
	const allServed = "All Services are served (1)"
	const attention = "The control plane's IP needs attention. " + allServed
	unknown := []string{"h1: good(" + allServed + ")", "192.0.2.10: owner not known", "!not ready"}
	for name, test := range map[string]struct {
		ready   []v1.ConditionStatus
		silent  []string
		verdict string
		page    []string
	}{
		"none is ready, and none answers": {[]v1.ConditionStatus{no, no}, []string{"n1", "n2"}, "fail", []string{
			"title: " + attention + " - ", "h1: bad(" + attention + ")", "control-plane: 192.0.2.10: its static pods are not ready, and none answers",
			"What to do: kubectl -n kube-system describe pod " + report.Name + "-n1", "!curl", "!cannot be queried",
		}},
		"all are ready, and none answers": {[]v1.ConditionStatus{yes, yes}, []string{"n1", "n2"}, "unknown", unknown},
		"one is ready, and none answers":  {[]v1.ConditionStatus{no, yes}, []string{"n1", "n2"}, "unknown", unknown},
		"none is ready, and one answers":  {[]v1.ConditionStatus{no, no}, []string{"n1"}, "warn", []string{"192.0.2.10: owned by n2", "!not ready"}},
		"none is ready, and all answer":   {[]v1.ConditionStatus{no, no}, nil, "ok", []string{"h1: good(" + allServed + ")", "!not ready"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := shopWith(t, 0).with(controlPlaneOn("n2")).with(staticPodsAre(test.ready...)).with(staticPodsDoNotAnswer(test.silent...))
			newLiveCluster(s).shows(test.page...)
			if out, err := command(t, append(s.serve(), "status", "--exit-code")...); (err != nil) != (test.verdict == "fail") || !strings.Contains(out, "control-plane  "+test.verdict) {
				t.Errorf("want the verdict %s, got %v:\n%s", test.verdict, err, out)
			}
		})
	}
}

// n1 and n2 have static pods that are not Ready and do not answer.
func TestControlPlaneFailsUnlessAnotherProgramMayAnnounceItsIP(t *testing.T) {
	node := func(i int, role string, ready v1.ConditionStatus) func(*stage) {
		return func(s *stage) {
			n := &s.objects["/api/v1/nodes"].(v1.NodeList).Items[i]
			n.Labels["node-role.kubernetes.io/"+role] = ""
			n.Status.Conditions[0].Status = ready
		}
	}
	for name, test := range map[string]struct {
		change func(*stage)
		excuse string // empty if the check fails
	}{
		"a Ready host has a pod":         {node(0, "control-plane", v1.ConditionTrue), ""},
		"a host without a pod is off":    {node(2, "control-plane", v1.ConditionUnknown), ""},
		"a host without a pod runs etcd": {node(2, "etcd", v1.ConditionTrue), ""},
		"a Ready host may run kube-vip":  {node(2, "control-plane", v1.ConditionTrue), "there is no such pod on n3"},
	} {
		t.Run(name, func(t *testing.T) {
			s := shopWith(t, 0).with(controlPlaneOn("n2")).with(staticPodsAre(v1.ConditionFalse, v1.ConditionFalse))
			flags := s.with(staticPodsDoNotAnswer("n1", "n2")).with(test.change).serve()
			if test.excuse == "" {
				says(t, flags, "status --exit-code", "control-plane fail", "!error: <nil>")
				says(t, flags, "doctor", "fail control-plane", "!error: <nil>")
				return
			}
			excuse := "another program may announce it: " + test.excuse
			says(t, flags, "status --exit-code", "control-plane unknown", excuse, "error: <nil>")
			says(t, flags, "doctor", "unknown control-plane", excuse, "error: <nil>")
			newLiveCluster(s).shows("h1: doubt(The control plane's IP needs attention")
		})
	}
}

// status cannot run without the Nodes.
func TestDoctorDoesNotFailTheControlPlaneWithoutTheNodes(t *testing.T) {
	s := shopWith(t, 0).with(controlPlaneOn("n2")).with(staticPodsAre(v1.ConditionFalse, v1.ConditionFalse))
	s.with(staticPodsDoNotAnswer("n1", "n2")).forbid("/v1/nodes")
	says(t, s.serve(), "doctor", "unknown control-plane", "another program may announce it: list Nodes", "error: <nil>")
}

func TestPageHeadlineNamesAProblemOfTheControlPlane(t *testing.T) {
	const attention, allServed = "The control plane's IP needs attention", "All Services are served (1)"
	cannotServe := controlPlaneOn("n1", "the owner n1 cannot serve 192.0.2.10")
	twoOwners := controlPlaneReports(report.Report{Machine: "n1", Owner: "n1"}, report.Report{Machine: "n2", Owner: "n2"})
	for name, test := range map[string]struct {
		change         func(*stage)
		tone, headline string
		statusFails    bool
	}{
		"healthy":                   {controlPlaneOn("n1"), "good", allServed, false},
		"no owner":                  {controlPlaneOn(""), "doubt", attention + ". " + allServed, false},
		"the owner cannot serve it": {cannotServe, "doubt", attention + ". " + allServed, false},
		"two owners":                {twoOwners, "bad", attention + ". " + allServed, true},
		"a Service fails too": {
			func(s *stage) { s.with(cannotServe).with(apiRefusesItsPort) }, "bad", "1 of 1 Services is not served: shop/api. " + attention, true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := shopWith(t, 0).with(test.change)
			newLiveCluster(s).shows("title: "+test.headline+" - ", "h1: "+test.tone+"("+test.headline+")")
			if out, err := command(t, append(s.serve(), "status", "--exit-code")...); (err != nil) != test.statusFails {
				t.Errorf("status --exit-code returns %v:\n%s", err, out)
			}
		})
	}
}
