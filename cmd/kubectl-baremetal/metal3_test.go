package main

import (
	"regexp"
	"testing"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/samples"
)

func TestStatusAndDoctorShowTheMetal3Source(t *testing.T) {
	const metal3 = "nodes: {source: metal3, metal3: {namespace: hosts}}\n"
	for _, c := range []struct {
		nodes, state   string
		leaderless     bool
		status, doctor string // empty: no such check
	}{
		{nodes: metal3, state: "Available", status: `metal3 +ok +the controller reads`, doctor: `ok +metal3`},
		{nodes: metal3, state: "Unauthorized", status: `metal3 +warn +.*rejects the token`, doctor: `create a new token`},
		{nodes: metal3, state: "NoHosts", status: `metal3 +warn +.*no BareMetalHosts`, doctor: `clusterctl\s+move`},
		{nodes: metal3, status: `metal3 +unknown`, doctor: `unknown +metal3`},
		{nodes: metal3, state: "Available", leaderless: true, status: `metal3 +unknown`, doctor: `unknown +metal3`},
		{state: "Unauthorized"},
	} {
		a := newAPI(t)
		accepted := v1.ConfigMap{ObjectMeta: meta("kube-system", "ccm-baremetal-accepted"), Data: map[string]string{"config.yaml": samples.Document + c.nodes}}
		accepted.Annotations = map[string]string{"ccm-baremetal.io/metal3": c.state}
		a.objects["/api/v1/namespaces/kube-system/configmaps/ccm-baremetal-accepted"] = accepted
		if c.leaderless {
			delete(a.objects, leasePath)
		}
		kubeconfig := a.serve(t)
		for name, want := range map[string]string{"status": c.status, "doctor": c.doctor} {
			out, _ := command(t, name, "--kubeconfig", kubeconfig) // the fake cluster has other faults
			if !regexp.MustCompile(want).MatchString(out) || want == "" && regexp.MustCompile(`\bmetal3\b`).MatchString(out) {
				t.Errorf("%s with state %q: want %q in\n%s", name, c.state, want, out)
			}
		}
	}
}
