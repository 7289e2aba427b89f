package product

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
)

// A Deployment is the product in pods.
type Deployment struct {
	Lab *lab.Lab

	programs  string // the directory that Build has filled
	objects   string // what kubectl applied
	namespace string
	out       io.Writer
}

// Deploy installs the product as users do: it loads the images on the nodes and applies the
// manifests. It ignores Options.CCMs and Options.Nodes. Call RolledOut to wait for the pods.
func Deploy(ctx context.Context, l *lab.Lab, o Options) (*Deployment, error) {
	d, objects, err := build(ctx, l, o)
	if err != nil {
		return nil, err
	}
	if o.Config != "" {
		if err := Configure(ctx, l, d.namespace, o.Config); err != nil {
			return nil, err
		}
	}
	return d, d.install(ctx, objects)
}

// LoadImages is like Deploy, but only loads the images, for a test that installs with Helm.
func LoadImages(ctx context.Context, l *lab.Lab, o Options) (*Deployment, error) {
	d, objects, err := build(ctx, l, o)
	if err != nil {
		return nil, err
	}
	return d, d.loadFor(ctx, objects)
}

// build returns a Deployment that has its programs, and the objects to apply.
func build(ctx context.Context, l *lab.Lab, o Options) (*Deployment, string, error) {
	d := &Deployment{Lab: l, programs: o.Programs, namespace: cmp.Or(o.Namespace, Namespace), out: o.Out}
	if d.out == nil {
		d.out = io.Discard
	}
	root, err := lab.Root(ctx)
	if err != nil {
		return nil, "", err
	}
	if d.programs == "" {
		d.programs = filepath.Join(l.Dir(), "product")
		if err := Build(ctx, root, d.programs, d.out); err != nil {
			return nil, "", err
		}
	}
	objects, err := o.objects(ctx, l)
	return d, objects, err
}

// loadFor gives the nodes the images that objects name.
func (d *Deployment) loadFor(ctx context.Context, objects string) error {
	match := ourImage.FindStringSubmatch(objects)
	if match == nil {
		return errors.New("the objects name no image of the product")
	}
	return d.Load(ctx, match[2])
}

// install loads the images and then applies the objects. In the other order, a kubelet would back
// off after a failed pull.
func (d *Deployment) install(ctx context.Context, objects string) error {
	if err := d.loadFor(ctx, objects); err != nil {
		return err
	}
	d.objects = objects
	if err := os.WriteFile(d.file(), []byte(objects), 0o600); err != nil {
		return err
	}
	_, err := d.Lab.Kubectl(ctx, "apply", "-f", d.file())
	return err
}

// objects returns the manifests that the options select.
func (o Options) objects(ctx context.Context, l *lab.Lab) (string, error) {
	if o.Rendered != "" {
		text, err := os.ReadFile(o.Rendered)
		return string(text), err
	}
	dir, err := o.Kustomization(ctx, l)
	if err != nil {
		return "", err
	}
	return l.Kubectl(ctx, "kustomize", dir)
}

// Kustomization returns the directory that kustomize builds for the options. With WithoutRules, it
// writes that directory into the lab's.
func (o Options) Kustomization(ctx context.Context, l *lab.Lab) (string, error) {
	root, err := lab.Root(ctx)
	if err != nil {
		return "", err
	}
	manifests, overlay := filepath.Join(root, "manifests"), cmp.Or(o.Manifests, "base")
	if !o.WithoutRules {
		return filepath.Join(manifests, overlay), nil
	}
	dir, err := os.MkdirTemp(l.Dir(), "kustomization-")
	if err != nil {
		return "", err
	}
	relative, err := filepath.Rel(dir, manifests) // kustomize refuses an absolute path
	if err != nil {
		return "", err
	}
	text := fmt.Sprintf("resources: [%q]\ncomponents: [%q]\n", filepath.Join(relative, overlay), filepath.Join(relative, "no-datapath"))
	return dir, os.WriteFile(filepath.Join(dir, "kustomization.yaml"), []byte(text), 0o600)
}

// ourImage finds the product's images in objects, each with its version.
var ourImage = regexp.MustCompile(`\bimage: "?(` + CCM + `|` + Announcer + `):([^\s"]+)"?`)

// Load gives every node images of the programs, unless they have that version.
func (d *Deployment) Load(ctx context.Context, version string) error {
	loaded := filepath.Join(d.Lab.Dir(), "loaded-"+version)
	if _, err := os.Stat(loaded); err == nil {
		return nil
	}
	begin := time.Now()
	dir, err := os.MkdirTemp(d.Lab.Dir(), "images-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := lab.PackImages(ctx, dir, d.programs, version, ""); err != nil {
		return err
	}
	if err := d.Lab.LoadImages(ctx, lab.Archive(dir, CCM), lab.Archive(dir, Announcer)); err != nil {
		return err
	}
	fmt.Fprintf(d.out, "images %s are on all nodes after %.1f s\n", version, time.Since(begin).Seconds())
	return os.WriteFile(loaded, nil, 0o600)
}

// RolledOut waits until all of the product's pods are up to date and ready.
func (d *Deployment) RolledOut(ctx context.Context) error {
	for _, object := range []string{"deployment/" + CCM, "daemonset/" + Announcer} {
		if _, err := d.kubectl(ctx, "rollout", "status", object); err != nil {
			return errors.Join(err, d.complain())
		}
	}
	return nil
}

