package installed

import (
	"context"
	"fmt"
	"net/netip"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// remedyConfiguration is active before and after each remedy.
const remedyConfiguration = `apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
pools:
- addresses: [198.51.100.100-198.51.100.159, "2001:db8:51::1:0/112"]
membership: {settle: 0s}
`

// A remedy provokes a problem, applies the advice of the plugin or the manual as it is printed, and
// checks that the problem is gone. Its cleanups restore the cluster.
type remedy struct {
	name   string
	follow func(remedyCluster, *testing.T)
}

// A remedyCluster has three nodes with a second link, and a pod of the application on each.
type remedyCluster struct {
	terminal
	web service // shop/web, with the policy Cluster
}

// TestRemedies follows advice that once did not work. To select a group or one remedy, use a pattern
// such as TestRemedies/Services.
func TestRemedies(t *testing.T) {
	c := newRemedyCluster(t)
	for _, group := range []struct {
		name     string
		remedies []remedy
	}{
		{"Services", serviceRemedies},
		{"Rollout", rolloutRemedies},
		{"BGP", bgpRemedies},
		{"Firewall", firewallRemedies},
	} {
		t.Run(group.name, func(t *testing.T) {
			for _, r := range group.remedies {
				t.Run(r.name, func(t *testing.T) {
					c.waitReady(t)
					c.web.waitServed(t)
					r.follow(c, t)
				})
			}
		})
	}
}

func newRemedyCluster(t *testing.T) remedyCluster {
	c := newCluster(t, lab.Options{Nodes: 3, SecondLink: true, DefaultTimers: true})
	c.deploy(t, product.Options{Config: remedyConfiguration})
	term := c.newTerminal(t)
	expect.Must(t, c.RunDaemonSet(expect.Bounded(t), "shop", "web"))
	c.waitReady(t)
	return remedyCluster{term, c.expose(t, "web")}
}

// configure replaces the configuration until the test ends. It does not wait for its activation.
func (c remedyCluster) configure(t *testing.T, document string) {
	t.Helper()
	expect.Must(t, product.Configure(expect.Bounded(t), c.Lab, product.Namespace, document))
	t.Cleanup(func() {
		expect.Must(t, product.Configure(expect.Bounded(t), c.Lab, product.Namespace, remedyConfiguration))
	})
}

// waitAdvice runs the plugin's command status, doctor or check until a finding matches pattern, and
// returns the finding's advice. The pattern sees the finding as one line with single spaces.
func (c remedyCluster) waitAdvice(t *testing.T, command, pattern string) (advice string) {
	t.Helper()
	c.pollPlugin(t, command, "to report "+pattern, func(output string) (found bool) {
		advice, found = adviceIn(output, pattern)
		return found
	})
	return advice
}

// waitCured waits until clients reach the addresses, and no finding of command matches pattern.
func (c remedyCluster) waitCured(t *testing.T, command, pattern string, addresses ...netip.Addr) {
	t.Helper()
	for _, address := range addresses {
		expect.Must(t, c.WaitSteady(expect.Bounded(t), urlOf(address)))
	}
	c.pollPlugin(t, command, "to stop reporting "+pattern, func(output string) bool {
		_, found := adviceIn(output, pattern)
		return !found && passedCheck.MatchString(output)
	})
}

// passedCheck matches the output of a plugin that has reached the cluster.
var passedCheck = regexp.MustCompile(`(?m)^(\S+ +)?ok `)

// pollPlugin runs a command of the plugin until done accepts its output. It ignores the exit code,
// which is not 0 if a check fails.
func (c remedyCluster) pollPlugin(t *testing.T, command, what string, done func(output string) bool) {
	t.Helper()
	args := append([]string{filepath.Join(c.Bin, "kubectl-baremetal")}, strings.Fields(command)...)
	expect.Eventually(t, command+" "+what, func(ctx context.Context) error {
		output, _ := c.Run(ctx, lab.ControlPlane, args...)
		if ctx.Err() != nil || !done(output) {
			time.Sleep(2 * time.Second) // each attempt starts a program
			return fmt.Errorf("it prints:\n%s", output)
		}
		t.Logf("$ kubectl baremetal %s\n%s", command, output)
		return nil
	})
}

// printedFinding matches a line that is not indented, and the indented lines after it.
var printedFinding = regexp.MustCompile(`(?m)^\S.*(\n +.*)*`)

// adviceIn returns the advice of the first finding in the plugin's output that matches pattern.
func adviceIn(output, pattern string) (advice string, found bool) {
	wanted := regexp.MustCompile(pattern)
	for _, finding := range printedFinding.FindAllString(output, -1) {
		seen, do, _ := strings.Cut(finding, "  -> ")
		if wanted.MatchString(strings.Join(strings.Fields(seen), " ")) {
			return regexp.MustCompile(`\n +`).ReplaceAllString(do, "\n"), true
		}
	}
	return "", false
}

// commandIn returns the command in advice that begins with prefix. A command ends with its line, or
// at "; ". Run it with Enter, or on a host with run.
func commandIn(t *testing.T, advice, prefix string) string {
	t.Helper()
	command := regexp.MustCompile(regexp.QuoteMeta(prefix) + `.*`).FindString(advice)
	if command == "" {
		t.Fatalf("the advice has no command %q: %s", prefix, advice)
	}
	command, _, _ = strings.Cut(command, "; ")
	return command
}
