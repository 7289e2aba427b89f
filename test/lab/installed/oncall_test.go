package installed

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/canary"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/manual"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// onCallConfiguration lets a node that returns settle, but not for long.
const onCallConfiguration = configuration + "membership: {settle: 2s}\n"

// This test injects faults and runs the manual's maintenance commands, and then checks the history.
// CCM_SOAK=once adds a frozen node, a partition, an upgrade and a rollback.
func TestOnCall(t *testing.T) {
	c := newCluster(t, lab.Options{Nodes: 3, DefaultTimers: true})
	c.deploy(t, product.Options{Config: onCallConfiguration})
	term, root := c.newTerminal(t), checkout(t)
	expect.Must(t, c.RunDaemonSet(expect.Bounded(t), "shop", "web"))
	c.waitReady(t)
	var all []service
	for i := range 5 {
		all = append(all, c.expose(t, fmt.Sprint("web", i)))
	}
	solo := c.exposeSolo(t)

	step(t, "Reboot", func(t *testing.T) {
		wantInOrder(t, term.beforeReboot(t), `node n1: drained, except for \S+ \(shop/solo\)`, "node/n1 drained")
		solo.waitServed(t)
		wantInOrder(t, term.Enter(t, root, "kubectl baremetal status"), "kubectl baremetal undrain n1")
		c.shutDown(t, "n1")
		term.waitMembers(t, "n1: announcer stopped")
		said := term.afterReboot(t)
		if wantInOrder(t, said, `moved from n[23] to n1`, "6 of ours, 0 not served"); regexp.MustCompile(`(?m)^(drained|spread) `).MatchString(said) {
			t.Error("status still warns")
		}
	})
	step(t, "PowerCut", func(t *testing.T) {
		expect.Must(t, c.KillNode(expect.Bounded(t), "n2"))
		term.everyCommandNames(t, `n2: machine silent since [\d: -]+; its \d address`)
		c.revive(t, "n2")
		term.waitMembers(t, `(?m)^n2 \*? +active`)
		c.waitReady(t)
	})
	step(t, "AllAnnouncersRestart", func(t *testing.T) {
		c.kubectl(t, "-n", product.Namespace, "delete", "pods", "-l", "app.kubernetes.io/name="+product.Announcer)
		c.waitReady(t)
	})
	step(t, "History", func(t *testing.T) {
		said := term.Enter(t, root, manual.Blocks(t, "operations.md", "What happened")[0])
		wantInOrder(t, said, "n1: drain requested", "n1 -> n[23], drained", `n1 -> (nobody, no endpoints|n3, \w+( local pod)?): \S+ \(shop/solo\)`, "n1: announcer stopped",
			"n1: announcer started", "n[23] -> n1, rebalanced", "n2: machine silent", "n2 -> n[13], machine silent", "n2: announcer started", "announcer stopped", "announcer started")
		for _, once := range []string{"n1: drain requested", "n1: drain ended", "n2: machine silent", "activated", "n3: announcer stopped"} {
			if n := strings.Count(said, once); n != 1 {
				t.Errorf("%q is told %d times", once, n)
			}
		}
		term.checkMovesChain(t)
		wantInOrder(t, term.Enter(t, root, "kubectl baremetal explain solo -n shop"), "last move")
	})
	if suite.All() {
		step(t, "Freeze", func(t *testing.T) {
			resume, err := c.PauseNode(t.Context(), "n3")
			expect.Must(t, err)
			term.everyCommandNames(t, `n3: machine silent since`)
			expect.Must(t, resume())
			term.waitMembers(t, `(?m)^n3 \*? +active`)
		})
		step(t, "Partition", func(t *testing.T) { // n1 is queried first, and considers the others dead
			expect.Must(t, c.CutPeers(expect.Bounded(t), "n1"))
			term.everyCommandNames(t, `n1: cut off from n2 and n3;\s+the announcers run`)
			expect.Must(t, c.Heal(expect.Bounded(t), "n1"))
			term.waitMembers(t, `^NAME.*(\nn\d \*? +active.*){3}`)
			said := term.Enter(t, root, "kubectl baremetal history")
			if strings.Count(said, ": machine silent\n") != 3 || strings.Contains(said, "announcer lost") {
				t.Error("the history does not have exactly the three silences of this night")
			}
		})
		step(t, "Upgrade", func(t *testing.T) { all[0].inUse(t, term.upgrade) })
		step(t, "Rollback", term.rollBack)
	}
	step(t, "Remove", func(t *testing.T) {
		for _, s := range append(all, solo) {
			s.waitServed(t)
		}
		term.Enter(t, root, "kubectl baremetal history --since 10m")
		wantInOrder(t, term.Enter(t, root, byKustomize(t, 1)), "Processed: ", `configmap "ccm-baremetal" deleted`)
	})
}