// complain returns an error that lists the pods and their last log lines. It uses its own context,
// because the caller's may have expired.
func (d *Deployment) complain() error {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	pods, err := d.kubectl(ctx, "get", "pods", "--output", "wide")
	return errors.Join(errors.New("the pods are:\n"+pods+d.LastWords(ctx)), err)
}

// LastWords returns the end of what each pod of the product has logged.
func (d *Deployment) LastWords(ctx context.Context) string {
	said, err := d.kubectl(ctx, "logs", "--selector", "app.kubernetes.io/name in ("+CCM+","+Announcer+")", "--all-containers", "--prefix", "--tail=15")
	if err != nil {
		return err.Error()
	}
	return said
}

func (d *Deployment) kubectl(ctx context.Context, args ...string) (string, error) {
	return d.Lab.Kubectl(ctx, append([]string{"--namespace", d.namespace}, args...)...)
}

// Upgrade installs the same programs under a new version, as users do: by applying
// manifests that name other images.
func (d *Deployment) Upgrade(ctx context.Context, version string) error {
	return d.install(ctx, ourImage.ReplaceAllString(d.objects, "image: $1:"+version))
}

// Remove deletes what was applied, and returns when the pods are gone.
func (d *Deployment) Remove(ctx context.Context) error {
	_, err := d.Lab.Kubectl(ctx, "delete", "--cascade=foreground", "-f", d.file())
	return err
}

// file returns the path of the manifests that were applied last.
func (d *Deployment) file() string { return filepath.Join(d.Lab.Dir(), "product.yaml") }

// Pods returns the pods of a program, CCM or Announcer, excluding terminating pods.
func (d *Deployment) Pods(ctx context.Context, program string) ([]corev1.Pod, error) {
	list, err := d.Lab.Client().CoreV1().Pods(d.namespace).List(ctx, metav1.ListOptions{LabelSelector: "app.kubernetes.io/name=" + program})
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(list.Items, func(p corev1.Pod) bool { return p.DeletionTimestamp != nil }), nil
}

// WaitSpread waits until controllers have been ready on two nodes for five seconds, which gives
// them time to contact the nodes and announcers.
func (d *Deployment) WaitSpread(ctx context.Context) error {
	for since := time.Now(); time.Since(since) < 5*time.Second; {
		pods, err := d.Pods(ctx, CCM)
		nodes := map[string]bool{}
		for _, p := range pods {
			if lab.PodReady(&p) {
				nodes[p.Spec.NodeName] = true
			}
		}
		if len(nodes) < 2 {
			since = time.Now()
		}
		select {
		case <-ctx.Done():
			return errors.Join(fmt.Errorf("wait for controllers on two nodes: ready ones run on %v", nodes), err)
		case <-time.After(500 * time.Millisecond):
		}
	}
	return nil
}

// Announcer returns the pod of a node's announcer.
func (d *Deployment) Announcer(ctx context.Context, node string) (*corev1.Pod, error) {
	pods, err := d.Pods(ctx, Announcer)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(pods, func(p corev1.Pod) bool { return p.Spec.NodeName == node })
	if i < 0 {
		return nil, fmt.Errorf("there is no announcer on %s", node)
	}
	return &pods[i], nil
}

// LeaderNode returns the node of the CCM that leads.
func (d *Deployment) LeaderNode(ctx context.Context) (string, error) {
	lease, err := d.Lab.Client().CoordinationV1().Leases(d.namespace).Get(ctx, Lease, metav1.GetOptions{})
	if err != nil {
		return "", err
	}
	if lease.Spec.HolderIdentity == nil {
		return "", errors.New("no controller leads")
	}
	node, _, _ := strings.Cut(*lease.Spec.HolderIdentity, "_") // the pods have the host's network, and so its name
	return node, nil
}

// Query runs a command of a program in its pod, as `kubectl exec` does.
func (d *Deployment) Query(ctx context.Context, pod *corev1.Pod, args ...string) (string, error) {
	return d.kubectl(ctx, append([]string{"exec", pod.Name, "--", pod.Spec.Containers[0].Name}, args...)...)
}

// Up creates a lab while it compiles the product, and then deploys the product. The caller must
// tear the lab down. On failure, Up leaves nothing behind.
func Up(ctx context.Context, cluster lab.Options, o Options) (d *Deployment, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // of two that run at once, the first to fail ends the other
	root, err := lab.Root(ctx)
	if err != nil {
		return nil, err
	}
	programs, err := os.MkdirTemp(filepath.Dir(lab.StateDir), "ccm-lab-product-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(programs)
	built := make(chan error, 1)
	go func() { built <- Build(ctx, root, programs, o.Out) }()

	cluster.NodeLifecycle, cluster.Uninitialized, cluster.Out = true, true, o.Out
	l, err := lab.Up(ctx, cluster)
	if err != nil {
		cancel()
		return nil, errors.Join(err, <-built)
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, l.Down())
		}
	}()
	if err := <-built; err != nil {
		return nil, err
	}
	o.Programs = filepath.Join(l.Dir(), "product")
	if err := os.Rename(programs, o.Programs); err != nil {
		return nil, err
	}
	return Deploy(ctx, l, o)
}
