package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cli/exit"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/samples"
)

func TestCommandsThatReadTheCluster(t *testing.T) {
	kubeconfig := newAPI(t).serve(t)
	for name, c := range map[string]struct {
		args []string
		want []string
	}{
		"status":         {[]string{"status"}, []string{"ccm-1 leads", "3 of 3 ready", "2 of ours, 1 not served", "lan   active  IPv4    4", "shop/db", "no free address"}},
		"status json":    {[]string{"status", "-o", "json"}, []string{`"services": 2`, `"service": "shop/db"`}},
		"pools":          {[]string{"pools"}, []string{"##........ 25 %", "shop/db  PoolExhausted"}},
		"services":       {[]string{"services"}, []string{"shop/web  192.0.2.101  Allocated", "announcing 192.0.2.101 from n2, eth0"}},
		"services yaml":  {[]string{"services", "-A", "-n", "web", "-o", "yaml"}, []string{"service: shop/db"}},
		"services names": {[]string{"services", "-o", "name"}, []string{"service/db\nservice/web\n"}},
		"services wide":  {[]string{"svc", "-o", "wide"}, []string{"POOLS  SINCE", "Announced  lan  "}},
		"status wide":    {[]string{"status", "-A", "-o", "wide"}, []string{"POOLS  SINCE"}},
		"status names":   {[]string{"status", "-o", "name"}, []string{"service/db\n"}},
		"pools names":    {[]string{"pools", "-o", "name"}, []string{"lan\n"}},
		"cleanup":        {[]string{"cleanup"}, []string{"shop/web", "still runs: pod kube-system/a-n2", "Nothing has been changed"}},
		"of a namespace": {[]string{"services", "-n", "web"}, []string{"No Service of ours."}},
	} {
		t.Run(name, func(t *testing.T) {
			out, err := command(t, append(c.args, "--kubeconfig", kubeconfig)...)
			if err != nil {
				t.Fatal(err)
			}
			for _, text := range c.want {
				if !strings.Contains(out, text) {
					t.Errorf("does not say %q:\n%s", text, out)
				}
			}
		})
	}
}

func TestCommandsThatQueryAnAnnouncer(t *testing.T) {
	p := samples.Plan(t)
	url := samples.Announcer(t, func(int) debugapi.Plan { return p })
	kubeconfig := newAPI(t).serve(t)
	for want, args := range map[string][]string{
		"label node.kubernetes.io/exclude-from-external-load-balancers is present and empty": {"explain", "192.0.2.101"},
		"n2 *":                        {"members"},
		"n2 has no BGP session":       {"bgp"},
		"node/n1\nnode/n2\nnode/n3\n": {"members", "-o", "name"},
		"- address: 192.0.2.101\n":    {"explain", "shop/s1", "-o", "yaml"},
	} {
		out, err := command(t, append(args, "--kubeconfig", kubeconfig, "--announcer-url", url)...)
		if err != nil || !strings.Contains(out, want) {
			t.Errorf("%v: %v, without %q:\n%s", args, err, want, out)
		}
	}
}

// A dry-run installation writes no accepted ConfigMap.
func TestPageOfADryRun(t *testing.T) {
	a := newAPI(t)
	delete(a.objects, "/api/v1/namespaces/kube-system/configmaps/ccm-baremetal-accepted")
	p := samples.Plan(t)
	p.ObserveOnly = true
	out, err := command(t, "ui", "--once", "--kubeconfig", a.serve(t), "--announcer-url", samples.Announcer(t, func(int) debugapi.Plan { return p }))
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"(not accepted by a controller)", "Dry run:", "shop/web"} {
		if !strings.Contains(out, want) {
			t.Errorf("does not say %q:\n%s", want, out)
		}
	}
}

