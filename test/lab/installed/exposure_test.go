package installed

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/audit"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
)

// These tests check that no Service is exposed further than its owner asked.

const rangesAnnotation = corev1.AnnotationLoadBalancerSourceRangesKey

// An edit changes a Service before it is created.
type edit func(*corev1.Service)

func annotated(name, value string) edit {
	return func(s *corev1.Service) { s.Annotations[name] = value }
}

func limitedTo(ranges ...string) edit {
	return func(s *corev1.Service) { s.Spec.LoadBalancerSourceRanges = ranges }
}

func withExternalIP(address string) edit {
	return func(s *corev1.Service) { s.Spec.ExternalIPs = []string{address} }
}

func withExternalIPs(addresses []netip.Addr) edit {
	return func(s *corev1.Service) {
		for _, a := range addresses {
			s.Spec.ExternalIPs = append(s.Spec.ExternalIPs, a.String())
		}
	}
}

// onlyPort leaves a Service one HTTP port, so that it can share its IP.
func onlyPort(port int32) edit {
	return func(s *corev1.Service) {
		s.Spec.Ports = s.Spec.Ports[:1]
		s.Spec.Ports[0].Port = port
	}
}

func dualStack(s *corev1.Service) { s.Spec.IPFamilyPolicy = new(corev1.IPFamilyPolicyRequireDualStack) }

func newExposureCluster(t *testing.T, mode string) *tableCluster {
	c := &tableCluster{cluster: newCluster(t, lab.Options{Nodes: 2, ProxyMode: mode}), plugin: filepath.Join(t.TempDir(), "kubectl-baremetal")}
	expect.Must(t, product.BuildPlugin(t.Context(), c.plugin))
	c.runApplication(t)
	return c
}

// createEdited creates a Service for the pods of the application.
func (c *cluster) createEdited(t *testing.T, namespace, name string, edits ...edit) *corev1.Service {
	t.Helper()
	s := lab.LoadBalancer(namespace, name, "web")
	s.Annotations = map[string]string{}
	for _, change := range edits {
		change(s)
	}
	s, err := c.CreateService(expect.Bounded(t), s)
	expect.Must(t, err)
	return s
}

func (c *cluster) waitIPs(t *testing.T, s *corev1.Service) []netip.Addr {
	t.Helper()
	addresses, err := c.WaitIngress(expect.Bounded(t), s)
	expect.Must(t, err)
	return addresses
}

func (c *cluster) patchSpec(t *testing.T, s *corev1.Service, spec string) {
	t.Helper()
	c.kubectl(t, "-n", s.Namespace, "patch", "service", s.Name, "--type=merge", "-p", `{"spec": `+spec+`}`)
}

// annotateRanges gives a Service that has an IP source ranges only in the annotation. It first deletes
// the binding of the admission policy, which would refuse that edit.
func (c *cluster) annotateRanges(t *testing.T, s *corev1.Service, ranges string) {
	t.Helper()
	c.kubectl(t, "delete", "validatingadmissionpolicybinding", "ccm-baremetal-source-ranges")
	expect.Eventually(t, "an edit without the policy", func(ctx context.Context) error {
		_, err := c.Kubectl(ctx, "-n", s.Namespace, "annotate", "service", s.Name, rangesAnnotation+"="+ranges)
		return err
	})
}

// waitRequest waits until a request from host has the outcome want, which is nil for a reply.
func (c *cluster) waitRequest(t *testing.T, host, url string, want error) {
	t.Helper()
	expect.Eventually(t, fmt.Sprintf("the error %v for %s from %s", want, url, host), func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		if _, err := c.Get(ctx, host, url); !errors.Is(err, want) {
			return fmt.Errorf("the error is %v", err)
		}
		return nil
	})
}

// wantOnlyRouter checks that address serves the router, and drops the client's requests.
func (c *cluster) wantOnlyRouter(t *testing.T, address netip.Addr) {
	t.Helper()
	c.waitRequest(t, lab.Router, urlOf(address), nil)
	c.waitRequest(t, lab.Client, urlOf(address), context.DeadlineExceeded)
}

// The ranges that admit the router, and exclude the client.
const (
	routerIPv4 = "198.51.100.1/32"
	routerIPv6 = "2001:db8:51::1/128"
)

func TestSourceRangesHoldAgainstAClient(t *testing.T) {
	for _, mode := range []string{lab.NFTables, lab.IPTables} {
		t.Run(mode, func(t *testing.T) {
			c := newExposureCluster(t, mode)
			c.deploy(t, product.Options{Config: dualStackConfiguration})
			c.waitReady(t)
			t.Run("FamilyWithoutARange", c.familyWithoutARange)
			t.Run("IgnoredRanges", c.ignoredRanges)
			t.Run("CopyWithoutPods", c.copyWithoutPods)
			t.Run("CopyWithoutRanges", c.copyWithoutRanges)
			t.Run("GatewayWithAnnotatedRanges", c.gatewayWithAnnotatedRanges)
			t.Run("LastRangeOfAFamilyIsRemoved", c.lastRangeOfAFamilyIsRemoved)
		})
	}
}

