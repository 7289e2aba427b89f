package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"sync"
	"time"

	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
)

// killTimeout bounds the wait for processes that were sent SIGKILL.
const killTimeout = 30 * time.Second

// Options configure the lab that Up creates.
type Options struct {
	Name  string    // of the lab, unique on the machine; default "lab"
	Nodes int       // 1 to MaxNodes; default 3
	Out   io.Writer // receives a line per step; may be nil

	// Kubernetes is the minor version, such as "1.34". If empty, the lab uses the version that is
	// quickest to obtain.
	Kubernetes string

	// Detach keeps the lab running after the caller exits. Otherwise its processes die with the
	// caller, even after a crash.
	Detach bool

	// Kubeadm creates only the network and the nodes' machines, with containerd and the control
	// plane's images. The caller runs kubeadm with Exec, and then calls Adopt. It requires a
	// prebuilt Kubernetes.
	Kubeadm bool

	// NodeLifecycle has the controller-manager declare a node NotReady that has not
	// renewed its Lease for NodeGracePeriod. Otherwise a node that is cut off stays Ready.
	NodeLifecycle bool

	// DefaultTimers keeps Kubernetes' default grace period, so a dead node stays Ready for about 50
	// s.
	DefaultTimers bool

	// Uninitialized starts the kubelets with --cloud-provider=external.
	Uninitialized bool

	// IPv4Nodes gives each Node only its IPv4 address. Pods keep both families.
	IPv4Nodes bool

	// ClusterDNS makes pods use the host ControlPlane as their DNS server, with ClusterDomain. The
	// caller must run that server.
	ClusterDNS bool

	// SecondLink gives every host a SecondLink in a LAN of its own. Kubernetes and the
	// traffic between pods stay on the FirstLink.
	SecondLink bool

	// ProxyMode is the mode of kube-proxy; default NFTables.
	ProxyMode string

	// Cilium is a set-up, such as CiliumVXLAN, in which the real Cilium from CiliumEnv replaces the
	// lab's CNI. CiliumValues are further values for its chart, in the syntax of Helm's --set.
	Cilium       string
	CiliumValues []string

	// Calico is a set-up, such as CalicoVXLAN, in which the real Calico from CalicoEnv replaces the
	// lab's CNI.
	Calico string
}

// ClusterDomain is the DNS suffix of Services in a lab with ClusterDNS.
const ClusterDomain = "cluster.local"

// The modes of kube-proxy.
const (
	NFTables = "nftables"
	IPTables = "iptables"
)

// A Lab is a running cluster with its network. Its methods may be called from
// several goroutines.
type Lab struct {
	state state
	dir   string
	hosts []Host
	out   io.Writer

	spawner *spawner
	rest    *rest.Config
	client  *kubernetes.Clientset

	mu        sync.Mutex
	processes map[string]*Process
	closers   []io.Closer // owners of sockets in the namespaces
	audited   lengths     // of the audit log

	withoutPodRoutes sync.Map // its keys are the nodes given to DelayPodNetwork
}

// Up creates a lab, and returns when its control plane and kube-proxies work and its Nodes are
// Ready. It first calls Build and cleans up after dead labs. It fails if a lab of the same name is
// alive, and leaves nothing behind on failure.
func Up(ctx context.Context, o Options) (*Lab, error) {
	o = o.withDefaults()
	if err := o.check(); err != nil {
		return nil, err
	}
	programs, err := Build(ctx, o.Kubernetes, o.Out)
	if err != nil {
		return nil, err
	}
	l, err := replace(o, programs)
	if err != nil {
		return nil, err
	}
	steps := l.clusterSteps()
	if o.Kubeadm {
		steps = []step{{"machines for kubeadm", l.startBareMachines}}
	}
	if err := l.up(ctx, steps); err != nil {
		return nil, errors.Join(fmt.Errorf("lab %s: %w", o.Name, err), l.Down())
	}
	return l, nil
}

func (o Options) withDefaults() Options {
	if o.Name == "" {
		o.Name = "lab"
	}
	if o.Nodes == 0 {
		o.Nodes = 3
	}
	if o.ProxyMode == "" {
		o.ProxyMode = NFTables
	}
	if o.Out == nil {
		o.Out = io.Discard
	}
	return o
}