// exposeSolo makes a Service of policy Local whose only pod starts on n1.
func (c *cluster) exposeSolo(t *testing.T) service {
	c.kubectl(t, "apply", "-f", writeFile(t, fmt.Sprintf(`apiVersion: apps/v1
kind: Deployment
metadata: {namespace: shop, name: solo}
spec:
  selector: {matchLabels: {%[1]s: solo}}
  template:
    metadata: {labels: {%[1]s: solo}}
    spec:
      dnsPolicy: Default
      terminationGracePeriodSeconds: 0
      nodeSelector: {solo: allowed}
      containers:
      - name: lab
        image: %[2]s
        args: [pod]
        ports: [{name: http, containerPort: %[3]d}]
        securityContext: {capabilities: {add: [NET_ADMIN]}}
        readinessProbe: {tcpSocket: {port: http}, initialDelaySeconds: 1, periodSeconds: 1}
`, lab.AppLabel, lab.PodImage, lab.PodHTTPPort)))
	c.kubectl(t, "label", "node", "n1", "solo=allowed")
	_, err := c.WaitPodReady(expect.Bounded(t), "shop", "solo", "n1", true)
	expect.Must(t, err)
	c.kubectl(t, "label", "node", "n3", "solo=allowed")
	object := lab.LoadBalancer("shop", "solo", "solo")
	object.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal
	solo := c.exposeAs(t, object)
	solo.waitServed(t)
	return solo
}

// beforeReboot follows the manual's recipe up to its reboot of n1, which is left to shutDown.
func (term terminal) beforeReboot(t *testing.T) string {
	t.Helper()
	recipe := strings.Join(manual.Blocks(t, "operations.md", "Reboot without connection draining"), "")
	return term.Enter(t, checkout(t), withoutReboot(t, recipe))
}

// withoutReboot removes the last command from a recipe, which must be the reboot of n1.
func withoutReboot(t *testing.T, recipe string) string {
	t.Helper()
	commands, ok := strings.CutSuffix(recipe, " &&\n  ssh n1 reboot\n")
	if !ok {
		t.Fatalf("the recipe does not end with a reboot of n1:\n%s", recipe)
	}
	return commands
}

// shutDown shuts a node down as systemd does, and returns the time at which its containers got
// SIGTERM.
func (c *cluster) shutDown(t *testing.T, node string) time.Time {
	t.Helper()
	terminated, err := c.ShutDownNode(expect.Bounded(t), node, lab.ShutdownTime)
	expect.Must(t, err)
	return terminated
}

// afterReboot turns n1 on, and follows the rest of the recipe.
func (term terminal) afterReboot(t *testing.T) string {
	t.Helper()
	term.revive(t, "n1")
	return term.Enter(t, checkout(t), commandsAfterReboot(t))
}

// commandsAfterReboot returns the manual's commands for after a reboot of n1, if n1 is the last
// node to reboot.
func commandsAfterReboot(t *testing.T) string {
	t.Helper()
	return strings.Join(manual.Blocks(t, "operations.md", "Reboot a node")[1:], "")
}

// revive turns a node on, and waits until its kubelet is back.
func (c *cluster) revive(t *testing.T, node string) {
	t.Helper()
	renewed := func() string {
		return c.kubectl(t, "-n", corev1.NamespaceNodeLease, "get", "lease", node, "-o", "jsonpath={.spec.renewTime}")
	}
	before := renewed()
	expect.Must(t, c.ReviveNode(expect.Bounded(t), node))
	expect.Eventually(t, "the kubelet of "+node, func(context.Context) error {
		if time.Sleep(time.Second); renewed() == before {
			return errors.New("it has not renewed its Lease")
		}
		return nil
	})
}

// waitMembers waits until the output of members matches a pattern.
func (term terminal) waitMembers(t *testing.T, pattern string) {
	t.Helper()
	expect.Within(t, 2*time.Minute, "members to match "+pattern, func(ctx context.Context) error {
		time.Sleep(500 * time.Millisecond) // each attempt starts a program
		said, err := term.Run(ctx, lab.ControlPlane, term.Plugin, "members")
		if err == nil && !regexp.MustCompile(pattern).MatchString(said) {
			err = errors.New(said)
		}
		return err
	})
}