// No check fails in a healthy dry-run installation.
func TestADryRunDoesNotLookBroken(t *testing.T) {
	a := newAPI(t)
	delete(a.objects, "/api/v1/namespaces/kube-system/configmaps/ccm-baremetal-accepted")
	delete(a.objects, leasePath)
	a.deploy("--leader-elect", "--observe-only")
	a.objects["/apis/apps/v1/namespaces/kube-system/daemonsets/announcer"] = appsv1.DaemonSet{Spec: appsv1.DaemonSetSpec{Template: runs("--observe-only")}}
	p := samples.Plan(t)
	p.ObserveOnly = true
	kubeconfig := a.serve(t)
	url := samples.Announcer(t, func(int) debugapi.Plan { return p })
	for _, args := range [][]string{{"status"}, {"doctor", "--announcer-url", url}} {
		out, _ := command(t, append(args, "--kubeconfig", kubeconfig)...)
		for check, want := range map[string]string{
			"controller": "the controller only observes", "announcers": "only observe", "configuration": "is used for the dry run, and no configuration is active",
		} {
			line := regexp.MustCompile(`(?m)^.*\b` + check + ` .*$`).FindString(out)
			if !strings.Contains(line, "warn ") || !strings.Contains(line, want) {
				t.Errorf("%v: %q, without a warning %q", args, line, want)
			}
		}
	}
}

// An announcer in hold-down can announce IPs although its pod is not ready.
func TestDoctorSeesAnnouncementsOfAnnouncersThatAreNotReady(t *testing.T) {
	a := newAPI(t)
	a.objects["/apis/apps/v1/namespaces/kube-system/daemonsets/announcer"] = appsv1.DaemonSet{Status: appsv1.DaemonSetStatus{DesiredNumberScheduled: 3}}
	p := samples.Plan(t)
	out, _ := command(t, "doctor", "--kubeconfig", a.serve(t), "--announcer-url", samples.Announcer(t, func(int) debugapi.Plan { return p }))
	if !strings.Contains(out, "0 of 3 ready; addresses are still announced by n2") {
		t.Error(out)
	}
}

func TestDrainDryRunSaysWhatMovesAndWhatStays(t *testing.T) {
	a := newAPI(t)
	p := samples.Plan(t)
	out, err := command(t, "drain", "n2", "--dry-run", "--kubeconfig", a.serve(t), "--announcer-url", samples.Announcer(t, func(int) debugapi.Plan { return p }))
	moves := strings.Count(out, "  n2    n3")
	owned := 0
	for _, v := range p.Verdicts {
		if v.Owner == "n2" {
			owned++
		}
	}
	if err != nil || owned == 0 || moves != owned || strings.Contains(out, "would stay") {
		t.Errorf("%v, %d of %d moves:\n%s", err, moves, owned, out)
	}
	if w := a.writes(); len(w) > 0 {
		t.Errorf("it wrote %v", w)
	}
	for i := range p.World.Services { // policy Local on n2 alone
		p.World.Services[i].Local = true
	}
	s, err := p.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	p.Verdicts = plan.Decide(s)
	out, err = command(t, "drain", "n2", "--dry-run", "--kubeconfig", a.serve(t), "--announcer-url", samples.Announcer(t, func(int) debugapi.Plan { return p }))
	if err != nil || !strings.Contains(out, "192.0.2.100 (shop/s0), 192.0.2.101 (shop/s1), 192.0.2.102 (shop/s2) and 192.0.2.103 (shop/s3) would stay on n2") {
		t.Errorf("%v:\n%s", err, out)
	}
}