func (o Options) check() error {
	if o.Nodes < 1 || o.Nodes > MaxNodes {
		return fmt.Errorf("a lab has 1 to %d nodes, not %d", MaxNodes, o.Nodes)
	}
	if o.ProxyMode != NFTables && o.ProxyMode != IPTables {
		return fmt.Errorf("proxy mode %q: want %s or %s", o.ProxyMode, NFTables, IPTables)
	}
	if err := errors.Join(o.checkCilium(), o.checkCalico()); err != nil {
		return err
	}
	if os.Geteuid() != 0 {
		return errors.New("a lab needs root: it makes network namespaces")
	}
	return checkName(o.Name)
}

var validName = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,30}[a-z0-9])?$`)

func checkName(name string) error {
	if !validName.MatchString(name) {
		return fmt.Errorf("lab name %q: want up to 32 lower-case letters, digits and dashes", name)
	}
	return nil
}

// replace cleans up after dead labs, and creates the new lab's files.
func replace(o Options, programs Programs) (*Lab, error) {
	unlock, err := lockLabs()
	if err != nil {
		return nil, err
	}
	defer unlock()
	if err := sweep(o.Name, o.Out); err != nil {
		return nil, err
	}
	return create(o, programs)
}

// lockLabs serializes sweep and create across processes, so that two labs cannot get the same name.
func lockLabs() (unlock func(), err error) {
	if err := os.MkdirAll(StateDir, 0o755); err != nil {
		return nil, err
	}
	return lockFile(filepath.Join(StateDir, ".lock"))
}

// sweep cleans up after all dead labs. It returns an error only if the lab called name is alive or
// cannot be removed.
func sweep(name string, out io.Writer) error {
	names, err := Names()
	if err != nil {
		return err
	}
	for _, found := range names {
		err := removeDead(found)
		if err != nil && found == name {
			return err
		}
		if err != nil && !errors.Is(err, errAlive) {
			fmt.Fprintf(out, "lab %s has crashed, and what it left cannot be removed: %v\n", found, err)
		}
	}
	return nil
}

var errAlive = errors.New("it is alive")

func removeDead(name string) error {
	old, err := Attach(name)
	if errors.Is(err, os.ErrNotExist) {
		return nil // its Up only got as far as creating the directory
	}
	if err != nil {
		return err
	}
	if old.Alive() {
		return errors.Join(fmt.Errorf("lab %s is up already, and %w; `lab down --name %s` ends it", name, errAlive, name), old.Release())
	}
	return old.Down()
}

// Alive reports whether the lab is still in use: its creator is running or, for a detached lab, one
// of its own processes is. The next Up removes every lab that is not alive.
func (l *Lab) Alive() bool {
	if !l.state.Detached || !l.state.Up {
		return l.state.Owner.alive()
	}
	for _, p := range l.Processes() {
		if p.Own && p.Running() {
			return true
		}
	}
	return false
}

// create writes the state of a new lab.
func create(o Options, programs Programs) (*Lab, error) {
	owner, err := identify(os.Getpid())
	if err != nil {
		return nil, err
	}
	cilium, err := findCilium(o)
	if err != nil {
		return nil, err
	}
	calico, err := findCalico(o)
	if err != nil {
		return nil, err
	}
	l := newLab(state{
		Name: o.Name, Nodes: o.Nodes, Detached: o.Detach, Owner: owner, Programs: programs, ProxyMode: o.ProxyMode,
		Kubeadm: o.Kubeadm, NodeLifecycle: o.NodeLifecycle, DefaultTimers: o.DefaultTimers, Uninitialized: o.Uninitialized,
		IPv4Nodes: o.IPv4Nodes, ClusterDNS: o.ClusterDNS, SecondLink: o.SecondLink, Cilium: cilium, Calico: calico,
	}, o.Out)
	if err := l.checkNamespaces(); err != nil {
		return nil, err
	}
	for _, dir := range []string{processesDir, logsDir, pkiDir} {
		if err := os.MkdirAll(filepath.Join(l.dir, dir), 0o700); err != nil {
			return nil, err
		}
	}
	return l, l.saveState()
}

func newLab(s state, out io.Writer) *Lab {
	return &Lab{
		state: s, dir: filepath.Join(StateDir, s.Name), hosts: planHosts(s.Name, s.Nodes), out: out,
		spawner: newSpawner(), processes: map[string]*Process{},
	}
}

// Attach opens a lab that another program created, including the processes started so far. It
// returns os.ErrNotExist if there is no such lab. The caller must call Release or Down.
func Attach(name string) (*Lab, error) {
	s, err := readState(name)
	if err != nil {
		return nil, fmt.Errorf("attach to lab %s: %w", name, err)
	}
	l := newLab(s, io.Discard)
	if err := l.readProcesses(); err != nil {
		return nil, fmt.Errorf("attach to lab %s: %w", name, err)
	}
	if !s.Up || s.Kubeadm { // kubeadm may not have run yet
		return l, nil
	}
	return l, l.connect()
}

// A step is one part of bringing a lab up.
type step struct {
	name string
	do   func(context.Context) error
}

func (l *Lab) clusterSteps() []step {
	steps := []step{
		{"certificates and accounts", l.issueAccounts},
		{"etcd and kube-apiserver", l.startAPI},
		{"kube-controller-manager and kube-scheduler", l.startControllers},
		{"nodes", l.startKubelets},
	}
	if l.hasKubeProxy() {
		steps = append(steps, step{"kube-proxy in " + l.state.ProxyMode + " mode on every node", l.StartKubeProxies})
	}
	if l.state.Cilium != nil {
		steps = append(steps, step{"Cilium in the set-up " + l.state.Cilium.Setup, l.startCilium})
	}
	if l.state.Calico != nil {
		steps = append(steps, step{"Calico in the set-up " + l.state.Calico.Setup, l.startCalico})
	}
	return steps
}

// up builds the network, and then runs the steps in order.
func (l *Lab) up(ctx context.Context, steps []step) error {
	begin := time.Now()
	network := step{fmt.Sprintf("network: a switch, %d nodes, client, router", l.state.Nodes), l.buildNetwork}
	for _, step := range append([]step{network}, steps...) {
		t := time.Now()
		if err := step.do(ctx); err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
		fmt.Fprintf(l.out, "lab %s: %s (%.1f s)\n", l.state.Name, step.name, time.Since(t).Seconds())
	}
	fmt.Fprintf(l.out, "lab %s: up after %.1f s\n", l.state.Name, time.Since(begin).Seconds())
	l.state.Up = true
	return l.saveState()
}

// Name returns the name of the lab.
func (l *Lab) Name() string { return l.state.Name }

// Kubernetes returns the release that the lab runs, such as "1.34.3".
func (l *Lab) Kubernetes() string { return l.state.Kubernetes }

// Dir returns a directory for files of the caller, which Down removes.
func (l *Lab) Dir() string { return l.dir }

// LogDir returns where the logs are: HOST.PROCESS.log and the audit log.
func (l *Lab) LogDir() string { return filepath.Join(l.dir, logsDir) }

// Down kills the lab's processes and removes its namespaces and files. It continues after errors,
// and may be called again.
func (l *Lab) Down() error {
	errs := []error{l.closeSockets()}
	for _, p := range l.Processes() {
		errs = append(errs, p.Kill())
	}
	for _, ns := range l.namespaces() {
		errs = append(errs, l.killAll(ns))
	}
	l.spawner.close()
	errs = append(errs, l.removeGroups(l.Nodes()...), l.removeNetwork())
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("take lab %s down: %w", l.state.Name, err)
	}
	if err := os.RemoveAll(l.dir); err != nil {
		return err
	}
	return restoreControllers()
}

// Release closes this handle without tearing the lab down. Processes that the caller started do not
// survive, unless the lab is detached.
func (l *Lab) Release() error {
	l.spawner.close()
	return l.closeSockets()
}

func (l *Lab) closeSockets() error {
	l.mu.Lock()
	closers := l.closers
	l.closers = nil
	l.mu.Unlock()
	var errs []error
	for _, c := range closers {
		errs = append(errs, c.Close())
	}
	return errors.Join(errs...)
}

// onDown registers c to be closed before the namespaces are removed.
func (l *Lab) onDown(c io.Closer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closers = append(l.closers, c)
}
