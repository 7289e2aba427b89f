package e2e

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
)

// rackClient is the host that addRack makes.
const rackClient = "c2"

// ipOn runs commands of iproute2, on a host unless that is empty. A word that begins
// with @ stands for the namespace of that host.
func ipOn(t *testing.T, host string, commands ...string) {
	t.Helper()
	client, err := cluster.Host(lab.Client)
	must(t, err)
	prefix := strings.TrimSuffix(client.Namespace, lab.Client)
	for _, command := range commands {
		if host != "" {
			command = "-n @" + host + " " + command
		}
		if out, err := exec.Command("ip", strings.Fields(strings.ReplaceAll(command, "@", prefix))...).CombinedOutput(); err != nil {
			t.Fatalf("ip %s: %v: %s", command, err, out)
		}
	}
}

// addRack puts a second LAN, 192.0.2.0/24, behind the router. It has a client, and
// a second link of n4.
func addRack(t *testing.T) {
	t.Helper()
	ipOn(t, "", "netns add @"+rackClient)
	t.Cleanup(func() { ipOn(t, "", "netns delete @"+rackClient) })
	ipOn(t, lab.Router,
		"link add rack up address "+lab.RouterBridgeMAC+" type bridge", "address add 192.0.2.1/24 dev rack",
		"link add to-n4 up master rack type veth peer name eth1 netns @n4",
		"link add to-client up master rack type veth peer name eth0 netns @"+rackClient)
	t.Cleanup(func() { ipOn(t, lab.Router, "link delete to-n4", "link delete rack") })
	ipOn(t, rackClient, "link set eth0 up", "address add 192.0.2.200/24 dev eth0", "route add default via 192.0.2.1")
	ipOn(t, "n4", "link set eth1 up", "address add 192.0.2.14/24 dev eth1")
	_, err := cluster.Run(bounded(t), "n4", "sh", "-c", "echo 2 >/proc/sys/net/ipv4/conf/eth1/rp_filter") // replies leave by eth0
	must(t, err)
}

// Each address is announced in its own subnet without a node selector, even if a node outside it is
// preferred. Pools outside all subnets are reported.
func TestTwoSubnetsWithARouterBetween(t *testing.T) {
	atRest(t)
	p := newPlugin(t)
	text := withHomes(document) + "- {name: rack, autoAssign: false, addresses: [192.0.2.100-192.0.2.109]}\n" +
		"advertisements: [{layer2: {prefer: kubernetes.io/hostname=n2}}]\n"
	file := filepath.Join(t.TempDir(), "config.yaml")
	must(t, os.WriteFile(file, []byte(text), 0o600))
	p.says([]string{"check-config", "--cluster", file}, "(rack): has addresses in no node's subnet")
	addRack(t)
	temporarily(t, text)
	eventually(t, "doctor to miss a subnet only for the pool wide", func(context.Context) error {
		if out, _ := p.run("doctor"); strings.Contains(out, "(rack)") || !strings.Contains(out, "(wide)") {
			return fmt.Errorf("it says\n%s", out)
		}
		return nil
	})

	serve(t, "subnets", "web", "n1")
	_, inLAN := announcedFromPool(t, "lan", "from n2, eth0")
	rack, inRack := announcedFromPool(t, "rack", "from n4, eth1")
	_, nowhere := announcedFromPool(t, "wide", "from n2, eth0 (in no candidate's subnet")
	reachableFromBothSubnets(t, inLAN, inRack)
	p.says([]string{"explain", inLAN.String()}, "decided by      preferred")
	if out, err := installed.Command(bounded(t), "check-config", "--cluster", file); err != nil || !strings.Contains(out, "route to them: "+nowhere.String()) {
		t.Errorf("check-config does not name %s: %v\n%s", nowhere, err, out)
	}
	eventually(t, "n4 to become the home", func(context.Context) error {
		if homes := placed(t, rack); !strings.HasSuffix(homes, "n4") {
			return fmt.Errorf("homes: %s", homes)
		}
		return nil
	})

	ipOn(t, lab.Router, "link set to-n4 down")
	saysAnnounced(t, rack, metav1.ConditionFalse, "NoInterface", "no candidate's link is up")
	t.Cleanup(func() { must(t, cluster.Heal(context.Background(), "n4")) })
	must(t, cluster.Cut(bounded(t), "n4"))
	saysAnnounced(t, rack, metav1.ConditionFalse, "NotInSubnet", "no node is left to announce in 192.0.2.0/24")
}

// announcedFromPool creates a Service in pool, and waits until its Announced message contains
// "announcing ADDRESS", followed by from.
func announcedFromPool(t *testing.T, pool, from string) (*corev1.Service, netip.Addr) {
	t.Helper()
	s := lab.LoadBalancer("subnets", pool, "web")
	s.Annotations = map[string]string{"ccm-baremetal.io/pool": pool}
	a := address(t, create(t, s))
	saysAnnounced(t, s, metav1.ConditionTrue, "Layer2", fmt.Sprintf("announcing %s %s", a, from))
	return s, a
}

func reachableFromBothSubnets(t *testing.T, addresses ...netip.Addr) {
	t.Helper()
	for _, a := range addresses {
		for _, client := range []string{lab.Client, rackClient} {
			eventually(t, client+" to reach "+a.String(), func(ctx context.Context) error {
				_, err := cluster.Get(ctx, client, "http://"+a.String()+"/")
				return err
			})
		}
	}
}
