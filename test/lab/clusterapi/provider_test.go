package clusterapi

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/yaml"
)

const infrastructure = "infrastructure.cluster.x-k8s.io"

// providerNames are the prefixes of the kinds that the fake provider serves. Lab is for generic/.
var providerNames = []string{"Metal3", "Tinkerbell", "Proxmox", "Lab"}

var (
	machines        = schema.GroupVersionResource{Group: "cluster.x-k8s.io", Version: "v1beta2", Resource: "machines"}
	secrets         = schema.GroupVersionResource{Version: "v1", Resource: "secrets"}
	proxmoxMachines = resourceOf("ProxmoxMachine")
)

func resourceOf(kind string) schema.GroupVersionResource {
	return schema.GroupVersionResource{Group: infrastructure, Version: "v1beta2", Resource: strings.ToLower(kind) + "s"}
}

const crd = `---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: %[3]s.%[1]s, labels: {cluster.x-k8s.io/v1beta2: v1alpha1_v1beta1_v1beta2}}
spec:
  group: %[1]s
  names: {kind: %[2]s, plural: %[3]s}
  scope: Namespaced
  versions:
  - {name: v1beta2, served: true, storage: true, schema: &any {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
  - {name: v1beta1, served: true, storage: false, schema: *any}
  - {name: v1alpha1, served: true, storage: false, schema: *any}
`

// providerCRDs returns the kinds of all providers. They accept any field.
func providerCRDs() string {
	text := fmt.Sprintf(crd, "ipam.metal3.io", "IPPool", "ippools") + fmt.Sprintf(crd, infrastructure, "Metal3DataTemplate", "metal3datatemplates")
	for _, name := range providerNames {
		for _, kind := range []string{"Cluster", "ClusterTemplate", "Machine", "MachineTemplate"} {
			text += fmt.Sprintf(crd, infrastructure, name+kind, resourceOf(name+kind).Resource)
		}
	}
	return text
}

// A provider fakes the infrastructure providers. It reports every cluster as provisioned, and boots
// a lab machine for each ProxmoxMachine in one namespace.
type provider struct {
	*management
	t     *testing.T
	tasks sync.WaitGroup

	mu     sync.Mutex
	free   []string          // machines of the lab
	hosts  map[string]string // machines in use, by ProxmoxMachine
	failed map[string]string // the output of user data that failed, by ProxmoxMachine
}

func startProvider(t *testing.T, m *management) *provider {
	p := &provider{management: m, t: t, hosts: map[string]string{}, failed: map[string]string{}}
	for _, node := range m.lab.Nodes() {
		p.free = append(p.free, node.Name)
	}
	ctx := t.Context()
	p.tasks.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(time.Second) {
			if err := errors.Join(p.reconcileClusters(ctx), p.reconcileMachines(ctx)); err != nil && ctx.Err() == nil {
				t.Log("provider will retry:", err)
			}
		}
	})
	t.Cleanup(p.tasks.Wait)
	return p
}

func (p *provider) patch(ctx context.Context, resource schema.GroupVersionResource, object unstructured.Unstructured, patch string) error {
	_, err := p.client.Resource(resource).Namespace(object.GetNamespace()).Patch(ctx, object.GetName(), types.MergePatchType, []byte(patch), metav1.PatchOptions{})
	return err
}

const provisioned = `"status": {"initialization": {"provisioned": true}}`

