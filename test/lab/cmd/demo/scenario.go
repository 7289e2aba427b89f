package main

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

const configuration = `apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
pools:
- addresses: [198.51.100.100-198.51.100.150]
`

const replicas = 3 // of the application

const application = `apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 3
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      topologySpreadConstraints:
      - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: web}}}
      containers: [{name: web, image: "` + lab.PodImage + `", args: [pod]}]
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  type: LoadBalancer
  selector: {app: web}
  ports: [{port: 80, targetPort: 8080}]
`

// patience is the timeout of each step.
const patience = 2 * time.Minute

// scenario is the state that the demo's steps share.
type scenario struct {
	lab     *lab.Lab
	product *product.Deployment
	config  string
	address netip.Addr
	seen    *observe.Observation // the client's view of the address
}

// A step is one titled section of the demo.
type step struct {
	title string
	do    func(context.Context) error
}

// opening returns the steps up to the first served request.
func (s *scenario) opening() []step {
	return []step{
		{"ccm-baremetal is installed with `kubectl apply -k manifests/base` and this configuration", s.install},
		{"creating three pods and an ordinary Service of type LoadBalancer", s.create},
		{"connecting to the Service's IP from a client on the same network", s.use},
	}
}

// disruptions returns the steps that follow the opening.
func (s *scenario) disruptions() []step {
	return []step{
		{"crash: killing the announcer on the IP's node during a download", s.crash},
		{"failover: powering off the node that announces the IP", s.kill},
		{"planned move: draining the node that now announces the IP, as before a reboot", s.drain},
	}
}

// runSteps runs steps in their order and stops at the first that fails.
func runSteps(ctx context.Context, steps []step) error {
	for _, step := range steps {
		fmt.Println("\n==> " + step.title)
		bounded, cancel := context.WithTimeout(ctx, expect.Scaled(patience))
		err := step.do(bounded)
		cancel()
		if err != nil {
			return fmt.Errorf("%s: %w", step.title, err)
		}
	}
	return nil
}

func (s *scenario) install(ctx context.Context) error {
	fmt.Print(indent(s.config))
	if err := s.product.RolledOut(ctx); err != nil {
		return err
	}
	if err := s.kubectl(ctx, "get", "nodes"); err != nil {
		return err
	}
	return s.kubectl(ctx, "get", "pods", "--namespace", product.Namespace, "-o", "wide")
}

func (s *scenario) create(ctx context.Context) error {
	file := filepath.Join(s.lab.Dir(), "web.yaml")
	if err := os.WriteFile(file, []byte(application), 0o600); err != nil {
		return err
	}
	fmt.Print(indent(application))
	created := time.Now()
	if err := s.kubectl(ctx, "apply", "-f", file); err != nil {
		return err
	}
	addresses, err := s.lab.WaitIngress(ctx, lab.LoadBalancer("default", "web", "web"))
	if err != nil {
		return err
	}
	s.address = addresses[0]
	fmt.Printf("the Service got its IP %.1f s after kubectl apply\n", time.Since(created).Seconds())
	if _, err := s.lab.Kubectl(ctx, "rollout", "status", "deployment/web"); err != nil {
		return err
	}
	return s.kubectl(ctx, "get", "service", "web")
}

func (s *scenario) use(ctx context.Context) error {
	w, err := s.lab.Watch(lab.Client, 20*time.Millisecond, s.address)
	if err != nil {
		return err
	}
	s.seen = w.Of(s.address)
	if _, err := s.seen.WaitReply(ctx, time.Time{}); err != nil {
		return err
	}
	for shown := map[string]bool{}; len(shown) < replicas; time.Sleep(100 * time.Millisecond) {
		out, err := s.curl(ctx)
		if err != nil {
			return fmt.Errorf("%d of %d pods have answered: %w", len(shown), replicas, err)
		}
		if !shown[out] {
			shown[out] = true
			s.showCurl(out)
		}
	}
	took, err := s.lab.Ping(ctx, lab.Client, s.address)
	if err != nil {
		return err
	}
	fmt.Printf("the IP replies to ping in %.2f ms\n", took.Seconds()*1000)
	return s.explain(ctx)
}

func (s *scenario) url() string { return "http://" + s.address.String() + "/" }

