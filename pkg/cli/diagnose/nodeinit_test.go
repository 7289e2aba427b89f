package diagnose

import (
	"strings"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/finding"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/diagnose/observed"
)

func TestWaitForAnotherProviderIsAWarningOnlyWhenOverdue(t *testing.T) {
	for _, tt := range []struct {
		age       time.Duration
		eventType string
		warnings  int
	}{
		{time.Minute, v1.EventTypeNormal, 0},
		{5*time.Minute + time.Second, v1.EventTypeNormal, 0},
		{6 * time.Minute, v1.EventTypeNormal, 1},
		{time.Minute, v1.EventTypeWarning, 1},
	} {
		s := healthy(t)
		joins(s, tt.age)
		s.NotInitialized = []v1.Event{{InvolvedObject: v1.ObjectReference{Name: "n2"}, Type: tt.eventType, Message: "waiting"}}
		if got := uninitialized(observed.New(s.read())); len(got) != tt.warnings {
			t.Errorf("%+v: got %+v", tt, got)
		}
	}
}

func TestDefaultIDAmongForeignNodesIsAWarning(t *testing.T) {
	for _, tt := range []struct {
		n1, n2, nodes string
		want          finding.Verdict
	}{
		{"vsphere://4211", "baremetal://n2", "{}", finding.Warn},
		{"vsphere://4211", "baremetal://n2", "{inventory: [{name: n3}]}", finding.Warn},
		{"vsphere://4211", "baremetal://n2", "{inventory: [{name: n2}]}", ""},
		{"vsphere://4211", "baremetal://n2", "{initializeForeign: true}", ""},
		{"vsphere://4211", "baremetal://rack1-u7", "{}", ""},
		{"baremetal://n1", "baremetal://n2", "{}", ""},
		{"k3s://n1", "baremetal://n2", "{}", ""},
		{"metal3://hosts/host-1/n1", "baremetal://n2", "{}", ""},
	} {
		s := healthy(t)
		s.configure("nodes: " + tt.nodes + "\n")
		s.Nodes.Value[0].Spec.ProviderID = tt.n1
		s.Nodes.Value[1].Spec.ProviderID = tt.n2
		findings := Doctor(s.read())
		wantInHelp(t, findings)
		if got := find(findings, "provider-ids"); got.Verdict != tt.want {
			t.Errorf("%+v: got %+v", tt, got)
		}
	}
}

func TestAdviceForADefaultIDDeletesOnlyWorkers(t *testing.T) {
	for _, role := range []string{"control-plane", "master", "etcd"} {
		s := healthy(t)
		nodes := s.Nodes.Value
		nodes[0].Labels["node-role.kubernetes.io/"+role] = ""
		nodes[0].Spec.ProviderID = "baremetal://n1"
		nodes[1].Spec.ProviderID = "proxmox://lab/101"
		do := find(Doctor(s.read()), "provider-ids").Do
		if strings.Contains(do, "drain and delete") || !strings.Contains(do, "control plane (n1): do not just delete the Node") {
			t.Errorf("with the role %s: %s", role, do)
		}

		nodes[2].Spec.ProviderID = "baremetal://n3"
		do = find(Doctor(s.read()), "provider-ids").Do
		if !strings.Contains(do, "workers (n3): one at a time, save its labels and taints, drain and delete") {
			t.Errorf("with the role %s and a worker: %s", role, do)
		}
	}
}