func (p *provider) reconcileClusters(ctx context.Context) error {
	for _, name := range providerNames {
		resource := resourceOf(name + "Cluster")
		list, err := p.client.Resource(resource).List(ctx, metav1.ListOptions{})
		if err != nil {
			return err
		}
		for _, cluster := range list.Items {
			if cluster.Object["status"] == nil {
				err = errors.Join(err, p.patch(ctx, resource, cluster, "{"+provisioned+"}"))
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (p *provider) reconcileMachines(ctx context.Context) error {
	list, err := p.client.Resource(proxmoxMachines).Namespace(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	for _, machine := range list.Items {
		switch {
		case machine.GetDeletionTimestamp() != nil:
			err = errors.Join(err, p.powerOff(ctx, machine))
		case len(machine.GetFinalizers()) == 0:
			err = errors.Join(err, p.powerOn(ctx, machine))
		}
	}
	return err
}

// powerOn boots a free machine, once Cluster API has written the user data.
func (p *provider) powerOn(ctx context.Context, machine unstructured.Unstructured) error {
	name := machine.GetName()
	data, err := p.userData(ctx, namespace, name)
	if errors.Is(err, errNoUserData) {
		return nil
	}
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.free) == 0 {
		return fmt.Errorf("no machine is free for %s", name)
	}
	patch := fmt.Sprintf(`{"metadata": {"finalizers": ["lab.ccm-baremetal.io/power"]}, "spec": {"providerID": "proxmox://%s"}, %s}`, name, provisioned)
	if err := p.patch(ctx, proxmoxMachines, machine, patch); err != nil {
		return err
	}
	host := p.free[0]
	p.free, p.hosts[name] = p.free[1:], host
	p.t.Logf("%s boots %s", name, host)
	p.tasks.Go(func() {
		if err := p.boot(ctx, host, name, data); err != nil && ctx.Err() == nil {
			p.t.Logf("the user data failed on %s", host)
			p.mu.Lock()
			defer p.mu.Unlock()
			p.failed[name] = err.Error()
		}
	})
	return nil
}

// powerOff cuts the power without a shutdown. A machine whose user data failed
// before kubeadm stays on and is free again.
func (p *provider) powerOff(ctx context.Context, machine unstructured.Unstructured) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	name := machine.GetName()
	if host, ok := p.hosts[name]; ok {
		p.t.Logf("%s releases %s", name, host)
		if p.failed[name] != "" {
			p.free = append(p.free, host)
		} else if err := p.lab.KillNode(ctx, host); err != nil {
			return err
		}
		delete(p.hosts, name)
		delete(p.failed, name)
	}
	return p.patch(ctx, proxmoxMachines, machine, `{"metadata": {"finalizers": null}}`)
}

// failures returns the output of user data that failed, by Machine.
func (p *provider) failures() map[string]string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.failed)
}

var errNoUserData = errors.New("no user data yet")

// userData returns the cloud-config of a Machine.
func (m *management) userData(ctx context.Context, namespace, name string) (string, error) {
	machine, err := m.client.Resource(machines).Namespace(namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return "", fmt.Errorf("%w: %w", errNoUserData, err)
	}
	secretName, ok, _ := unstructured.NestedString(machine.Object, "spec", "bootstrap", "dataSecretName")
	if !ok {
		return "", errNoUserData
	}
	secret, err := m.client.Resource(secrets).Namespace(namespace).Get(ctx, secretName, metav1.GetOptions{})
	if err != nil {
		return "", err
	}
	encoded, _, _ := unstructured.NestedString(secret.Object, "data", "value")
	data, err := base64.StdEncoding.DecodeString(encoded)
	return string(data), err
}

// cloudConfig is the part of cloud-init's input that the tests read.
type cloudConfig struct {
	Files []struct{ Path, Content string } `json:"write_files"`
	Run   []string                         `json:"runcmd"`
	Users []struct{ Name string }
}

const (
	usualSocket = "/run/containerd/containerd.sock"

	kubeProxy = `apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
mode: nftables
conntrack: {maxPerCore: 0, min: 0, tcpEstablishedTimeout: 0s, tcpCloseWaitTimeout: 0s}
`
)

var (
	metaData = regexp.MustCompile(`\{\{\s*ds\.meta_data\.(\w+)\s*\}\}`)

	// The test machine's kernel need not pass kubeadm's inspection, and the lab has no CoreDNS.
	labFlags = strings.NewReplacer(
		"kubeadm init ", "kubeadm init --ignore-preflight-errors SystemVerification --skip-phases addon/coredns ",
		"kubeadm join ", "kubeadm join --ignore-preflight-errors SystemVerification ")
)

// boot imitates cloud-init: it writes the files in data, and runs the commands as one script that
// continues after errors.
func (p *provider) boot(ctx context.Context, node, instance, data string) error {
	host, err := p.lab.Host(node)
	if err != nil {
		return err
	}
	meta := map[string]string{"instance_id": instance, "local_ipv4": host.IPv4.String()}
	data = metaData.ReplaceAllStringFunc(data, func(text string) string { return meta[metaData.FindStringSubmatch(text)[1]] })
	var config cloudConfig
	if err := yaml.Unmarshal([]byte(data), &config); err != nil {
		return err
	}
	script := []string{"umask 077", "mkdir -p /run/containerd", "ln -sf " + p.lab.RuntimeSocket(node) + " " + usualSocket}
	wipe := "rm -f" // a host whose user data fails is used again
	for _, file := range config.Files {
		wipe += " " + file.Path
		if file.Path == "/run/kubeadm/kubeadm.yaml" {
			file.Content += "\n---\n" + kubeProxy + "---\n" + strings.ReplaceAll(p.lab.KubeletConfiguration(node), p.lab.RuntimeSocket(node), usualSocket)
		}
		script = append(script, fmt.Sprintf("mkdir -p %s; base64 -d >%s <<END\n%s\nEND",
			filepath.Dir(file.Path), file.Path, base64.StdEncoding.EncodeToString([]byte(file.Content))))
	}
	script = slices.Concat(script, []string{"umask 022"}, config.Run)
	path := filepath.Join(p.lab.Dir(), instance+".sh")
	if err := os.WriteFile(path, []byte(labFlags.Replace(strings.Join(script, "\n"))), 0o600); err != nil {
		return err
	}
	log := filepath.Join(p.lab.LogDir(), instance+".cloud-init.log")
	_, err = p.lab.Exec(ctx, node, fmt.Sprintf("sh %s >%s 2>&1 || { tail -n 15 %[2]s; %[3]s; exit 1; }", path, log, wipe))
	return err
}
