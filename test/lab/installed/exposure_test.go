package installed

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/audit"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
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
	const remedy = `(?s)serves nobody over IPv6.*or ::/0`
	c.baremetal(t, remedy, "explain", "shop/dual")
	c.baremetal(t, remedy, "check", "shop/dual")
	c.baremetal(t, remedy, "status", "--exit-code")
	c.baremetal(t, `warn +source-ranges +shop/dual`, "doctor")

	c.patchSpec(t, dual, `{"loadBalancerSourceRanges": ["`+routerIPv4+`", "`+routerIPv6+`"]}`)
	c.wantOnlyRouter(t, ips[1])
	c.patchSpec(t, dual, `{"loadBalancerSourceRanges": ["`+routerIPv4+`", "::/0"]}`)
	c.waitRequest(t, lab.Client, urlOf(ips[1]), nil)
	c.wantOnlyRouter(t, ips[0])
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

// exposureConfiguration has a pool for each rule that limits new allocations. With onMismatch:
// reassign, an IP would move if a rule applied to it.
const exposureConfiguration = `apiVersion: ccm-baremetal.io/v1alpha1
kind: CloudConfig
membership: {settle: 0s}
pools:
- {name: lan, addresses: [198.51.100.100-198.51.100.119, "2001:db8:51::1000/120"], onMismatch: reassign}
- {name: team, addresses: [198.51.100.120-198.51.100.129], namespaces: [team], onMismatch: reassign}
- {name: public, addresses: [198.51.100.130-198.51.100.139], autoAssign: false, onMismatch: reassign}
- {name: overlap, addresses: [10.96.0.53-10.96.0.54], serviceSelector: pool=overlap, priority: 10, onMismatch: reassign}
`

// Each Service has an IP that the current release would not give it.
func TestUpgradeAndRollbackKeepTheIPsOfExposedServices(t *testing.T) {
	c := newExposureCluster(t, "")
	c.deployPrevious(t, "datapath", exposureConfiguration)
	c.waitReady(t)
	c.kubectl(t, "-n", "shop", "create", "service", "clusterip", "dns", "--tcp=53", "--clusterip=10.96.0.53")
	want := map[*corev1.Service]string{}
	add := func(namespace, name, ips string, edits ...edit) {
		s := c.createEdited(t, namespace, name, edits...)
		c.waitIPs(t, s)
		want[s] = ips
	}
	const pool = "ccm-baremetal.io/pool"
	shared := annotated("ccm-baremetal.io/sharing-key", "true")
	add("shop", "dual", "[198.51.100.100 2001:db8:51::1000]", dualStack, limitedTo(routerIPv4))
	add("shop", "annotated", "[198.51.100.101]", annotated(rangesAnnotation, routerIPv4))
	add("shop", "external", "[198.51.100.110]", limitedTo(routerIPv4), withExternalIP("198.51.100.110"))
	add("shop", "on-cluster-ip", "[10.96.0.53]", func(s *corev1.Service) { s.Labels = map[string]string{"pool": "overlap"} })
	add("shop", "guest", "[198.51.100.120]", annotated(pool, "team"))
	add("team", "public", "[198.51.100.130]", annotated(pool, "public"), shared, onlyPort(443))
	add("shop", "joiner", "[198.51.100.130]", shared, onlyPort(80))

	settlesUnchanged := func(t *testing.T, overIPv6 error) {
		c.waitReady(t)
		c.waitRequest(t, lab.Client, "http://[2001:db8:51::1000]/", overIPv6)
		c.wantOnlyRouter(t, netip.MustParseAddr("198.51.100.100"))
		for _, address := range []string{"198.51.100.101", "198.51.100.110", "198.51.100.120", "198.51.100.130"} {
			c.waitRequest(t, lab.Router, urlOf(netip.MustParseAddr(address)), nil)
		}
		c.waitForRest(t)
		for s := range want {
			if got := fmt.Sprint(c.waitIPs(t, s)); got != want[s] {
				t.Errorf("%s/%s has %s, want %s", s.Namespace, s.Name, got, want[s])
			}
		}
	}
	step(t, "Before", func(t *testing.T) {
		settlesUnchanged(t, nil)
		c.baremetal(t, `warn +source-ranges +shop/dual: .*admits every IPv6 client`, "doctor")
	})
	step(t, "Upgrade", func(t *testing.T) {
		c.deploy(t, product.Options{})
		settlesUnchanged(t, syscall.ECONNREFUSED)
	})
	step(t, "Rollback", func(t *testing.T) {
		c.deployPrevious(t, "datapath", "")
		settlesUnchanged(t, nil)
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
