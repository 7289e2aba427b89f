// Package frrk8s runs the real frr-k8s on the nodes of a lab, without its images.
package frrk8s

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	admission "k8s.io/api/admissionregistration/v1"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/yaml"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/ecmp"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
)

const (
	// Namespace is the namespace in frr-k8s's manifests.
	Namespace = "frr-k8s-system"

	// Process is the name of the lab process that imitates a node's pod.
	Process = "frr-k8s"
)

// Release contains the programs, scripts and manifests of the frr-k8s Go module.
type Release struct {
	lab      *lab.Lab
	module   string // the directory of its source
	programs string // the directory of its programs
	daemon   appsv1.DaemonSet
	webhook  admission.ValidatingWebhookConfiguration
	startup  corev1.ConfigMap  // FRR's first configuration
	reloader map[string]string // the reloader's log file, by node
}

// Build builds the programs of frr-k8s's DaemonSet and its webhook, for the nodes of l.
func Build(t *testing.T, l *lab.Lab) *Release {
	t.Helper()
	if _, err := os.Stat(ecmp.Library + "root/usr/lib/frr/frr-reload.py"); err != nil {
		t.Fatalf("frr-k8s reloads FRR by that: %v; scripts/need installs it", err)
	}
	root, err := lab.Root(t.Context())
	expect.Must(t, err)
	r := &Release{lab: l, module: moduleDir(t), programs: t.TempDir(), reloader: map[string]string{}}
	cmd := exec.Command("go", "build", "-trimpath", "-ldflags", "-s -w", "-o", r.programs+"/",
		"github.com/metallb/frr-k8s/cmd/frr-k8s-controller", "github.com/metallb/frr-k8s/frr-tools/status",
		"github.com/metallb/frr-k8s/cmd/statuscleaner")
	cmd.Dir = filepath.Join(root, "tools", "frrk8s")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("build frr-k8s: %v: %s", err, out)
	}
	return r
}

// leftOut lists the kinds in frr-k8s's manifests that the lab does not need. RunWebhook replaces
// the webhook's Deployment and Service.
var leftOut = []string{"Deployment", "Service", "Namespace"}

// Install applies frr-k8s's manifests until the test ends. Namespace must exist.
func (r *Release) Install(t *testing.T) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(r.module, "config/all-in-one/frr-k8s.yaml"))
	expect.Must(t, err)
	var kept [][]byte
	for _, object := range bytes.Split(fitting(text), []byte("\n---\n")) {
		var kind metav1.TypeMeta
		expect.Must(t, yaml.Unmarshal(object, &kind))
		switch {
		case slices.Contains(leftOut, kind.Kind):
			continue
		case kind.Kind == "ValidatingWebhookConfiguration":
			expect.Must(t, yaml.Unmarshal(object, &r.webhook))
			continue
		case kind.Kind == "DaemonSet":
			expect.Must(t, yaml.Unmarshal(object, &r.daemon))
		case kind.Kind == "ConfigMap":
			expect.Must(t, yaml.Unmarshal(object, &r.startup))
		}
		kept = append(kept, object)
	}
	path := filepath.Join(t.TempDir(), "frr-k8s.yaml")
	expect.Must(t, os.WriteFile(path, bytes.Join(kept, []byte("\n---\n")), 0o600))
	_, err = r.lab.Kubectl(expect.Bounded(t), "apply", "-f", path)
	expect.Must(t, err)
	t.Cleanup(func() {
		_, err := r.lab.Kubectl(expect.Bounded(t), "delete", "--ignore-not-found", "-f", path)
		expect.Must(t, err)
	})
	_, err = r.lab.Kubectl(expect.Bounded(t), "wait", "--for=condition=Established", "--timeout=60s", "crd", "frrconfigurations.frrk8s.metallb.io")
	expect.Must(t, err)
}

