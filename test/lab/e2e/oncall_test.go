package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"
	"k8s.io/client-go/util/retry"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
)

// prints fails the test unless a command line ends with the exit code and prints
// all parts. Any run of white space counts as one space.
func (p *plugin) prints(line string, code int, parts ...string) string {
	p.t.Helper()
	out, got := p.run(strings.Fields(line)...)
	if got != code {
		p.t.Errorf("%s: exit code %d, want %d:\n%s", line, got, code, out)
	}
	for _, part := range parts {
		if !strings.Contains(strings.Join(strings.Fields(out), " "), part) {
			p.t.Errorf("%s does not say %q:\n%s", line, part, out)
		}
	}
	return out
}

func (p *plugin) kubectl(args ...string) string {
	p.t.Helper()
	out, err := cluster.Kubectl(bounded(p.t), args...)
	must(p.t, err)
	return out
}

func (p *plugin) testHabits(address string) {
	p.prints("explain web -n plugin", 0, address+", allocated to plugin/web")
	p.prints("explain service/web -n plugin -o yaml", 0, "- address: "+address)
	p.prints("services -A -o wide", 0, "POOLS SINCE", address+" Allocated Layer2 lan")
	p.prints("services -n plugin -o name", 0, "service/web")
	p.prints("cleanup", 0, "plugin/web", "still runs:", "Nothing has been changed")

	dir := filepath.Dir(p.path)
	must(p.t, os.Symlink(p.path, filepath.Join(dir, "kubectl_complete-baremetal")))
	p.t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	for line, want := range map[string]string{"drain ": "n1\nn2\nn3\nn4\n:4\n", "explain -n plugin w": "web\n:4\n"} {
		if out := p.kubectl(strings.Split("__complete baremetal "+line, " ")...); !strings.Contains(out, want) {
			p.t.Errorf("kubectl completes %q with:\n%s", line, out)
		}
	}
}

// testColour tests the plugin's colours. script(1) gives the plugin a terminal.
func (p *plugin) testColour() {
	pipe := []string{p.path, "--announcer-url", p.url, "doctor"}
	terminal := []string{"script", "--quiet", "--command", strings.Join(pipe, " "), os.DevNull}
	for _, c := range []struct {
		env      string
		argv     []string
		coloured bool
	}{
		{"NO_COLOR=", terminal, true},
		{"NO_COLOR=1", terminal, false},
		{"TERM=dumb", terminal, false},
		{"NO_COLOR=", pipe, false},
	} {
		argv := append([]string{"env", "SHELL=/bin/sh", "TERM=xterm", "NO_COLOR=", c.env}, c.argv...)
		out, err := cluster.Run(bounded(p.t), lab.ControlPlane, argv...) // testDoctor checks the exit code
		if !strings.Contains(out, "gossip") || strings.Contains(out, "\x1b[32mok\x1b[0m") != c.coloured {
			p.t.Errorf("%v printed %q (%v), want colour: %t", argv, out, err, c.coloured)
		}
	}
}

// testAuthProvider tests a kubeconfig with an auth provider. A service account's token is a JWT, so
// the OIDC provider sends it as its ID token.
func (p *plugin) testAuthProvider() {
	p.kubectl("-n", "plugin", "create", "serviceaccount", "operator")
	defer p.kubectl("-n", "plugin", "delete", "serviceaccount", "operator")
	p.kubectl("create", "clusterrolebinding", "operator", "--clusterrole=cluster-admin", "--serviceaccount=plugin:operator")
	defer p.kubectl("delete", "clusterrolebinding", "operator")
	path, err := cluster.Kubeconfig(bounded(p.t), "plugin", "operator")
	must(p.t, err)
	kubeconfig, err := clientcmd.LoadFromFile(path)
	must(p.t, err)
	user := kubeconfig.AuthInfos["operator"]
	*user = api.AuthInfo{AuthProvider: &api.AuthProviderConfig{Name: "oidc", Config: map[string]string{
		"idp-issuer-url": cluster.RESTConfig().Host, "client-id": "kubectl", "id-token": user.Token,
	}}}
	must(p.t, clientcmd.WriteToFile(*kubeconfig, path))
	p.prints("services -n plugin --kubeconfig "+path, 0, "plugin/web")
}

