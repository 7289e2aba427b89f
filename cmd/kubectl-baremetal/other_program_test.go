package main

import (
	"net/netip"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/test/samples"
)

func TestConflictWithAnotherProgramNamesIt(t *testing.T) {
	for _, test := range []struct{ image, node, want string }{
		{"kube-vip:v1", "n1", "kube-vip runs on n1 (Pod kube-system/other): if kube-vip also holds the control plane's IP, it must keep running"},
		{"kube-vip:v1", "n1", "step 5 of docs/migrate.md#from-kube-vip"},
		{"kube-vip:v1", "n2", "step 5 of docs/migrate.md#from-kube-vip"},
		{"metallb/speaker:v1", "n1", "MetalLB runs on n1 (Pod kube-system/other): stop it"},
		{"kube-vip:v1", "n2", "stop the program on n1 that announces 192.0.2.101"},
		{"calico/node:v3", "n1", "For Calico, which responds for the IPs of its own pools, follow docs/migrate.md#from-calico"},
	} {
		a, p := newAPI(t), samples.Plan(t)
		s := contested(a.objects["/api/v1/services"].(v1.ServiceList).Items[0])
		s.Status.Conditions[1].Message = debugapi.Conflict{
			Address: netip.MustParseAddr("192.0.2.101"), Link: "eth0", MAC: "02:00:00:00:00:01", Node: "n1", Cause: debugapi.OtherProgram,
		}.Describe("n3")
		a.objects["/api/v1/pods"] = v1.PodList{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "PodList"}, Items: []v1.Pod{{
			ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "other"},
			Spec:       v1.PodSpec{NodeName: test.node, Containers: []v1.Container{{Image: test.image}}},
		}}}
		flags := []string{"--kubeconfig", a.serve(t), "--announcer-url", samples.Announcer(t, func(int) debugapi.Plan { return p })}
		for _, name := range []string{"status", "doctor"} {
			out, _ := command(t, append([]string{name}, flags...)...)
			words := strings.Join(strings.Fields(out), " ")
			if !strings.Contains(words, "another program on node n1") || !strings.Contains(words, test.want) {
				t.Errorf("%s does not say %q:\n%s", name, test.want, out)
			}
		}
	}
}

func TestCheckNamesCalicoIfASecondNodeResponds(t *testing.T) {
	s := newStage(t)
	s.answer = func(l *debugapi.CheckedLink) {
		l.Answers = append(l.Answers, debugapi.Responder{MAC: "02:00:00:00:00:03", Node: "n3"})
	}
	says(t, s.serve(), "check shop/web", "besides the owner", "Calico's IPPools, follow docs/migrate.md#from-calico", "error: a step failed")
}

// runsKubeVIP adds a kube-vip pod whose container has the given fields, in YAML.
func runsKubeVIP(s *stage, fields string) {
	c := v1.Container{Image: "ghcr.io/kube-vip/kube-vip:v1.2.3"}
	if err := yaml.UnmarshalStrict([]byte(fields), &c); err != nil {
		s.t.Fatal(err)
	}
	s.objects["/api/v1/pods"] = v1.PodList{Items: []v1.Pod{{ObjectMeta: meta("kube-system", "kube-vip-n1"), Spec: v1.PodSpec{Containers: []v1.Container{c}}}}}
}

func TestDoctorKeepsKubeVIPForTheControlPlane(t *testing.T) {
	const (
		controlPlane = "{name: cp_enable, value: 'true'}"
		fine         = "ok other-products kube-vip serves only the control plane"
		warning      = "or migrate if kube-vip also holds the control plane's IP, it must keep running"
	)
	for fields, want := range map[string]string{
		"env: [" + controlPlane + "]":                                                       fine,
		"env: [" + controlPlane + ", {name: svc_enable, value: 'false'}]":                   fine,
		"{envFrom: [{}], env: [" + controlPlane + ", {name: svc_enable, value: 'false'}]}":  fine,
		"args: [manager, --controlplane, --services=false, --servicesElection]":             fine,
		"env: [" + controlPlane + ", {name: svc_enable, value: 'true'}]":                    warning,
		"env: [" + controlPlane + ", {name: svc_enable, valueFrom: {configMapKeyRef: {}}}]": warning,
		"{envFrom: [{}], env: [" + controlPlane + "]}":                                      warning,
		"args: [manager, --controlplane, --services]":                                       warning,
		"args: [manager, --controlplane, --config-file, /etc/kube-vip.yaml]":                warning,
		"env: [" + controlPlane + ", {name: config_file, value: /etc/kube-vip.yaml}]":       warning,
		"image: ghcr.io/kube-vip/kube-vip-cloud-provider:v0.0.12":                           warning,
	} {
		t.Run(fields, func(t *testing.T) {
			s := newStage(t)
			runsKubeVIP(s, fields)
			says(t, s.serve(), "doctor", want, "!remove one")
		})
	}
}

func TestAdviceForAnOverwrittenStatusDoesNotStopKubeVIP(t *testing.T) {
	s := newStage(t)
	runsKubeVIP(s, "args: [manager, --controlplane, --services]")
	s.service.Status.LoadBalancer.Ingress[0].IP = "192.0.2.240"
	says(t, s.serve(), "status", "has replaced its address", "it must keep running", "!stop the other controller")
}
