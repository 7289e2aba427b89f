package product

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
)

// Namespace is the namespace of the manifests, and the chart's default.
const Namespace = "kube-system"

// The names that are fixed in the API.
const (
	ConfigMap  = "ccm-baremetal"
	Accepted   = "ccm-baremetal-accepted"
	ConfigKey  = "config.yaml"
	Secret     = "ccm-baremetal-gossip"
	Lease      = "ccm-baremetal"
	HTTPPort   = 7957 // of the announcer: health and metrics
	DebugPort  = 7958 // of the announcer, on loopback
	GossipPort = 7956
	CCMPort    = 10258 // of the first CCM; CCM i uses CCMPort+i
)

// DeadPodReason is the reason of a pod's Ready condition after the controller has marked it.
const DeadPodReason = "CCMBaremetalNodeDead"

// Options select the parts of the product to run. The zero value runs one CCM and an announcer on
// every node, without a configuration.
type Options struct {
	Manifests string // the directory in manifests to apply; empty: base
	Rendered  string // a file of objects to apply instead, as the chart makes them
	Namespace string // of those objects; default: Namespace
	Config    string // the configuration; empty: none
	Programs  string // the directory where Build has put the programs; empty: build them (Deploy only)
	CCMs      int    // default 1; less than 0: none
	Nodes     []string
	Out       io.Writer

	WithoutRules bool // add the component manifests/no-datapath to Manifests
}

// Product is an installation in a lab.
type Product struct {
	Lab *lab.Lab

	dir          string
	namespace    string
	out          io.Writer
	kubeconfigs  map[string]string   // by program
	arguments    map[string][]string // from the manifests, by program
	capabilities string              // the announcer's capabilities from the manifests, in the syntax of setpriv
}

// Install builds the product, applies its manifests, and starts its programs as plain processes, so
// that a test can kill, stall and restart each at an exact time. It does not wait for readiness.
// Use Deploy to run the product in pods.
func Install(ctx context.Context, l *lab.Lab, o Options) (*Product, error) {
	if o.Out == nil {
		o.Out = io.Discard
	}
	p, err := prepare(ctx, l, o)
	if err != nil {
		return nil, fmt.Errorf("install the product: %w", err)
	}
	if o.Config != "" {
		if err := p.Configure(ctx, o.Config); err != nil {
			return nil, err
		}
	}
	if o.CCMs == 0 {
		o.CCMs = 1
	}
	for i := range max(0, o.CCMs) {
		if _, err := p.StartCCM(i); err != nil {
			return nil, err
		}
	}
	if o.Nodes == nil {
		for _, n := range l.Nodes() {
			o.Nodes = append(o.Nodes, n.Name)
		}
	}
	for _, n := range o.Nodes {
		if _, err := p.StartAnnouncer(n); err != nil {
			return nil, err
		}
	}
	return p, nil
}

// prepare builds the programs and applies the manifests.
func prepare(ctx context.Context, l *lab.Lab, o Options) (*Product, error) {
	root, err := lab.Root(ctx)
	if err != nil {
		return nil, err
	}
	p := &Product{Lab: l, dir: filepath.Join(l.Dir(), "product"), namespace: cmp.Or(o.Namespace, Namespace), out: o.Out}
	if err := os.MkdirAll(p.dir, 0o700); err != nil {
		return nil, err
	}
	if err := Build(ctx, root, p.dir, p.out); err != nil {
		return nil, err
	}
	kustomization, err := o.Kustomization(ctx, l)
	if err != nil {
		return nil, err
	}
	objects := []string{"-k", kustomization}
	if o.Rendered != "" {
		objects = []string{"-f", o.Rendered}
	}
	fmt.Fprintln(p.out, "applying", objects[1])
	if err := p.Apply(ctx, objects...); err != nil {
		return nil, err
	}
	if err := p.readManifests(ctx); err != nil {
		return nil, err
	}
	return p, p.issueKubeconfigs(ctx)
}

// Apply runs kubectl apply, and then patches the workloads so that the programs do not run in pods.
// The controller's pods stay Pending. The announcer's pods sleep in the host network, where their
// readiness probe reaches the real process, so the DaemonSet's ready count is correct.
func (p *Product) Apply(ctx context.Context, args ...string) error {
	// Loading the schemas costs seconds, and package manifests has the objects validated.
	if _, err := p.Lab.Kubectl(ctx, append([]string{"apply", "--validate=false", "--openapi-patch=false"}, args...)...); err != nil {
		return err
	}
	const (
		pending  = `{"spec": {"strategy": {"type": "Recreate", "rollingUpdate": null}, "template": {"spec": {"schedulerName": "none"}}}}`
		sleeping = `{"spec": {"template": {"spec": {"containers": [{
			"name": "announcer", "image": "` + lab.PodImage + `", "command": ["lab-node", "pause"],
			"livenessProbe": null, "readinessProbe": {"periodSeconds": 1, "failureThreshold": 1}}]}}}}`
	)
	apps := p.Lab.Client().AppsV1()
	if _, err := apps.Deployments(p.namespace).Patch(ctx, CCM, types.StrategicMergePatchType, []byte(pending), metav1.PatchOptions{}); err != nil {
		return err
	}
	_, err := apps.DaemonSets(p.namespace).Patch(ctx, Announcer, types.StrategicMergePatchType, []byte(sleeping), metav1.PatchOptions{})
	return err
}