// Instead of waiting for an hour, the test ages the condition and deletes the events.
func TestExpiredWarningComesBackAfterARestart(t *testing.T) {
	atRest(t)
	s := lab.LoadBalancer("reminder", "web", "web")
	s.Spec.LoadBalancerIP = "192.0.2.1"
	s = create(t, s)
	const warning = "Warning AddressNotInPool"
	described := func() bool {
		out, err := cluster.Kubectl(bounded(t), "-n", s.Namespace, "describe", "service", s.Name)
		must(t, err)
		return strings.Contains(strings.Join(strings.Fields(out), " "), warning)
	}
	waitEvent(t, s.Namespace, s.Name, warning)
	core := cluster.Client().CoreV1()
	must(t, retry.RetryOnConflict(retry.DefaultRetry, func() error {
		aged := get(t, s)
		condition(aged).LastTransitionTime = metav1.NewTime(time.Now().Add(-time.Hour))
		_, err := core.Services(s.Namespace).UpdateStatus(bounded(t), aged, metav1.UpdateOptions{})
		return err
	}))
	must(t, core.Events(s.Namespace).DeleteCollection(bounded(t), metav1.DeleteOptions{}, metav1.ListOptions{}))
	if described() {
		t.Fatal("the leader repeated a Warning that it had just raised")
	}
	restartCCMs(t, 2)
	waitEvent(t, s.Namespace, s.Name, warning)
	if !described() {
		t.Error("kubectl describe does not show the Warning")
	}
}

func (p *plugin) testPending() {
	t := p.t
	watcher, err := cluster.Start(lab.ControlPlane, "kubectl-baremetal-watch", []string{p.path, "--kubeconfig", cluster.AdminKubeconfig(), "services", "-w"}, nil)
	must(t, err)
	defer func() { must(t, watcher.Stop(bounded(t))) }()
	must(t, watcher.WaitLog(bounded(t), "plugin/web"))
	s := lab.LoadBalancer("plugin", "without-pool", "web")
	s.Annotations = map[string]string{"ccm-baremetal.io/pool": "nowhere"}
	s = create(t, s)
	must(t, watcher.WaitLog(bounded(t), "nowhere"))
	c := condition(get(t, s))
	p.prints("explain without-pool -n plugin", 1, c.Reason+": "+c.Message)
	page := p.prints("ui --once", 0, `<h1 class="bad">1 of 2 Services is not served`, "s ago</time>")
	if strings.Index(page, "plugin/without-pool") > strings.Index(page, "plugin/web") {
		t.Errorf("the Service in trouble is not the first:\n%s", page)
	}
}

// testBeforeTheInstallation runs a scenario in which the namespace of the test has no installation
// at first, and then one with a faulty configuration.
func (p *plugin) testBeforeTheInstallation() {
	out, _ := p.run("doctor", "--install-namespace", "plugin")
	if !strings.Contains(out, "not installed in namespace plugin") || strings.Contains(out, "  gossip  ") {
		p.t.Errorf("doctor says:\n%s", out)
	}
	p.kubectl("-n", "plugin", "create", "deployment", "ccm-baremetal", "--image=ccm-baremetal", "--replicas=0")
	p.kubectl("-n", "plugin", "create", "configmap", "ccm-baremetal", "--from-literal=config.yaml="+document+"pool: lan\n")
	defer p.kubectl("-n", "plugin", "delete", "deployment,configmap", "ccm-baremetal")
	out = p.prints("status --install-namespace plugin", 0, `unknown key "pool"`)
	if !strings.HasPrefix(out, "configuration  fail") || strings.Contains(out, "--cloud-config") {
		p.t.Errorf("status says:\n%s", out)
	}
}