func TestDrainWaitsUntilNothingIsAnnounced(t *testing.T) {
	a := newAPI(t)
	url := samples.Announcer(t, func(requests int) debugapi.Plan {
		p := samples.Plan(t)
		p.World.Members[1].Draining = requests > 2
		if requests > 4 {
			p.Answering = nil
		} else {
			p.Answering = p.Answering[:1]
		}
		return p
	})
	kubeconfig := a.serve(t)
	out, err := command(t, "drain", "n2", "--kubeconfig", kubeconfig, "--announcer-url", url)
	want := `node n2: annotation ccm-baremetal.io/drain is true. To undo: kubectl baremetal undrain n2
node n2: has not seen the annotation yet
node n2: still announces 1 address
node n2: drained, it announces nothing
node n2: the nftables rules are off, so moves reset open connections (docs/datapath.md)
node n2: may be rebooted once its pods are evicted: kubectl drain n2 --ignore-daemonsets
`
	if diff := cmp.Diff(want, out); err != nil || diff != "" {
		t.Errorf("%v\n%s", err, diff)
	}
	if out, err = command(t, "undrain", "n2", "--kubeconfig", kubeconfig); err != nil || !strings.Contains(out, "is gone") {
		t.Errorf("%v: %s", err, out)
	}
	wrote := []string{
		`/api/v1/nodes/n2 {"metadata":{"annotations":{"ccm-baremetal.io/drain":"true"}}}`,
		`/api/v1/nodes/n2 {"metadata":{"annotations":{"ccm-baremetal.io/drain":null}}}`,
	}
	if diff := cmp.Diff(wrote, a.writes()); diff != "" {
		t.Error(diff)
	}
}

func TestDrainThatDoesNotEndSaysSo(t *testing.T) {
	p := samples.Plan(t)
	p.World.Members[1].Draining = true
	url := samples.Announcer(t, func(int) debugapi.Plan { return p })
	kubeconfig := newAPI(t).serve(t)
	_, err := command(t, "drain", "n2", "--timeout", "2s", "--kubeconfig", kubeconfig, "--announcer-url", url)
	if err == nil || !strings.Contains(err.Error(), "not drained yet: still announces") {
		t.Error(err)
	}
	_, err = command(t, "drain", "n3", "--timeout", "2s", "--kubeconfig", kubeconfig, "--announcer-url", url)
	if err == nil || !strings.Contains(err.Error(), "the announcer on n2 answered instead") {
		t.Error(err)
	}
	if _, err = command(t, "drain", "n9", "--kubeconfig", kubeconfig); err == nil || !strings.Contains(err.Error(), "get node n9") {
		t.Error(err)
	}
}

func TestDoctor(t *testing.T) {
	a := newAPI(t)
	a.denied = "endpointslices"
	p := samples.Plan(t)
	p.Host = []debugapi.HostLink{{Name: "eth0", MTU: 1500, ReversePath: 1}}
	url := samples.Announcer(t, func(int) debugapi.Plan { return p })
	out, err := command(t, "doctor", "--kubeconfig", a.serve(t), "--announcer-url", url)
	if exit.Code(err) != 1 {
		t.Errorf("exit code of %v", err)
	}
	for _, want := range []string{
		"ok       controller          ccm-1 leads",
		"fail     configuration ", // the comment changes the hash
		"n1 (present and empty, as kubeadm sets it)",
		"ok       gossip              1 announcer answers",
		"fail     kube-proxy          mode ipvs without strictARP",
		"fail     ports               metallb-system/speaker-1 on n3 has 7957",
		"fail     rights              missing: ccm-baremetal may not list endpointslices kubernetes of discovery.k8s.io",
		"warn     other-products      MetalLB",
		"ok       clocks ",
		"ok       mtu                 all interfaces with a Node's address have the same MTU: 1500 on n2",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("does not say %q:\n%s", want, out)
		}
	}
}