// readManifests reads the programs' arguments and the announcer's capabilities from the applied
// Deployment and DaemonSet.
func (p *Product) readManifests(ctx context.Context) error {
	deployment, err := p.Lab.Client().AppsV1().Deployments(p.namespace).Get(ctx, CCM, metav1.GetOptions{})
	if err != nil {
		return err
	}
	daemonSet, err := p.Lab.Client().AppsV1().DaemonSets(p.namespace).Get(ctx, Announcer, metav1.GetOptions{})
	if err != nil {
		return err
	}
	announcer := daemonSet.Spec.Template.Spec.Containers[0]
	p.arguments = map[string][]string{
		CCM:       deployment.Spec.Template.Spec.Containers[0].Args,
		Announcer: announcer.Args,
	}
	p.capabilities = "-all"
	for _, capability := range announcer.SecurityContext.Capabilities.Add {
		p.capabilities += ",+" + strings.ToLower(string(capability))
	}
	return nil
}

func (p *Product) issueKubeconfigs(ctx context.Context) error {
	p.kubeconfigs = map[string]string{}
	for _, program := range []string{CCM, Announcer} {
		path, err := p.Lab.Kubeconfig(ctx, p.namespace, program)
		if err != nil {
			return err
		}
		p.kubeconfigs[program] = path
	}
	return nil
}

// StartCCM starts CCM number i on the control plane host, with the manifest's arguments plus flags,
// and without capabilities.
func (p *Product) StartCCM(i int, flags ...string) (*lab.Process, error) {
	return p.StartCCMBy(p.kubeconfigs[CCM], i, flags...)
}

// StartCCMBy starts a CCM that reaches the API server by another kubeconfig.
func (p *Product) StartCCMBy(kubeconfig string, i int, flags ...string) (*lab.Process, error) {
	p.freeLease()
	argv := append(confined("-all"), filepath.Join(p.dir, CCM),
		"--kubeconfig", kubeconfig,
		"--authentication-kubeconfig", kubeconfig,
		"--authorization-kubeconfig", kubeconfig)
	port := []string{"--secure-port", fmt.Sprint(CCMPort + i)} // they share a host
	return p.Lab.Start(lab.ControlPlane, ccmName(i), slices.Concat(argv, p.arguments[CCM], port, flags), nil)
}

