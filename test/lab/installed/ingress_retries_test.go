package installed

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/canary"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/manual"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
)

// The client of a power cut with retries, and the bounds for its requests.
const (
	patientInterval = 20 * time.Millisecond
	patientTimeout  = 35 * time.Second // outlasts Traefik's default dial timeout of 30 s
	burstSize       = 150

	maxFailedWithRetries = 10
	maxWaitWithRetries   = 6 * time.Second // for a request that succeeds
)

// withRetries follows the recipe's optional subsection. The rollout has the same bounds as without
// the retries.
func (c ingressCluster) withRetries(t *testing.T) {
	step(t, "TurnOn", c.turnRetriesOn)
	t.Run("Rollout", c.rollOutTraefik)
	t.Run("PowerCut", c.cutPowerOfBackend)
}

func (c ingressCluster) turnRetriesOn(t *testing.T) {
	values := manual.YAMLBlocks(t, "recipes.md", ingressRecipe)[1]
	expect.Must(t, os.WriteFile(filepath.Join(c.dir, "traefik-retries.yaml"), []byte(values), 0o600))
	commands := manual.Blocks(t, "recipes.md", ingressRecipe)
	upgrade, annotate := commands[1], commands[2]

	c.waitServing(t)
	clients := c.startClients(t)
	c.Enter(t, c.dir, upgrade)
	c.waitServing(t) // the old pods are gone then
	c.Enter(t, c.dir, annotate)
	time.Sleep(5 * time.Second) // Traefik delays a reload by up to 2 s
	wantNoDisruption(t, clients, 2)
}

// cutPowerOfBackend turns off the node that has a backend, but no Traefik pod.
func (c ingressCluster) cutPowerOfBackend(t *testing.T) {
	err := canary.RetryOnStall(t, canary.Detection, func() error {
		c.waitServing(t)
		c.waitSpread(t)
		node := c.nodeWithoutTraefik(t)
		client := newHTTPSRequester(&socketCounter{namespace: c.host(t, lab.Client).Namespace}, 1)
		defer client.close()
		series := observe.Repeat(patientInterval, patientTimeout, func(ctx context.Context) error { return client.request(ctx, c.ingress.address) })
		defer series.Stop()

		// A burst leaves Traefik with idle connections to every backend. Unless idleConnTimeout
		// closes them, each makes one request hang after the power cut.
		c.sendBurst(t)
		time.Sleep(3 * time.Second)
		fault := time.Now()
		expect.Must(t, c.KillNode(expect.Bounded(t), node))
		time.Sleep(30 * time.Second)

		attempts := series.Stop()
		c.revive(t, node)
		c.waitReady(t)
		return checkRetried(t, attempts, fault)
	})
	if err != nil {
		t.Error(err)
	}
}

// checkRetried logs the results of a power cut with retries, and returns the bounds that they exceed.
func checkRetried(t *testing.T, attempts observe.Attempts, fault time.Time) error {
	t.Helper()
	outage, failed := attempts.Outage(fault), attempts.Failed()
	longest := slices.DeleteFunc(slices.Clone(attempts), func(a observe.Attempt) bool { return a.Err != nil }).Slowest()
	t.Logf("%s; the longest wait for a success was %.1f s", outage, longest.Seconds())
	for _, a := range failed {
		t.Logf("the request at %+.2f s failed after %.1f s: %v", a.Begin.Sub(fault).Seconds(), a.Took.Seconds(), a.Err)
	}
	errs := []error{promises.DeadNodeBehindIngress.Check(outage.Last)}
	if len(failed) > maxFailedWithRetries {
		errs = append(errs, fmt.Errorf("%d requests failed, want at most %d", len(failed), maxFailedWithRetries))
	}
	if longest > maxWaitWithRetries {
		errs = append(errs, fmt.Errorf("a successful request took %s, want at most %s", longest, maxWaitWithRetries))
	}
	return errors.Join(errs...)
}

// sendBurst sends burstSize requests at once. They share an open HTTP/2 connection, because TLS
// handshakes would spread them over time.
func (c ingressCluster) sendBurst(t *testing.T) {
	t.Helper()
	client := newHTTPSRequester(&socketCounter{namespace: c.host(t, lab.Client).Namespace}, 2)
	defer client.close()
	ctx := expect.Bounded(t)
	expect.Must(t, client.request(ctx, c.ingress.address))
	results := make(chan error, burstSize)
	for range burstSize {
		go func() { results <- client.request(ctx, c.ingress.address) }()
	}
	for range burstSize {
		expect.Must(t, <-results)
	}
}

func (c ingressCluster) nodeWithoutTraefik(t *testing.T) string {
	t.Helper()
	withTraefik := strings.Fields(c.kubectl(t, "get", "pods", "-l", traefikPods, "-o", "jsonpath={.items[*].spec.nodeName}"))
	for _, n := range c.Nodes() {
		if !slices.Contains(withTraefik, n.Name) {
			return n.Name
		}
	}
	t.Fatalf("Traefik runs on every node: %v", withTraefik)
	return ""
}
