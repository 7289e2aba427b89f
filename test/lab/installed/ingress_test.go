package installed

import (
	"context"
	"debug/elf"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gorilla/websocket"
	"github.com/vishvananda/netlink"

	"github.com/ccm-baremetal/ccm-baremetal/test/canary"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/manual"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
)

const (
	ingressRecipe = "An ingress controller" // a heading in docs/recipes.md

	// The recipe's IP, and what replaces it in the lab.
	recipeIngressIP = "192.0.2.141"
	labIngressIP    = "198.51.100.141"

	traefikPods = "app.kubernetes.io/name=traefik"
	backendPods = "app=backend"
)

// ingressCluster runs real Traefik with the manual's Helm values, in front of a backend on each node.
type ingressCluster struct {
	terminal
	ingress service
	dir     string // has the chart and the files of values
}

// The manual's recipes for an ingress controller and for a reboot run as they are printed.
func TestIngressRecipeWithTraefik(t *testing.T) {
	c := newIngressCluster(t)
	t.Run("Rollout", c.rollOutTraefik)
	t.Run("PowerCut", c.cutPowerOfOwner)
	t.Run("Reboot", c.rebootOwner)
	t.Run("Retries", c.withRetries)
}

func newIngressCluster(t *testing.T) ingressCluster {
	base := newCluster(t, lab.Options{Nodes: 3, DefaultTimers: true})
	base.loadIngressImages(t)
	base.deploy(t, product.Options{Config: quickConfiguration})
	c := ingressCluster{base.newWorkstation(t, helm4), service{base, "traefik", netip.MustParseAddr(labIngressIP)}, t.TempDir()}
	c.waitReady(t)
	t.Cleanup(func() {
		if t.Failed() {
			pods, _ := c.Kubectl(expect.Bounded(t), "get", "pods", "-o", "wide")
			log, _ := c.Kubectl(expect.Bounded(t), "logs", "--prefix", "-l", traefikPods)
			t.Logf("%s\n%s", pods, log)
		}
	})
	c.kubectl(t, "apply", "-f", filepath.Join(checkout(t), "test", "lab", "installed", "testdata", "backends.yaml"))

	// Helm takes the manual's traefik/traefik for a directory, if there is one.
	expect.Must(t, os.CopyFS(filepath.Join(c.dir, "traefik", "traefik"), os.DirFS("testdata/traefik")))
	values := strings.ReplaceAll(manual.YAMLBlocks(t, "recipes.md", ingressRecipe)[0], recipeIngressIP, labIngressIP)
	expect.Must(t, os.WriteFile(filepath.Join(c.dir, "traefik-values.yaml"), []byte(values), 0o600))
	c.Enter(t, c.dir, manual.Blocks(t, "recipes.md", ingressRecipe)[0])
	return c
}

// loadIngressImages gives every node the images of Traefik and of the backend.
func (c *cluster) loadIngressImages(t *testing.T) {
	traefik, err := lab.PackagedProgram(t.Context(), "traefik", lab.TraefikVersion)
	if errors.Is(err, lab.ErrNoPackageClient) {
		lab.Missing(t, err)
	}
	expect.Must(t, err)
	dir := t.TempDir()
	backend := filepath.Join(dir, "backend")
	runIn(t, filepath.Join(checkout(t), "test", "lab"), "env", "CGO_ENABLED=0", "go", "build", "-o", backend, "./cmd/backend")
	loader := dynamicLoader(t, traefik)
	for _, image := range []lab.Image{
		{Names: []string{"traefik:lab"}, Files: map[string]string{"/traefik": traefik, loader: loader}, Entrypoint: []string{"/traefik"}},
		{Names: []string{"backend:1"}, Files: map[string]string{"/backend": backend}, Entrypoint: []string{"/backend"}},
	} {
		archive := filepath.Join(dir, "image.tar")
		expect.Must(t, image.Write(t.Context(), archive))
		expect.Must(t, c.LoadImages(t.Context(), archive))
	}
}

// dynamicLoader returns the path of a program's ELF interpreter. conda-forge's Traefik needs one
// although it uses no library, so ldd does not list it.
func dynamicLoader(t *testing.T, program string) string {
	file, err := elf.Open(program)
	expect.Must(t, err)
	defer file.Close()
	section := file.Section(".interp")
	if section == nil {
		t.Fatalf("%s has no ELF interpreter", program)
	}
	path, err := io.ReadAll(section.Open())
	expect.Must(t, err)
	return strings.TrimRight(string(path), "\x00")
}

