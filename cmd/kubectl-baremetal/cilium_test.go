package main

import (
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/test/samples"
)

// installCilium adds Cilium's ConfigMap, as Cilium's chart writes it for a cluster without
// kube-proxy.
func (a *api) installCilium(defaultIPAM string) {
	a.objects["/api/v1/namespaces/kube-system/configmaps/cilium-config"] = v1.ConfigMap{
		Data: map[string]string{"kube-proxy-replacement": "true", "enable-lb-ipam": "true", "default-lb-service-ipam": defaultIPAM},
	}
}

func TestDoctorWarnsOfCiliumsIPAMOnlyIfItHasAPool(t *testing.T) {
	for name, c := range map[string]struct {
		ipam, version string // version is the API version of Cilium's pool; empty for no pool
		rewritten     bool
		want          string
	}{
		"no pool":          {ipam: "lbipam", want: "has no pool, so it is idle"},
		"a pool":           {ipam: "lbipam", version: "v2", want: "has pools (lan)"},
		"an older Cilium":  {version: "v2alpha1", want: "has pools (lan)"},
		"it has struck":    {ipam: "lbipam", version: "v2", rewritten: true, want: "cilium-operator-lb-ipam removes our addresses from shop/web"},
		"after the remedy": {ipam: "none", version: "v2", rewritten: true, want: "leaves our Services alone"},
	} {
		t.Run(name, func(t *testing.T) {
			a := newAPI(t)
			if a.installCilium(c.ipam); c.version != "" {
				a.objects["/apis/cilium.io/"+c.version+"/ciliumloadbalancerippools"] = metav1.PartialObjectMetadataList{
					Items: []metav1.PartialObjectMetadata{{ObjectMeta: meta("", "lan")}},
				}
			}
			if c.rewritten {
				a.objects["/api/v1/services"].(v1.ServiceList).Items[0].ManagedFields = []metav1.ManagedFieldsEntry{{Manager: "cilium-operator-lb-ipam"}}
			}
			p := samples.Plan(t)
			// The sample cluster fails other checks.
			out, _ := command(t, "doctor", "-o", "json", "--kubeconfig", a.serve(t), "--announcer-url", samples.Announcer(t, func(int) debugapi.Plan { return p }))
			if !strings.Contains(out, c.want) || strings.Contains(out, "Cilium (enable") {
				t.Errorf("want %q, and Cilium among no other products:\n%s", c.want, out)
			}
		})
	}
}

// The announcer counts no connections, because Cilium bypasses the nftables rules.
func TestDrainUnderCiliumSaysThatConnectionsWereReset(t *testing.T) {
	a, p := newAPI(t), samples.Plan(t)
	a.installCilium("lbipam")
	p.World.Members[1].Draining, p.Answering, p.Datapath = true, nil, &debugapi.Datapath{}
	args := []string{"drain", "n2", "--kubeconfig", a.serve(t), "--announcer-url", samples.Announcer(t, func(int) debugapi.Plan { return p })}
	const want = "its connections were reset: Cilium serves Services in eBPF"
	if out, err := command(t, args...); err != nil || !strings.Contains(out, want) {
		t.Errorf("%v:\n%s", err, out)
	}
	if out, err := command(t, append(args, "--wait-connections=1m")...); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(out, "no connection is left") {
		t.Errorf("with --wait-connections: %v:\n%s", err, out)
	}
}

func TestDrainTrustsACountIfCiliumsSettingsAreUnread(t *testing.T) {
	s := newStage(t)
	s.proxyInterface("cilium_host")
	s.plan.Datapath.Lingering[0].Connections = new(30)
	says(t, s.serve(), "drain n2 --wait-connections 3s", "error: node n2 is drained, but 30 connections are left", "!may be rebooted")
}

// k3s has neither a pod nor a ConfigMap of kube-proxy.
func TestDoctorDoesNotTakeTetragonForCilium(t *testing.T) {
	s := newStage(t)
	delete(s.objects, "/api/v1/namespaces/kube-system/configmaps/kube-proxy")
	spec := v1.PodSpec{Containers: []v1.Container{{Image: "quay.io/cilium/tetragon:v1.4.0"}}}
	s.objects["/api/v1/pods"] = v1.PodList{Items: []v1.Pod{{ObjectMeta: meta("kube-system", "tetragon-1"), Spec: spec}}}
	says(t, s.serve(), "doctor", "unknown kube-proxy", "!Cilium")
}