func (c *tableCluster) familyWithoutARange(t *testing.T) {
	shared := annotated("ccm-baremetal.io/sharing-key", "k")
	dual := c.createEdited(t, "shop", "dual", dualStack, shared, onlyPort(80))
	ips := c.waitIPs(t, dual)
	c.waitIPs(t, c.createEdited(t, "shop", "sharer", dualStack, shared, onlyPort(81)))
	c.waitRequest(t, lab.Client, urlOf(ips[1]), nil)

	c.patchSpec(t, dual, `{"loadBalancerSourceRanges": ["`+routerIPv4+`"]}`)
	c.waitRequest(t, lab.Client, urlOf(ips[1]), syscall.ECONNREFUSED)
	c.waitRequest(t, lab.Router, urlOf(ips[1]), syscall.ECONNREFUSED)
	c.waitRequest(t, lab.Client, fmt.Sprintf("http://[%s]:81/", ips[1]), nil)
	c.wantOnlyRouter(t, ips[0])
	const remedy = `(?s)serves nobody over IPv6.*or ::/1 and 8000::/1`
	c.baremetal(t, remedy, "explain", "shop/dual")
	c.baremetal(t, remedy, "check", "shop/dual")
	c.baremetal(t, remedy, "status", "--exit-code")
	c.baremetal(t, `warn +source-ranges +shop/dual`, "doctor")

	for _, everybody := range []string{`"::/1", "8000::/1"`, `"::/0"`} {
		c.patchSpec(t, dual, `{"loadBalancerSourceRanges": ["`+routerIPv4+`", "`+routerIPv6+`"]}`)
		c.wantOnlyRouter(t, ips[1])
		c.patchSpec(t, dual, `{"loadBalancerSourceRanges": ["`+routerIPv4+`", `+everybody+`]}`)
		c.waitRequest(t, lab.Client, urlOf(ips[1]), nil)
		c.wantOnlyRouter(t, ips[0])
	}
}

func (c *tableCluster) ignoredRanges(t *testing.T) {
	const request = "ccm-baremetal.io/addresses"
	for name, r := range map[string]struct {
		address string
		edits   []edit
		remedy  string
	}{
		"annotated": {"198.51.100.140", []edit{annotated(rangesAnnotation, routerIPv4)}, `{"loadBalancerSourceRanges": ["` + routerIPv4 + `"]}`},
		"external":  {"198.51.100.150", []edit{limitedTo(routerIPv4), withExternalIP("198.51.100.150")}, `{"externalIPs": null}`},
	} {
		s := c.createEdited(t, "shop", name, append(r.edits, annotated(request, r.address))...)
		address := netip.MustParseAddr(r.address)
		c.waitPrinted(t, "SourceRangesIgnored", "-n", "shop", "get", "service", name, "-o", "jsonpath={.status.conditions[*].reason}")
		if _, err := c.Get(t.Context(), lab.Client, urlOf(address)); err == nil {
			t.Errorf("%s serves an excluded client", name)
		}
		c.patchSpec(t, s, r.remedy)
		c.wantOnlyRouter(t, address)
	}
}

// The copy names the IP and the ports of a Service without ranges.
func (c *tableCluster) copyWithoutPods(t *testing.T) {
	production := c.createEdited(t, "shop", "production", echoPorts(7000))
	ips := c.waitIPs(t, production)
	duplicate := c.createEdited(t, "test", "copy", echoPorts(7000), limitedTo(routerIPv4), withExternalIP(ips[0].String()))
	for _, n := range c.Nodes() { // until the rules know the copy
		c.waitOutcomes(t, lab.Client, false, socketsOf(duplicate, []netip.Addr{n.IPv4}, true))
	}
	c.waitOutcomes(t, lab.Client, true, socketsOf(production, ips, false))
	c.kubectl(t, "-n", duplicate.Namespace, "delete", "service", duplicate.Name)
}

// The copies name the external IPs and the node ports of a Service with ranges.
func (c *tableCluster) copyWithoutRanges(t *testing.T) {
	ips := c.waitIPs(t, c.createEdited(t, "shop", "announced", dualStack, echoPorts(7000)))
	n1 := c.host(t, "n1")
	nodeIPs := []netip.Addr{n1.IPv4, n1.IPv6}
	original := c.createEdited(t, "shop", "original", dualStack, echoPorts(7100), limitedTo(routerIPv4, routerIPv6), withExternalIPs(ips))
	sockets := slices.Concat(socketsOf(original, ips, false), socketsOf(original, nodeIPs, true))
	c.waitOutcomes(t, lab.Router, true, sockets)

	c.createEdited(t, "test", "of-external-ips", dualStack, echoPorts(7100), withExternalIPs(ips))
	c.createEdited(t, "test", "of-node-ports", dualStack, echoPorts(7100), withExternalIPs(nodeIPs), func(s *corev1.Service) {
		for i, p := range original.Spec.Ports {
			s.Spec.Ports[i].Port = p.NodePort
		}
	})
	last := c.createEdited(t, "test", "last", echoPorts(7200), limitedTo(routerIPv4))
	for _, n := range c.Nodes() { // until the rules know the copies
		c.waitOutcomes(t, lab.Client, false, socketsOf(last, []netip.Addr{n.IPv4}, true))
	}
	c.waitOutcomes(t, lab.Client, false, sockets)
	c.kubectl(t, "-n", "test", "delete", "service", "of-external-ips", "of-node-ports", "last")
	c.waitOutcomes(t, lab.Router, true, sockets)
}

