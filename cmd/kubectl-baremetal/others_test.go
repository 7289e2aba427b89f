package main

import (
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// withoutAnnouncers is a cluster in which another program announces the only pool.
func withoutAnnouncers(t *testing.T) *api {
	a := newAPI(t)
	a.deploy()
	delete(a.objects, "/apis/apps/v1/namespaces/kube-system/daemonsets/announcer")
	a.objects["/api/v1/namespaces/kube-system/pods"] = v1.PodList{}
	document := config.Smallest + "  announcedByOthers: true\nadvertisements: [{nodeSelector: '" + config.NoNode + "', layer2: {}}]\n"
	for _, name := range []string{config.UserConfigMap, config.AcceptedConfigMap} {
		a.objects["/api/v1/namespaces/kube-system/configmaps/"+name] = v1.ConfigMap{ObjectMeta: meta("kube-system", name), Data: map[string]string{config.ConfigMapKey: document}}
	}
	web := a.objects["/api/v1/services"].(v1.ServiceList).Items[0]
	web.Status.Conditions[1] = metav1.Condition{Type: config.ConditionAnnounced, Status: metav1.ConditionUnknown, Reason: config.AnnouncedByOthers}
	a.objects["/api/v1/services"] = v1.ServiceList{Items: []v1.Service{web}}
	return a
}

func TestInstallationThatOnlyAllocatesIsInOrder(t *testing.T) {
	kubeconfig := withoutAnnouncers(t).serve(t)
	for name, want := range map[string]string{
		"status": "1 of ours, 0 not served, 1 announced by others and not checked",
		"doctor": "none installed: others announce all pools",
	} {
		out, err := command(t, name, "--kubeconfig", kubeconfig)
		if err != nil || !strings.Contains(out, want) || strings.Contains(out, "->") || strings.Contains(out, "unknown") {
			t.Errorf("%s: %v\n%s", name, err, out)
		}
	}
}

func TestDoctorMissesAnAdmissionPolicy(t *testing.T) {
	a := withoutAnnouncers(t)
	delete(a.objects, "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings/ccm-baremetal-dead-nodes")
	out, err := command(t, "doctor", "--kubeconfig", a.serve(t))
	if err != nil || !strings.Contains(out, "the admission policy ccm-baremetal-dead-nodes has no binding that denies") {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestDoctorMissesThePolicyForSourceRanges(t *testing.T) {
	a := withoutAnnouncers(t)
	delete(a.objects, "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies/ccm-baremetal-source-ranges")
	out, err := command(t, "doctor", "--kubeconfig", a.serve(t))
	const want = "only into the annotation, which service proxies ignore: the admission policy ccm-baremetal-source-ranges is missing"
	if err != nil || !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
		t.Errorf("%v\n%s", err, out)
	}
}