// waitServing waits until Traefik runs on two nodes and the backend on all three, and until 40
// requests in a row succeed.
func (c ingressCluster) waitServing(t *testing.T) {
	t.Helper()
	c.Enter(t, checkout(t), "kubectl rollout status deployment/traefik deployment/backend")
	for selector, want := range map[string]int{traefikPods: 2, backendPods: 3} {
		expect.Eventually(t, fmt.Sprintf("%s on %d nodes", selector, want), func(ctx context.Context) error {
			time.Sleep(time.Second) // each attempt starts a program
			output, err := c.Kubectl(ctx, "get", "pods", "-l", selector, "-o", "jsonpath={.items[*].spec.nodeName}")
			nodes := slices.Sorted(strings.FieldsSeq(output))
			if err == nil && (len(nodes) != want || len(slices.Compact(nodes)) != want) {
				return fmt.Errorf("the pods are on %s", output)
			}
			return err
		})
	}
	client := newHTTPSRequester(&socketCounter{namespace: c.host(t, lab.Client).Namespace}, 1)
	defer client.close()
	expect.Eventually(t, "40 responses in a row", func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 2*clientTimeout)
		defer cancel()
		for range 40 {
			if err := client.request(ctx, c.ingress.address); err != nil {
				return err
			}
		}
		return nil
	})
}

// startClients returns when the clients have had time to open their connections.
func (c ingressCluster) startClients(t *testing.T) []ingressClient {
	c.forgetEarlierConnections(t)
	clients := c.startIngressClients(t, c.ingress.address)
	time.Sleep(3 * time.Second)
	return clients
}

// forgetEarlierConnections deletes the nodes' conntrack entries for the ingress IP, so that every
// step starts alike. One or two of 1,000 closed TLS connections leave an established entry for five
// minutes. If the client reuses such a port, the entry leads to the former pod, even after
// kube-proxy has removed that pod from its rules.
func (c ingressCluster) forgetEarlierConnections(t *testing.T) {
	t.Helper()
	c.deleteConntrackEntries(t, c.ingress.address, netlink.ConntrackOrigDstIP)
}

func (c ingressCluster) rollOutTraefik(t *testing.T) {
	c.waitServing(t)
	clients := c.startClients(t)
	c.kubectl(t, "rollout", "restart", "deployment/traefik")
	c.waitServing(t) // the old pods are gone then
	wantNoDisruption(t, clients, 2)
}

// rebootOwner follows the manual's recipe for the node that has the IP.
func (c ingressCluster) rebootOwner(t *testing.T) {
	c.waitServing(t)
	owner := c.ingress.owner(t)
	recipe := manual.Blocks(t, "operations.md", "Reboot a node")[0]
	forOwner := strings.NewReplacer("n1", owner)
	clients := c.startClients(t)

	output := c.Enter(t, checkout(t), forOwner.Replace(withoutReboot(t, recipe)))
	// drain may count a stale conntrack entry as cut, so the clients' sockets decide whether any was.
	wantInOrder(t, output, `\d+ connections are left`, "node/"+owner+" drained", "no connection is left; ")
	c.shutDown(t, owner)
	c.revive(t, owner)
	c.waitReady(t)
	c.Enter(t, checkout(t), forOwner.Replace(commandsAfterReboot(t)))
	wantNoDisruption(t, clients, 1)
}

// wantNoDisruption stops the clients. No request may have failed, and no connection may have been
// reset. The exception is the WebSocket, which each terminating Traefik pod may close once.
func wantNoDisruption(t *testing.T, clients []ingressClient, terminatedPods int) {
	t.Helper()
	for _, client := range clients {
		attempts := client.series.Stop()
		resets := client.sockets.reset.Load()
		t.Logf("%s: %d connections, %d reset; %s", client.kind, client.sockets.opened.Load(), resets, attempts)
		if resets > 0 {
			t.Errorf("%s: %d connections were reset", client.kind, resets)
		}
		closed := 0
		for _, failed := range attempts.Failed() {
			if errors.As(failed.Err, new(*websocket.CloseError)) {
				closed++
				continue
			}
			t.Errorf("%s: the request at %s failed: %v", client.kind, failed.Begin.Format(time.TimeOnly), failed.Err)
		}
		if closed > terminatedPods {
			t.Errorf("%s: closed %d times, want at most %d", client.kind, closed, terminatedPods)
		}
	}
}

// cutPowerOfOwner turns off the node that has the IP, a Traefik pod and a backend.
func (c ingressCluster) cutPowerOfOwner(t *testing.T) {
	err := canary.RetryOnStall(t, canary.Detection, func() error {
		c.waitServing(t)
		c.waitSpread(t)
		owner := c.ingress.owner(t)
		clients := c.startClients(t)
		fault := time.Now()
		expect.Must(t, c.KillNode(expect.Bounded(t), owner))
		time.Sleep(30 * time.Second) // Kubernetes alone would still list the dead backend

		var broken []error
		for _, client := range clients {
			outage := client.series.Stop().Outage(fault)
			t.Logf("%s: %d connections, %d reset; %s", client.kind, client.sockets.opened.Load(), client.sockets.reset.Load(), outage)
			if err := promises.DeadNodeBehindIngress.Check(outage.Last); err != nil {
				broken = append(broken, fmt.Errorf("%s: %w", client.kind, err))
			}
		}
		c.revive(t, owner)
		c.waitReady(t)
		return errors.Join(broken...)
	})
	if err != nil {
		t.Error(err)
	}
}