// A Gateway's controller copies the Gateway's annotations to the Service that it owns.
func (c *tableCluster) gatewayWithAnnotatedRanges(t *testing.T) {
	owner, err := c.Client().CoreV1().Namespaces().Get(expect.Bounded(t), "shop", metav1.GetOptions{})
	expect.Must(t, err)
	s := c.createEdited(t, "shop", "gateway", dualStack, echoPorts(7000), func(s *corev1.Service) {
		s.OwnerReferences = []metav1.OwnerReference{{APIVersion: "v1", Kind: "Namespace", Name: owner.Name, UID: owner.UID}}
	})
	sockets := socketsOf(s, c.waitIPs(t, s), false)
	c.waitOutcomes(t, lab.Client, true, sockets)
	c.kubectl(t, "-n", "shop", "annotate", "service", s.Name, rangesAnnotation+"="+routerIPv4+","+routerIPv6)
	c.waitOutcomes(t, lab.Client, false, sockets)
	c.waitOutcomes(t, lab.Router, true, sockets)
}

// kube-proxy drops its IPv6 filter up to a second before it sees the closed IP in the status.
func (c *tableCluster) lastRangeOfAFamilyIsRemoved(t *testing.T) {
	s := c.createEdited(t, "shop", "last-range", dualStack, echoPorts(7000), limitedTo(routerIPv4, routerIPv6))
	overIPv6 := socketsOf(s, c.waitIPs(t, s)[1:], false)
	c.waitOutcomes(t, lab.Router, true, overIPv6)
	series := c.keepConnecting(t, lab.Client, 50*time.Millisecond, time.Second, overIPv6)
	time.Sleep(2 * time.Second) // so that kube-proxy applies the edit at once
	c.patchSpec(t, s, `{"loadBalancerSourceRanges": ["`+routerIPv4+`"]}`)
	c.waitRequest(t, lab.Router, "http://"+overIPv6[0].to.String(), syscall.ECONNREFUSED)
	time.Sleep(2 * time.Second)
	if attempts := observe.StopAll(series...); len(attempts.Failed()) < len(attempts) {
		t.Errorf("the excluded client was served: %s", attempts)
	}
}

// Each Service has a port that only the nftables rules filter.
func TestUpgradeAndRollbackKeepTheIPsOfExposedServices(t *testing.T) {
	c := newExposureCluster(t, "")
	c.deployPrevious(t, "base", dualStackConfiguration)
	c.waitReady(t)
	want := map[*corev1.Service][]netip.Addr{}
	add := func(name string, edits ...edit) *corev1.Service {
		s := c.createEdited(t, "shop", name, append(edits, echoPorts(7000))...)
		want[s] = c.waitIPs(t, s)
		return s
	}
	field, annotation := add("field", dualStack, limitedTo(routerIPv4, routerIPv6)), add("annotation")
	c.annotateRanges(t, annotation, routerIPv4)
	waiting := c.createEdited(t, "shop", "waiting", echoPorts(7100), annotated(rangesAnnotation, routerIPv4), withExternalIP(want[field][0].String()))
	n2 := c.host(t, "n2")
	exposed := slices.Concat(
		socketsOf(field, []netip.Addr{n2.IPv4, n2.IPv6}, true), socketsOf(annotation, want[annotation], false), socketsOf(waiting, want[field][:1], false))

	settlesUnchanged := func(t *testing.T) {
		c.waitReady(t)
		c.waitOutcomes(t, lab.Client, false, exposed)
		c.waitOutcomes(t, lab.Client, false, socketsOf(field, want[field], false))
		c.waitOutcomes(t, lab.Router, true, slices.Concat(exposed, socketsOf(field, want[field], false)))
		c.waitForRest(t)
		for s := range want {
			if got := c.waitIPs(t, s); !slices.Equal(got, want[s]) {
				t.Errorf("%s has %s, want %s", s.Name, got, want[s])
			}
		}
	}
	step(t, "Before", settlesUnchanged)
	step(t, "Upgrade", func(t *testing.T) {
		c.deploy(t, product.Options{})
		settlesUnchanged(t)
	})
	step(t, "Rollback", func(t *testing.T) {
		c.deployPrevious(t, "base", "")
		settlesUnchanged(t)
	})
}

// waitForRest waits until the product has written no Service for 30 s.
func (c *cluster) waitForRest(t *testing.T) {
	t.Helper()
	expect.Within(t, 3*time.Minute, "30 s without a write to a Service", func(context.Context) error {
		since := time.Now()
		time.Sleep(30 * time.Second)
		log, err := c.Audit(since)
		if writes := log.Writes().Where(func(e audit.Event) bool { return strings.HasPrefix(e.Resource, "services") }); len(writes) > 0 {
			return fmt.Errorf("written:\n%s", writes)
		}
		return err
	})
}