func (p *plugin) testExcludeLabel(s *corev1.Service) {
	const label = corev1.LabelNodeExcludeBalancers
	const want = "4 ExcludeLabel (" + label + ")"
	p.kubectl("label", "nodes", "--all", label+"=")
	defer p.kubectl("label", "nodes", "--all", label+"-")
	saysAnnounced(p.t, s, metav1.ConditionFalse, "NoEligibleNode", want)
	p.prints("status", 0, want)
	p.prints("services", 0, want)
	p.prints("doctor", 1, "fail exclude-label")
	waitEvent(p.t, s.Namespace, s.Name, "Warning", label)
	if out := p.kubectl("-n", s.Namespace, "describe", "service", s.Name); !strings.Contains(out, label) {
		p.t.Errorf("describe says:\n%s", out)
	}
}

// testConflict gives the router a Service's address, as if by mistake. The router sends one
// gratuitous ARP. After the move it only replies to requests.
func (p *plugin) testConflict() {
	t := p.t
	s, a, o := serving(t, "plugin-conflict")
	first := owner(t, o)
	ip := func(verb string) {
		_, err := cluster.Run(bounded(t), lab.Router, "ip", "address", verb, a.String()+"/32", "dev", "eth0")
		must(t, err)
	}
	ip("add")
	defer ip("del")
	mac := announceFrom(t, lab.Router, a)
	saysAnnounced(t, s, metav1.ConditionFalse, "AddressConflict", mac)
	since := func() metav1.Time {
		return meta.FindStatusCondition(get(t, s).Status.Conditions, announcedCondition).LastTransitionTime
	}
	began := since()

	defer p.prints("undrain "+first, 0)
	p.prints("drain "+first, 0)
	var e explained
	p.decode(&e, "explain", a.String(), "--node", first)
	second := e.Addresses[0].Owner
	want := fmt.Sprintf("%s of %s: a foreign station, %s, claims it on eth0", a, second, mac)
	saysAnnounced(t, s, metav1.ConditionFalse, "AddressConflict", want)
	if now := since(); second == first || !now.Equal(&began) {
		t.Errorf("%s reported it since %s, %s does since %s", first, began, second, now)
	}
	want = fmt.Sprintf("%s of %s: another machine, %s, claims it on eth0", a, second, mac) // on screens
	p.prints("status", 0, "conflicts fail "+want)
	p.prints("explain "+a.String()+" --node "+first, 0, "conflict "+want)
	p.prints("doctor", 1, "fail conflicts "+want)
	p.prints("ui --once", 0, "conflicts: "+want)
	p.prints("history "+a.String(), 0, "conflict: "+want, first+" -> "+second+", drained")
	metrics, err := layer2Metrics(bounded(t), second)
	if err != nil || !strings.Contains(metrics, fmt.Sprintf(`announcer_layer2_conflict{address="%s"`, a)) {
		t.Errorf("%s has no metric of it (%v)", second, err)
	}
}

// testFrozenAPIServer freezes the API server. Each freeze is too short to cost the controller its
// Lease.
func (p *plugin) testFrozenAPIServer() {
	server, ok := cluster.Process(lab.ControlPlane, "kube-apiserver")
	if !ok {
		p.t.Fatal("no API server runs")
	}
	defer func() { must(p.t, server.Resume()) }()
	for _, command := range []string{"status", "doctor"} {
		must(p.t, server.Pause())
		began := time.Now()
		p.prints(command+" --request-timeout 500ms", 1, "reach the API server")
		if took := time.Since(began); took > 8*time.Second {
			p.t.Errorf("%s took %s", command, took)
		}
		must(p.t, server.Resume())
	}
}

func (p *plugin) testDeadAnnouncers(s *corev1.Service) {
	t := p.t
	saysAnnounced(t, s, metav1.ConditionTrue, "Layer2", "announcing")
	defer whole(t)
	defer keepAnnouncers(t)
	for _, n := range names() {
		must(t, installed.Announcer(n).Kill())
	}
	readyAnnouncers(t, 0)
	p.prints("status", 0, "1 of ours, 1 not served", "NoAnnouncer")
	p.prints("services", 0, "NoAnnouncer")
	p.prints("ui --once", 0, "is not served", "announcers: 0 of 4 ready")
}