// curl uses the address as a client would. It tries again for a while, because
// kube-proxy takes a second to learn of a new address.
func (s *scenario) curl(ctx context.Context) (string, error) {
	return s.lab.Run(ctx, lab.Client, "curl", "--silent", "--max-time", "2", "--retry", "30", "--retry-all-errors", "--retry-delay", "1", s.url())
}

func (s *scenario) showCurl(out string) { fmt.Printf("$ curl %s\n%s", s.url(), out) }

// explain prints the output of "announcer explain" on the address's owner.
func (s *scenario) explain(ctx context.Context) error {
	owner, err := s.owner(ctx)
	if err != nil {
		return err
	}
	pod, err := s.product.Announcer(ctx, owner)
	if err != nil {
		return err
	}
	out, err := s.product.Query(ctx, pod, "explain", s.address.String())
	fmt.Printf("$ kubectl exec -n %s %s -- announcer explain %s\n%s", pod.Namespace, pod.Name, s.address, out)
	return err
}

// owner waits until exactly one node responds to ARP for the address, and returns its name.
func (s *scenario) owner(ctx context.Context) (string, error) {
	mac, _, err := s.seen.WaitAlone(ctx, time.Now(), time.Second)
	if err != nil {
		return "", err
	}
	return s.lab.HostOf(mac), nil
}

func (s *scenario) crash(ctx context.Context) error {
	owner, err := s.owner(ctx)
	if err != nil {
		return err
	}
	download, err := s.lab.Download(ctx, lab.Client, s.address)
	if err != nil {
		return err
	}
	mark := time.Now()
	if err := s.lab.KillProgram(owner, product.Announcer); err != nil {
		return err
	}
	time.Sleep(8 * time.Second) // gossip detects the crash, and the kubelet restarts the announcer
	bytes, err := download.Stop()
	if err != nil {
		return err
	}
	end := time.Now().Add(-200 * time.Millisecond)
	if macs := s.seen.MACs(mark, end); len(macs) != 1 {
		return fmt.Errorf("the address has moved: %v answered", macs)
	}
	fmt.Printf("the download survived (%d bytes so far), and %s kept the IP; %d of %d ARP requests got no reply\n",
		bytes, owner, len(s.seen.Unanswered(mark, end)), len(s.seen.Questions(mark, end)))
	return s.kubectl(ctx, "get", "pods", "--namespace", product.Namespace, "--field-selector", "spec.nodeName="+owner)
}

func (s *scenario) drain(ctx context.Context) error {
	owner, err := s.owner(ctx)
	if err != nil {
		return err
	}
	download, err := s.lab.Download(ctx, lab.Client, s.address)
	if err != nil {
		return err
	}
	requests := s.lab.Connects(lab.Client, s.url(), 50*time.Millisecond, 5*time.Second)
	mark := time.Now()
	if err := s.kubectl(ctx, "annotate", "node", owner, "ccm-baremetal.io/drain=true"); err != nil {
		return err
	}
	next := owner
	for err == nil && next == owner {
		next, err = s.owner(ctx)
	}
	end := time.Now().Add(-200 * time.Millisecond)
	done := requests.Stop()
	if err != nil {
		return err
	}
	lost, asked := s.seen.Unanswered(mark, end), s.seen.Questions(mark, end)
	fmt.Printf("the IP moved from %s to %s; %d of %d HTTP requests failed, and %d of %d ARP requests got no reply\n",
		owner, next, len(done.Failed()), len(done), len(lost), len(asked))
	if failed := done.Failed(); len(lost) > 0 || len(failed) > 0 {
		return fmt.Errorf("a planned move must not lose requests: %v", failed)
	}
	if _, err := download.Stop(); err != nil {
		return err
	}
	fmt.Printf("a download that began before the move survived: %s forwards its packets to %s\n", next, owner)
	return nil
}

// kubectl shows a command and what it prints.
func (s *scenario) kubectl(ctx context.Context, args ...string) error {
	out, err := s.lab.Kubectl(ctx, args...)
	fmt.Printf("$ kubectl %s\n%s", strings.Join(quoted(args), " "), out)
	return err
}

func quoted(args []string) []string {
	all := slices.Clone(args)
	for i, a := range all {
		if strings.ContainsAny(a, " *?$") {
			all[i] = "'" + a + "'"
		}
	}
	return all
}

func indent(text string) string {
	return "    " + strings.ReplaceAll(strings.TrimSuffix(text, "\n"), "\n", "\n    ") + "\n"
}
