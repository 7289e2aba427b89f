package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/election"
	"github.com/ccm-baremetal/ccm-baremetal/test/fakeapi"
	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// asAnnouncer is the environment variable that makes the test binary run as the announcer, so that
// tests can send it signals and check how it exits.
const asAnnouncer = "CCM_TEST_AS_ANNOUNCER"

func TestMain(m *testing.M) {
	os.Unsetenv("NODE_NAME") // ignore the test host's value
	if os.Getenv(asAnnouncer) != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

// newFakeAPI starts the API server of a cluster with one Node. Like the announcer's RBAC rules, it
// denies access to all Secrets except the gossip key.
func newFakeAPI(t *testing.T) *fakeapi.Server {
	api := fakeapi.New(nodeAt("127.0.0.1"), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "kube-system", UID: "cluster-a"}})
	api.SetFault(func(r fakeapi.Request) *apierrors.StatusError {
		if strings.Contains(r.Path, "/secrets") && r.FieldSelector != "metadata.name=ccm-baremetal-gossip" {
			return apierrors.NewForbidden(corev1.Resource("secrets"), "", errors.New("no permission"))
		}
		return nil
	})
	return api.Start(t)
}

func nodeAt(address string) *corev1.Node {
	return &corev1.Node{
		ObjectMeta: metav1.ObjectMeta{Name: "n1"},
		Status:     corev1.NodeStatus{Addresses: []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: address}}},
	}
}

// running is a running announcer process.
type running struct {
	public, debug string
	process       *os.Process
	ended         chan error // the exit status; readers put it back
	log           *wire.Log
}

// start runs the announcer of n1, as a process, until the test ends.
func start(t *testing.T, api string, args ...string) *running {
	t.Helper()
	return startWithOutput(t, &wire.Log{}, api, args...)
}

// startWithOutput is like start, but sends the announcer's log to output. The test can read the log
// only if output is a *wire.Log.
func startWithOutput(t *testing.T, output io.Writer, api string, args ...string) *running {
	t.Helper()
	file := filepath.Join(t.TempDir(), "config.yaml")
	text := fmt.Sprintf("apiVersion: ccm-baremetal.io/v1alpha1\nkind: CloudConfig\npools: [{addresses: [192.0.2.0/24]}]\nmembership: {port: %s}\n", port(t))
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	metrics := port(t)
	r := &running{public: "127.0.0.1:" + metrics, debug: "127.0.0.1:" + port(t), ended: make(chan error, 1)}
	r.log, _ = output.(*wire.Log)
	cmd := exec.Command(self, append([]string{
		"--node-name", "n1", "--kubeconfig", fakeapi.Kubeconfig(t, api), "--cloud-config", file,
		"--bind-address", "127.0.0.1", "--metrics-port", metrics, "--debug-address", r.debug,
	}, args...)...)
	cmd.Env = append(os.Environ(), asAnnouncer+"=1")
	cmd.Stdout, cmd.Stderr = output, output
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	r.process = cmd.Process
	go func() { r.ended <- cmd.Wait() }()
	t.Cleanup(func() {
		_ = r.process.Kill() // it may have exited already
		<-r.ended
		if t.Failed() && r.log != nil {
			t.Log(r.log)
		}
	})
	return r
}

// waitForExit waits up to a minute for the process to exit, and returns its exit error.
func (r *running) waitForExit(t *testing.T) error {
	t.Helper()
	select {
	case err := <-r.ended:
		r.ended <- err
		return err
	case <-time.After(time.Minute):
		t.Fatal("does not end")
		return nil
	}
}

// waitForLog waits up to a minute for text to appear in the log.
func (r *running) waitForLog(t *testing.T, text string) {
	t.Helper()
	wire.Eventually(t, time.Minute, 20*time.Millisecond, func() error {
		if !strings.Contains(r.log.String(), text) {
			return fmt.Errorf("the log does not contain %q", text)
		}
		return nil
	})
}

func (r *running) signal(t *testing.T, s os.Signal) {
	t.Helper()
	if err := r.process.Signal(s); err != nil {
		t.Fatal(err)
	}
}

// givenPorts contains the ports that port has already tried.
var givenPorts sync.Map

// port returns a free TCP port below the ephemeral range, so that the kernel does not assign it to
// another socket.
func port(t *testing.T) string {
	t.Helper()
	for range 1000 {
		port := fmt.Sprint(20000 + rand.IntN(12000))
		if _, given := givenPorts.LoadOrStore(port, true); given {
			continue
		}
		l, err := net.Listen("tcp", "127.0.0.1:"+port)
		if err != nil {
			continue
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		return port
	}
	t.Fatal("no port is free")
	return ""
}

// waitForResponse polls path on the announcer's public port until the response contains part.
func (r *running) waitForResponse(t *testing.T, path, part string) {
	t.Helper()
	last := ""
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		response, err := http.Get("http://" + r.public + path)
		if err != nil {
			last = err.Error()
			continue
		}
		body, _ := io.ReadAll(response.Body)
		response.Body.Close()
		last = response.Status + " " + string(body)
		if strings.Contains(last, part) {
			return
		}
	}
	t.Fatalf("%s says %s, want %s", path, last, part)
}

