package installed

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/manual"
)

const fromCalico = "From Calico"

// conflictMemory is how long a Service reports AddressConflict after the other host's last response.
const conflictMemory = 2 * time.Minute

// calicoBalancer makes Calico allocate the IPs of Services without a class.
const calicoBalancer = `apiVersion: crd.projectcalico.org/v1
kind: IPPool
metadata: {name: services}
spec: {cidr: 198.51.100.160/28, blockSize: 28, allowedUses: [LoadBalancer], assignmentMode: Automatic, nodeSelector: all()}
---
apiVersion: crd.projectcalico.org/v1
kind: IPPool
metadata: {name: services-v6}
spec: {cidr: "2001:db8:51::2000/124", blockSize: 124, allowedUses: [LoadBalancer], assignmentMode: Automatic, nodeSelector: all()}
`

// moveFromItsLoadBalancer follows the manual, in a cluster that does not have the product yet.
func (c calicoCluster) moveFromItsLoadBalancer(t *testing.T) {
	const page = "docs/migrate.md#from-calico"
	inLab := strings.NewReplacer("192.0.2.160/28", `198.51.100.160/28, "2001:db8:51::2000/124"`, "POOL", "services services-v6")
	c.kubectl(t, "create", "-f", writeFile(t, calicoBalancer))
	c.configureFelix(t, "localSubnetL2Reachability", "PodsAndLoadBalancers")

	// Both products may choose the same node for an IP, but hardly for all eight.
	var services []*corev1.Service
	var ips []netip.Addr
	for i := range 4 {
		s, allocated := c.serve(t, fmt.Sprint("moved-", i), withPolicy(bothPolicies[i%2]))
		services, ips = append(services, s), append(ips, allocated...)
	}
	if report, _ := c.runPlugin(t.Context(), "import", "--cluster"); !strings.Contains(report, page) { // it exits with 3
		t.Errorf("import does not point to %s:\n%s", page, report)
	}

	c.install(t, inLab.Replace(manual.YAMLBlocks(t, "migrate.md", fromCalico)[0]))
	c.waitPrinted(t, "AddressConflict", "-n", "shop", "get", "services", "-o", "jsonpath={..conditions[*].reason}")
	c.wantFailure(t, page, "status", "--exit-code")

	term := c.newTerminal(t)
	for _, commands := range manual.Blocks(t, "migrate.md", fromCalico) {
		term.Enter(t, t.TempDir(), inLab.Replace(commands))
	}
	time.Sleep(conflictMemory)
	c.waitPluginPasses(t, "status", "--exit-code")

	// Calico must neither allocate the IP of a new Service, nor take any other back.
	added, _ := c.serve(t, "added")
	var now []netip.Addr
	for _, s := range append(services, added) {
		c.kubectl(t, "-n", "shop", "wait", "--for=condition=ccm-baremetal.io/Announced", "service", s.Name)
		now = append(now, c.waitIPs(t, s)...)
	}
	if !slices.Equal(now[:len(ips)], ips) {
		t.Errorf("the Services have %s, and had %s", now, ips)
	}
	c.run(t, lab.Client, "ip neighbour flush all")
	c.waitSteady(t, now)
}
