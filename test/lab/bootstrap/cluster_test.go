// Package bootstrap tests the control plane's address. kubeadm bootstraps a cluster through that
// address, on three nodes with stacked etcd:
//
//	cd test/lab && CGO_ENABLED=0 GOFLAGS=-trimpath go test -vet=off -v ./bootstrap
//
// CCM_SOAK=1 repeats the faults at 50 requests a second, and limits each outage to one second.
package bootstrap

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

const (
	address4 = "198.51.100.100"
	address6 = "2001:db8:51::100"
	endpoint = address4 + ":6443"

	token          = "abcdef.0123456789abcdef"
	certificateKey = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"

	// recovery covers the kubelet's back-off on a busy machine.
	recovery = 4 * time.Minute
)

var machines = []string{"n1", "n2", "n3"}

// registration is part of kubeadm's configuration. The kernel of the test machine need not pass
// kubeadm's inspection.
const registration = `apiVersion: kubeadm.k8s.io/v1beta4
nodeRegistration:
  criSocket: unix://%s
  imagePullPolicy: Never
  taints: []
  ignorePreflightErrors: [SystemVerification]
`

const initConfiguration = `kind: InitConfiguration
bootstrapTokens: [{token: ` + token + `}]
certificateKey: "` + certificateKey + `"
skipPhases: [addon/coredns]
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v%s
controlPlaneEndpoint: ` + endpoint + `
encryptionAlgorithm: ECDSA-P256
apiServer: {certSANs: ["` + address6 + `"]}
---
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
mode: nftables
conntrack: {maxPerCore: 0, min: 0, tcpEstablishedTimeout: 0s, tcpCloseWaitTimeout: 0s}
---
%s`

const joinConfiguration = `kind: JoinConfiguration
discovery:
  bootstrapToken: {apiServerEndpoint: "` + endpoint + `", token: ` + token + `, unsafeSkipCAVerification: true}
controlPlane: {certificateKey: "` + certificateKey + `"}
`

type cluster struct {
	*lab.Lab
	programs string
}

// newCluster returns machines that have the announcer's image, and no Kubernetes yet.
func newCluster(t *testing.T) *cluster {
	c := &cluster{Lab: lab.New(t, lab.Options{Kubeadm: true})}
	c.programs = filepath.Join(c.Dir(), "product")
	root, err := lab.Root(t.Context())
	expect.Must(t, err)
	expect.Must(t, product.Build(t.Context(), root, c.programs, t.Output()))
	expect.Must(t, product.BuildPlugin(t.Context(), filepath.Join(c.programs, "kubectl-baremetal")))
	expect.Must(t, lab.PackImages(t.Context(), c.Dir(), c.programs, "v0.21.0", product.Announcer))
	expect.Must(t, c.LoadImages(t.Context(), lab.Archive(c.Dir(), product.Announcer)))
	// The machines share one disk. The first pod to stop would flush all of their images, and so
	// stall every member of etcd.
	syscall.Sync()
	t.Cleanup(func() {
		for _, node := range machines {
			if t.Failed() {
				said, _ := c.Exec(expect.Bounded(t), node, "tail -n 5 "+c.LogDir()+"/"+node+".kubelet.log; tail -n 40 /var/log/pods/*control-plane-address*/*/*")
				t.Logf("%s:\n%s", node, said)
			}
		}
	})
	return c
}

func (c *cluster) exec(t *testing.T, node, script string) string {
	t.Helper()
	said, err := c.Exec(t.Context(), node, script)
	expect.Must(t, err)
	return said
}

func writeFile(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file.yaml")
	expect.Must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// writeManifest writes the static pod manifest on node, using the command from the manual.
func (c *cluster) writeManifest(t *testing.T, node, flags string) {
	c.exec(t, node, "mkdir -p /etc/kubernetes/manifests; "+c.programs+"/announcer control-plane manifest --address "+
		address4+","+address6+" "+flags+" | tee /etc/kubernetes/manifests/control-plane-address.yaml")
}

func (c *cluster) kubeadm(t *testing.T, node, command, configuration string) {
	c.writeManifest(t, node, "")
	c.exec(t, node, "kubeadm "+command+" --config "+writeFile(t, fmt.Sprintf(registration, c.RuntimeSocket(node))+configuration))
}

// owner waits until each of the nodes lists exactly these nodes as ready, and all agree on one
// owner, which it returns.
func (c *cluster) owner(t *testing.T, nodes ...string) (owner string) {
	t.Helper()
	expect.Within(t, recovery, "agreement on an owner", func(ctx context.Context) error {
		for i, node := range nodes {
			var r struct {
				Owner    string
				Machines []struct {
					Name           string
					Ready, Passive bool
					Term           int
				}
			}
			body, err := c.Get(ctx, node, "http://127.0.0.1:7961/status")
			if err != nil {
				return err
			}
			expect.Must(t, json.Unmarshal([]byte(body), &r))
			if i == 0 {
				owner = r.Owner
			}
			agrees := owner != "" && len(r.Machines) == len(nodes) // a process that has just started lists none
			for _, m := range r.Machines {
				agrees = agrees && m.Ready && !m.Passive && (m.Term > 0) == (m.Name == owner)
			}
			if !agrees {
				return fmt.Errorf("%s reports %s", node, body)
			}
		}
		return nil
	})
	return owner
}

// leadEtcd makes a node the leader of etcd.
func (c *cluster) leadEtcd(t *testing.T, node string) {
	const etcdctl = "cd /etc/kubernetes/pki/etcd; etcdctl --cacert ca.crt --cert peer.crt --key peer.key "
	var endpoints []string
	for _, h := range c.Nodes() {
		endpoints = append(endpoints, "https://"+h.IPv4.String()+":2379")
	}
	expect.Eventually(t, node+" leads etcd", func(ctx context.Context) error {
		_, err := c.Exec(ctx, node, etcdctl+"--endpoints "+strings.Join(endpoints, ",")+
			" move-leader $("+etcdctl+"member list | grep ', "+node+",' | cut -d, -f1)")
		return err
	})
}

// says waits until a command of the plugin prints a text, whatever its exit code.
func (c *cluster) says(t *testing.T, text string, args ...string) {
	t.Helper()
	expect.Eventually(t, args[0]+" says "+text, func(ctx context.Context) error {
		said, _ := c.Run(ctx, lab.Client, append([]string{filepath.Join(c.programs, "kubectl-baremetal")}, args...)...)
		if !strings.Contains(said, text) {
			return fmt.Errorf("it says:\n%s", said)
		}
		return nil
	})
}