func TestMissingSecretIsWaitedFor(t *testing.T) {
	api := newFakeAPI(t)
	r := start(t, api.URL)
	r.waitForResponse(t, "/readyz", "503 Service Unavailable NotSynced: waiting for the gossip key: there is no Secret kube-system/ccm-baremetal-gossip yet")
	r.waitForResponse(t, "/healthz", "200 OK ok")
	api.Put(&corev1.Secret{ObjectMeta: fakeapi.Ours("ccm-baremetal-gossip"), Data: map[string][]byte{}})
	r.waitForResponse(t, "/readyz", "the Secret kube-system/ccm-baremetal-gossip has no key")
	api.Put(&corev1.Secret{ObjectMeta: fakeapi.Ours("ccm-baremetal-gossip"), Data: map[string][]byte{"key": []byte("of any length")}})
	r.waitForResponse(t, "/readyz", "200 OK ok")
	r.waitForResponse(t, "/metrics", "announcer_members 1\n")

	var out bytes.Buffer
	if err := run(context.Background(), []string{"members", "--server", "http://" + r.debug}, &out, &out); err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(strings.Fields(out.String()), " "); !strings.HasPrefix(got, fmt.Sprintf("NAME STATE OWNS RULES CONFIG INTERFACES n1 * active 0 %d ", election.Rules)) {
		t.Errorf("members: %s", &out)
	}
	for _, request := range api.Requests() {
		if request.Method != http.MethodGet || request.UserAgent != "announcer" {
			t.Errorf("asked for %s", request)
		}
	}
}

func TestInsecureMembershipNeedsNoSecret(t *testing.T) {
	api := newFakeAPI(t)
	r := start(t, api.URL, "--insecure-membership")
	r.waitForResponse(t, "/readyz", "200 OK ok")
	for _, request := range api.Requests() {
		if strings.Contains(request.Path, "secrets") {
			t.Errorf("asked for %s", request)
		}
	}
}

func TestStartWithoutAPIServerWaits(t *testing.T) {
	r := start(t, "http://127.0.0.1:"+port(t))
	r.waitForResponse(t, "/readyz", "NotSynced: waiting for EndpointSlices, Nodes, Service default/kubernetes, Services")
	r.waitForResponse(t, "/healthz", "200 OK ok")
	r.signal(t, syscall.SIGTERM)
	if err := r.waitForExit(t); err != nil {
		t.Errorf("ended with %v", err)
	}
}

func TestTermEndsWithoutError(t *testing.T) {
	r := start(t, newFakeAPI(t).URL, "--insecure-membership")
	r.waitForResponse(t, "/readyz", "200 OK ok")
	r.signal(t, syscall.SIGTERM)
	if err := r.waitForExit(t); err != nil {
		t.Errorf("ended with %v", err)
	}
	if log := r.log.String(); !strings.Contains(log, "msg=leaving") || !strings.Contains(log, "msg=left") {
		t.Errorf("has not left:\n%s", log)
	}
}

func TestNodeNameIsRequired(t *testing.T) {
	for _, args := range [][]string{{}, {"--node-name", ""}} {
		err := run(context.Background(), args, io.Discard, io.Discard)
		if err == nil || !strings.Contains(err.Error(), "set NODE_NAME from spec.nodeName, or --node-name") {
			t.Errorf("%v: %v", args, err)
		}
	}
}

func TestWrongFlagsAreRefused(t *testing.T) {
	busy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer busy.Close()
	_, taken, err := net.SplitHostPort(busy.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	node := []string{"--node-name", "n1", "--kubeconfig", fakeapi.Kubeconfig(t, "http://127.0.0.1:1"), "--bind-address", "127.0.0.1"}
	tests := map[string][]string{
		"--debug-address: address nowhere: missing port":    {"--node-name", "n1", "--debug-address", "nowhere"},
		`--log-format must be text or json, not "xml"`:      {"--node-name", "n1", "--log-format", "xml"},
		"unknown flag: --nodename; see announcer --help":    {"--nodename", "n1"},
		`invalid argument "loud" for "--log-level" flag`:    {"--log-level", "loud"},
		`unknown command "explode" for "announcer"`:         {"explode"},
		"find the API server: ":                             {"--node-name", "n1", "--kubeconfig", "/nonexistent"},
		"health and metrics: listen tcp 127.0.0.1:" + taken: append(node, "--metrics-port", taken),
		"debug pages: listen tcp 127.0.0.1:" + taken:        append(node, "--metrics-port", port(t), "--debug-address", busy.Addr().String()),
	}
	for want, args := range tests {
		err := run(context.Background(), args, io.Discard, io.Discard)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: got %v, want %s", args, err, want)
		}
	}
}

func TestHelpTeaches(t *testing.T) {
	var out bytes.Buffer
	if err := run(context.Background(), []string{"--help"}, &out, &out); err != nil {
		t.Fatal(err)
	}
	for _, part := range []string{"What it needs:", "What it never does:", "NET_RAW", "--node-name", "explain", "members", "Examples:"} {
		if !strings.Contains(out.String(), part) {
			t.Errorf("the help says nothing of %s", part)
		}
	}
	for line := range strings.Lines(help) {
		if len(line) > 81 {
			t.Errorf("too wide for a terminal: %s", line)
		}
	}
}