// freeLease releases the leader Lease if no controller is running, which saves the next controller
// a 15 s wait. It has no effect if the API server is down.
func (p *Product) freeLease() {
	if slices.ContainsFunc(p.Lab.Processes(), func(c *lab.Process) bool { return strings.HasPrefix(c.Name, CCM) && c.Running() }) {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_, _ = p.Lab.Client().CoordinationV1().Leases(p.namespace).Patch(ctx, Lease, types.MergePatchType, []byte(`{"spec": {"holderIdentity": ""}}`), metav1.PatchOptions{})
}

// StartAnnouncer starts the announcer of a node, with the manifest's capabilities, and with its
// arguments plus flags.
func (p *Product) StartAnnouncer(node string, flags ...string) (*lab.Process, error) {
	return p.StartAnnouncerBy(p.kubeconfigs[Announcer], node, flags...)
}

// StartFormerAnnouncer starts another build of the announcer on a node, such as the previous
// release's.
func (p *Product) StartFormerAnnouncer(program, node string) (*lab.Process, error) {
	return p.startAnnouncer(program, p.kubeconfigs[Announcer], node)
}

// StartAnnouncerBy starts an announcer that reaches the API server by another
// kubeconfig.
func (p *Product) StartAnnouncerBy(kubeconfig, node string, flags ...string) (*lab.Process, error) {
	return p.startAnnouncer(filepath.Join(p.dir, Announcer), kubeconfig, node, flags...)
}

func (p *Product) startAnnouncer(program, kubeconfig, node string, flags ...string) (*lab.Process, error) {
	argv := append(confined(p.capabilities), program, "--kubeconfig", kubeconfig)
	argv = append(argv, p.arguments[Announcer]...)
	argv = append(argv, "--record", p.Record(node), "--frr-dir", p.FRR(node)) // the nodes of a lab share one file system
	return p.Lab.Start(node, Announcer, append(argv, flags...), []string{"NODE_NAME=" + node})
}

// Record returns the path of the state file of a node's announcer.
func (p *Product) Record(node string) string { return filepath.Join(p.dir, "record-"+node) }

// FRR returns the directory that a node's announcer shares with its FRR sidecar. It exists only if
// a test creates it.
func (p *Product) FRR(node string) string { return filepath.Join(p.dir, "frr-"+node) }

// confined returns a command prefix that limits capabilities, as a container runtime would.
func confined(capabilities string) []string {
	return []string{"setpriv", "--no-new-privs", "--inh-caps=-all", "--ambient-caps=-all", "--bounding-set=" + capabilities}
}

func ccmName(i int) string { return fmt.Sprintf("%s-%d", CCM, i) }

// CCM returns the process of the CCM number i.
func (p *Product) CCM(i int) *lab.Process {
	process, _ := p.Lab.Process(lab.ControlPlane, ccmName(i))
	return process
}

// Announcer returns the process of a node's announcer.
func (p *Product) Announcer(node string) *lab.Process {
	process, _ := p.Lab.Process(node, Announcer)
	return process
}

// Stop sends SIGTERM to all of the product's processes and waits for them to exit. A process that
// takes too long is killed and named in the error.
func (p *Product) Stop(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second) // the pods' termination grace period
	defer cancel()
	var mine []*lab.Process
	for _, process := range p.Lab.Processes() {
		if !process.Own && process.Running() {
			mine = append(mine, process)
			if err := process.Signal(syscall.SIGTERM); err != nil && !errors.Is(err, os.ErrProcessDone) {
				return err
			}
		}
	}
	var errs []error
	for _, process := range mine {
		if err := process.Wait(ctx); err != nil && process.Running() {
			errs = append(errs, err, process.Kill())
		}
	}
	return errors.Join(errs...)
}

// Configure writes the user's ConfigMap, as `kubectl edit` would.
func (p *Product) Configure(ctx context.Context, document string) error {
	return Configure(ctx, p.Lab, p.namespace, document)
}

// Debug fetches a page of a node's announcer from its loopback address.
func (p *Product) Debug(ctx context.Context, node, path string) (string, error) {
	return p.Lab.Get(ctx, node, fmt.Sprintf("http://127.0.0.1:%d%s", DebugPort, path))
}

// Ready waits until /readyz succeeds for every running announcer.
func (p *Product) Ready(ctx context.Context) error {
	for _, n := range p.Lab.Nodes() {
		process := p.Announcer(n.Name)
		if process == nil || !process.Running() {
			continue
		}
		if err := p.waitReady(ctx, n.Name); err != nil {
			return err
		}
	}
	return nil
}

func (p *Product) waitReady(ctx context.Context, node string) error {
	for begin := time.Now(); ; {
		_, err := p.Lab.Get(ctx, node, fmt.Sprintf("http://127.0.0.1:%d/readyz", HTTPPort))
		if err == nil {
			return nil
		}
		if process := p.Announcer(node); !process.Running() {
			return fmt.Errorf("the announcer on %s has ended: %s", node, process.Log())
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("wait for the announcer on %s to be ready: %w; it says: %w", node, ctx.Err(), err)
		case <-time.After(expect.Pause(begin)):
		}
	}
}

// Explain runs `announcer explain` on a node.
func (p *Product) Explain(ctx context.Context, node, subject string) (string, error) {
	return p.Query(ctx, node, "explain", subject)
}

// Query runs a command of announcer on a node.
func (p *Product) Query(ctx context.Context, node string, args ...string) (string, error) {
	return p.Lab.Run(ctx, node, append([]string{filepath.Join(p.dir, Announcer)}, args...)...)
}

// Command runs a command of ccm-baremetal, such as check-config, on the control
// plane host with all rights, and returns all that it printed.
func (p *Product) Command(ctx context.Context, args ...string) (string, error) {
	return p.Lab.Run(ctx, lab.ControlPlane, append([]string{filepath.Join(p.dir, CCM)}, args...)...)
}

// Configure creates or updates the user's ConfigMap in namespace.
func Configure(ctx context.Context, l *lab.Lab, namespace, document string) error {
	maps := l.Client().CoreV1().ConfigMaps(namespace)
	object := &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: ConfigMap},
		Data:       map[string]string{ConfigKey: document},
	}
	_, err := maps.Update(ctx, object, metav1.UpdateOptions{})
	if apierrors.IsNotFound(err) {
		_, err = maps.Create(ctx, object, metav1.CreateOptions{})
	}
	if err != nil {
		return fmt.Errorf("write the configuration: %w", err)
	}
	return nil
}