// The installation is from manifests/base, and its configuration has a BGP password.
func TestDoctorSeesWhatRoutersNeed(t *testing.T) {
	a := newAPI(t)
	a.denied = "secrets"
	a.objects["/api/v1/namespaces/kube-system/configmaps/ccm-baremetal-accepted"] = v1.ConfigMap{Data: map[string]string{config.ConfigMapKey: `apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
pools: [{addresses: [192.0.2.100]}]
bgp: {localASN: 64500, peers: [{name: tor, address: 192.0.2.1, asn: 64501, holdTime: 90s, passwordSecret: bgp-tor}]}
`}}
	p := samples.Plan(t)
	p.BGP = []debugapi.BGPSession{{Peer: "tor", State: "Idle", Why: "the Secret kube-system/bgp-tor cannot be read"}}
	out, err := command(t, "doctor", "--kubeconfig", a.serve(t), "--announcer-url", samples.Announcer(t, func(int) debugapi.Plan { return p }))
	if exit.Code(err) != 1 {
		t.Errorf("exit code of %v", err)
	}
	for _, want := range []string{
		"; announcer may not get secrets bgp-tor\n",
		"-> run make deploy or helm upgrade with the Secrets listed in the Helm value bgp.passwordSecrets; with kustomize, the roles are in manifests/base, manifests/bgp",
		"fail     bgp                 no address can be advertised: tor: the Secret kube-system/bgp-tor cannot be read (n2)",
		"warn     hold-time           without BFD, routers keep sending to a dead node for up to the hold time: tor (90s)",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("does not say %q:\n%s", want, out)
		}
	}
}

func TestDoctorWithoutAnnouncersReportsUnknown(t *testing.T) {
	out, _ := command(t, "doctor", "-o", "json", "--kubeconfig", newAPI(t).serve(t), "--announcer-url", "http://127.0.0.1:1")
	if !strings.Contains(out, `"name": "gossip",
      "verdict": "unknown"`) {
		t.Error(out)
	}
	if _, err := command(t, "doctor", "--kubeconfig", "/nowhere"); exit.Code(err) != 1 {
		t.Error(err)
	}
}

func TestDumpHasEverythingButSecrets(t *testing.T) {
	p := samples.Plan(t)
	p.Document += "# password: " + hidden + "\n"
	file := filepath.Join(t.TempDir(), "dump.tar.gz")
	out, err := command(t, "dump", "-f", file, "--kubeconfig", newAPI(t).serve(t), "--announcer-url", samples.Announcer(t, func(int) debugapi.Plan { return p }))
	if err != nil || !strings.Contains(out, "Review it before you send it") {
		t.Fatalf("%v: %s", err, out)
	}
	archive, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	files := unpack(t, archive)
	for name, text := range files {
		if strings.Contains(text, hidden) {
			t.Errorf("%s has a secret:\n%s", name, text)
		}
	}
	for name, want := range map[string]string{
		"doctor.json": `"verdict": "fail"`, "history.json": `"entries"`, "plans/n2.json": `"Verdicts"`, "services.json": "192.0.2.101", "nodes.json": "n3",
		"configmap-ccm-baremetal.json": "192.0.2.100-192.0.2.103", "secrets.json": "ccm-baremetal-gossip", "daemonset.json": "MASKED",
		"logs/a-n2-announcer.log": "msg=started", "logs/a-n2-frr.log": "msg=started", "errors.txt": "deployment.json",
	} {
		if !strings.Contains(files["ccm-baremetal/"+name], want) {
			t.Errorf("%s does not have %q:\n%s", name, want, files["ccm-baremetal/"+name])
		}
	}
}

// unpack returns the contents of a tar.gz archive by file name.
func unpack(t *testing.T, archive []byte) map[string]string {
	t.Helper()
	packed, err := gzip.NewReader(bytes.NewReader(archive))
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{}
	for r := tar.NewReader(packed); ; {
		head, err := r.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(r)
		if err != nil {
			t.Fatal(err)
		}
		files[head.Name] = string(text)
	}
}

func TestHelpIsOfOneProgram(t *testing.T) {
	for _, args := range [][]string{{"--help"}, {"explain", "--help"}, {"check-config", "--help"}, {"drain", "--help"}} {
		out, err := command(t, args...)
		if err != nil || !strings.Contains(out, "kubectl baremetal") || strings.Contains(out, "PROGRAM") {
			t.Errorf("%v: %v\n%s", args, err, out)
		}
	}
	if _, err := command(t, "status", "-o", "xml", "--kubeconfig", newAPI(t).serve(t)); err == nil || !strings.Contains(err.Error(), "json or yaml") {
		t.Error(err)
	}
}