// pod waits for the pod that the DaemonSet has for a node.
func (r *Release) pod(t *testing.T, node string) *corev1.Pod {
	t.Helper()
	var found *corev1.Pod
	expect.Eventually(t, "a pod of frr-k8s for "+node, func(ctx context.Context) error {
		pods, err := r.lab.Client().CoreV1().Pods(Namespace).List(ctx, metav1.ListOptions{LabelSelector: metav1.FormatLabelSelector(r.daemon.Spec.Selector)})
		if err != nil {
			return err
		}
		i := slices.IndexFunc(pods.Items, func(p corev1.Pod) bool { return p.Spec.NodeName == node })
		if i < 0 {
			return fmt.Errorf("there are %d of others", len(pods.Items))
		}
		found = &pods.Items[i]
		return nil
	})
	return found
}

// podScript imitates the frr-k8s pod, with the same programs but without the
// images. The containers share the node's network and a PID namespace, and have private mounts at
// their usual paths. The reloader needs SIGHUP, which would be inherited as ignored in a soak under
// nohup.
const podScript = `set -e
mount --make-rprivate /
cp -a /etc/. "$OWN/etc"
mount --bind "$OWN/etc" /etc
mount -t tmpfs none /run
# FRR's scripts use fixed paths. Point them at the unpacked copy.
mount -t tmpfs none /usr/lib/frr
cp "$FRR"/root/usr/lib/frr/*.{sh,py} /usr/lib/frr
ln -s "$FRR"/{watchfrr,zebra,bgpd,bfdd,staticd} /usr/lib/frr
mount --bind "$FRR/vtysh" /usr/bin/vtysh
rm -rf /etc/frr /etc/frr_reloader /etc/frr_status
install -d -o frr -g frr /etc/frr /run/frr
install -o frr -g frr -m 640 "$OWN"/startup/* /etc/frr
install -D "$RELOADER" /etc/frr_reloader/frr-reloader.sh
install -D "$STATUS" /etc/frr_status/frr-status
install -D "$CONTROLLER" /etc/frr_k8s/frr-k8s
(. /usr/lib/frr/frrcommon.sh; exec /usr/lib/frr/watchfrr $(daemon_list)) >"$OWN/frr.log" 2>&1 &
unshare --mount sh -c 'mount --bind "$OWN/tmp" /tmp; exec env --default-signal=HUP /etc/frr_reloader/frr-reloader.sh' >"$OWN/reloader.log" 2>&1 &
while ! vtysh -c 'show bgp summary' >/dev/null 2>&1 || [ ! -s /etc/frr_reloader/reloader.pid ]; do sleep 0.1; done
while true; do
	"$@" || true
	sleep 1
done >"$OWN/frr-k8s.log" 2>&1 &
while true; do
	/etc/frr_status/frr-status $STATUS_ARGS || true
	sleep 1
done >"$OWN/frr-status.log" 2>&1 &
wait
`