// everyCommandNames checks that the plugin's commands report problem, before Kubernetes has
// detected the fault.
func (term terminal) everyCommandNames(t *testing.T, problem string) {
	commands := map[string]string{
		"status": `nodes +\w+ +` + problem, "doctor": `.*\n\n\w+ +nodes +` + problem, "explain web0 -n shop": problem, "members": problem,
		"check": problem, "history": problem, "services -o wide": problem, "pools": problem, "rebalance --dry-run": problem,
		"ui --once": `(?s).*>nodes: ` + problem, "dump -f " + filepath.Join(t.TempDir(), "dump"): `\S+ \d+ files`,
	}
	time.Sleep(3 * time.Second)
	err := canary.RetryOnStall(t, canary.Detection, func() (all error) {
		results := make(chan error, len(commands))
		for line, first := range commands {
			go func() { results <- term.answers(t, line, first) }()
			time.Sleep(300 * time.Millisecond)
		}
		for range commands {
			all = errors.Join(all, <-results)
		}
		return all
	})
	if err != nil {
		t.Error(err)
	}
}

// answers runs a plugin command. It returns an error if the command is too slow, or if its output
// does not begin with the pattern first or contains a known false claim.
func (term terminal) answers(t *testing.T, line, first string) error {
	began := time.Now()
	said, _ := term.Run(t.Context(), lab.ControlPlane, append([]string{term.Plugin}, strings.Fields(line)...)...) // doctor may fail
	took := time.Since(began)
	t.Logf("%s took %.1f s:\n%.800s", line, took.Seconds(), said)
	if !regexp.MustCompile(`^` + first).MatchString(said) {
		return fmt.Errorf("%s does not begin with %q", line, first)
	}
	if untrue := regexp.MustCompile(`.*(3 of 3 ready|NTP|readyz).*`).FindString(said); untrue != "" {
		return fmt.Errorf("%s says %q", line, untrue)
	}
	if err := promises.PluginAnswers.Check(took); err != nil {
		return fmt.Errorf("%s: %w", line, err)
	}
	return nil
}

// checkMovesChain checks that the history lists no move twice, and that each address's last move
// names its owner.
func (term terminal) checkMovesChain(t *testing.T) {
	var h struct {
		Entries []struct {
			Kind, From, To string
			Addresses      []struct{ Address string }
		}
	}
	said, err := term.Output(t.Context(), lab.ControlPlane, filepath.Join(term.Bin, "kubectl-baremetal"), "history", "-o", "json")
	expect.Must(t, errors.Join(err, json.Unmarshal([]byte(said), &h)))
	owners := map[string]string{}
	for _, e := range h.Entries {
		for _, a := range e.Addresses {
			if e.Kind != "move" {
				continue
			}
			if owners[a.Address] == e.To {
				t.Errorf("the move of %s to %q is told twice", a.Address, e.To)
			}
			owners[a.Address] = e.To
		}
	}
	for address, owner := range owners {
		term.waitPrinted(t, "announcing "+address+" from "+owner, "-n", "shop", "get", "services", "-o", "jsonpath={..message}")
	}
}

// upgrade follows the manual in the checkout of a release with the tag next.
func (term terminal) upgrade(t *testing.T) {
	expect.Must(t, term.installed.Load(t.Context(), "next"))
	release := t.TempDir()
	base := filepath.Join(release, "manifests", "base")
	expect.Must(t, os.CopyFS(base, os.DirFS(manifests(t, "base"))))
	term.Enter(t, base, `sed -i -E 's/(image: (announcer|ccm-baremetal)):.*/\1:next/' *.yaml`)
	wantInOrder(t, term.Enter(t, release, byKustomize(t, 0)), `versions +ok +controller next; announcers next`)
}

// rollBack follows the manual after the later release has accepted a key of its own.
func (term terminal) rollBack(t *testing.T) {
	patch, err := json.Marshal(map[string]any{"data": map[string]string{"config.yaml": onCallConfiguration + "magic: true\n"}})
	expect.Must(t, err)
	kube := func(args ...string) { term.kubectl(t, append([]string{"-n", product.Namespace}, args...)...) }
	kube("scale", "deployment", product.CCM, "--replicas=0") // it would restore its accepted configuration
	kube("wait", "--for=delete", "pods", "-l", "app.kubernetes.io/name="+product.CCM)
	if holder := term.kubectl(t, "-n", product.Namespace, "get", "lease", product.Lease, "-o", "jsonpath={.spec.holderIdentity}"); holder != "" {
		t.Errorf("%s has ended, and still holds the Lease", holder)
	}
	kube("patch", "configmap", product.CCM, "-p", string(patch))
	kube("patch", "configmap", product.Accepted, "-p", string(patch))
	said := term.Enter(t, checkout(t), byKustomize(t, 0))
	wantInOrder(t, said, `configuration +warn .* keys of a later release: magic`, `versions +ok +controller v`)
	term.expose(t, "after").waitServed(t)
}