// Run runs frr-k8s on a node until the test ends.
func (r *Release) Run(t *testing.T, node string) {
	t.Helper()
	pod := r.pod(t, node)
	own, err := os.MkdirTemp("", "frr-k8s")
	expect.Must(t, err)
	t.Cleanup(func() { os.RemoveAll(own) })
	expect.Must(t, os.Chmod(own, 0o755))
	r.reloader[node] = filepath.Join(own, "reloader.log")
	for _, dir := range []string{"etc", "tmp", "startup"} {
		expect.Must(t, os.Mkdir(filepath.Join(own, dir), 0o755))
	}
	for name, text := range r.startup.Data {
		expect.Must(t, os.WriteFile(filepath.Join(own, "startup", name), []byte(text), 0o600))
	}
	kubeconfig, err := r.lab.KubeconfigOn(expect.Bounded(t), node, Namespace, pod.Spec.ServiceAccountName)
	expect.Must(t, err)
	field := strings.NewReplacer("$(NODE_NAME)", node, "$(NAMESPACE)", Namespace, "$(POD_NAME)", pod.Name)
	argv := []string{"unshare", "--mount", "--pid", "--mount-proc", "--fork", "--kill-child", "bash", "-c", podScript, "pod",
		"setpriv", "--no-new-privs", "--inh-caps=-all", "--bounding-set=-all", "/etc/frr_k8s/frr-k8s"}
	env := []string{
		"OWN=" + own, "FRR=" + ecmp.Library, "KUBECONFIG=" + kubeconfig, "PATH=/usr/sbin:/usr/bin:/sbin:/bin",
		"RELOADER=" + filepath.Join(r.module, "frr-tools/reloader/frr-reloader.sh"),
		"CONTROLLER=" + filepath.Join(r.programs, "frr-k8s-controller"), "STATUS=" + filepath.Join(r.programs, "status"),
	}
	for _, c := range pod.Spec.Containers {
		switch c.Name {
		case "frr-k8s":
			for _, word := range c.Args {
				argv = append(argv, field.Replace(word))
			}
			for _, e := range c.Env {
				if e.ValueFrom == nil {
					env = append(env, e.Name+"="+e.Value)
				}
			}
		case "frr-status": // its default poll interval is long
			env = append(env, "STATUS_ARGS="+field.Replace(strings.Join(append(c.Args, "--poll-interval=5s"), " ")))
		}
	}
	_, err = r.lab.Start(node, Process, argv, env)
	expect.Must(t, err)
	t.Cleanup(func() {
		p, _ := r.lab.Process(node, Process) // the test may have restarted it
		if err := p.Kill(); err != nil {
			t.Error(err)
		}
		if t.Failed() {
			t.Logf("frr-k8s on %s: %s", node, p.Log())
			logTails(t, own)
		}
	})
}

var reloadLine = regexp.MustCompile(`(?m)^FRR reloaded successfully! (\d+) seconds$`)

// Reloads returns how long each reload of a node's FRR has taken.
func (r *Release) Reloads(t *testing.T, node string) []time.Duration {
	t.Helper()
	text, err := os.ReadFile(r.reloader[node])
	expect.Must(t, err)
	var took []time.Duration
	for _, match := range reloadLine.FindAllSubmatch(text, -1) {
		seconds, err := strconv.Atoi(string(match[1]))
		expect.Must(t, err)
		took = append(took, time.Duration(seconds)*time.Second)
	}
	return took
}

// logTails logs the end of each container log in the directory own.
func logTails(t *testing.T, own string) {
	t.Helper()
	logs, err := filepath.Glob(filepath.Join(own, "*.log"))
	expect.Must(t, err)
	for _, path := range logs {
		text, err := os.ReadFile(path)
		expect.Must(t, err)
		t.Logf("%s: %s", path, text[max(0, len(text)-6000):])
	}
}

// moduleDir returns the directory of frr-k8s's source.
func moduleDir(t *testing.T) string {
	t.Helper()
	dir, err := lab.ModuleDir(t.Context(), "frrk8s", "github.com/metallb/frr-k8s")
	expect.Must(t, err)
	return dir
}

// fitting changes int32 to int64 in frr-k8s's manifests. API servers since 1.37 enforce number
// formats, and AS numbers do not fit int32.
func fitting(text []byte) []byte {
	return bytes.ReplaceAll(text, []byte("format: int32"), []byte("format: int64"))
}

// CRDs writes frr-k8s's CRDs to a file and returns its path.
func CRDs(t *testing.T) string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(moduleDir(t), "config/crd/bases/*.yaml"))
	expect.Must(t, err)
	if len(files) != 3 {
		t.Fatalf("frr-k8s has the CRDs %v", files)
	}
	var all []byte
	for _, path := range files {
		text, err := os.ReadFile(path)
		expect.Must(t, err)
		all = append(append(all, "---\n"...), fitting(text)...)
	}
	path := filepath.Join(t.TempDir(), "crds.yaml")
	expect.Must(t, os.WriteFile(path, all, 0o600))
	return path
}
