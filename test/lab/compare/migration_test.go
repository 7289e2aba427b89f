package compare

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/manual"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/product"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

const (
	migrationPage = "migrate.md"

	// calm outlasts the announcers' wait for each other and their settling, which could
	// both end in a move.
	calm = 35 * time.Second

	downloadsEach = 3
)

// A migration is a cluster whose Services have their addresses from MetalLB.
type migration struct {
	*lab.Lab
	term     manual.Terminal
	dir      string // the terminal's working directory, a clone of the repository
	manifest string // MetalLB's

	services map[string][]netip.Addr // by name
	owners   map[netip.Addr]string   // the nodes that MetalLB has chosen
	watcher  *observe.Watcher
}

// The commands come from the manual, and both products run in pods.
func TestMigrationFromMetalLB(t *testing.T) {
	suite.Slow(t, "builds MetalLB and takes eight minutes")
	m := newMigration(t)
	step(t, "Rehearsal", m.unnoticed(m.rehearse))
	step(t, "Move", m.unnoticed(m.move))
	step(t, "RollBack", m.rollBack)
	step(t, "RehearsalAgain", m.unnoticed(m.rehearse))
	step(t, "MoveAgain", m.unnoticed(m.move))
	step(t, "Removal", m.unnoticed(m.remove))
}

// step runs a subtest that the later ones depend on.
func step(t *testing.T, name string, do func(*testing.T)) {
	t.Helper()
	if !t.Run(name, do) {
		t.FailNow()
	}
}

// rehearse runs steps 1 and 2 of the migration guide.
func (m *migration) rehearse(t *testing.T) {
	steps := manual.Blocks(t, migrationPage, "The steps")
	m.enter(t, steps[0])
	m.enter(t, steps[1])
	for name, addresses := range m.services {
		said := m.enter(t, "kubectl baremetal explain -n shop "+name)
		if owner := m.owners[addresses[0]]; !regexp.MustCompile(`announced by +` + owner).MatchString(said) {
			t.Errorf("the rehearsal does not foresee %s on %s", name, owner)
		}
	}
}

// move runs steps 3 to 6 of the migration guide.
func (m *migration) move(t *testing.T) {
	steps := manual.Blocks(t, migrationPage, "The steps")
	m.enter(t, forMetalLB(t, stopController))
	m.enter(t, steps[2])
	m.replaceSpeakers(t)
}

// replaceSpeakers runs steps 5 and 6 of the migration guide, once we have adopted every Service.
func (m *migration) replaceSpeakers(t *testing.T) {
	m.waitCondition(t, "Allocated")
	m.enter(t, forMetalLB(t, stopSpeakers)+manual.Blocks(t, migrationPage, "The steps")[3])
	time.Sleep(calm)
	m.waitProduct(t)
	m.waitCondition(t, "Announced")
	m.enter(t, "kubectl baremetal services")
}

// rollBack returns to MetalLB. It may reset connections, because the speakers start one after the
// other.
func (m *migration) rollBack(t *testing.T) {
	repeated := regexp.MustCompile(`(?m)^kubectl apply .*$`).ReplaceAllString(forMetalLB(t, resumeController), "until $0; do sleep 1; done")
	m.enter(t, "kubectl -n kube-system delete deployment/ccm-baremetal\n"+repeated)
	m.enter(t, "kubectl -n kube-system delete daemonset/announcer\n"+forMetalLB(t, resumeSpeakers))
	m.enter(t, "make undeploy\nkubectl -n kube-system delete secret ccm-baremetal-gossip")
	waitMetalLB(t, m.Lab)
	if owners := m.findOwners(t); !maps.Equal(owners, m.owners) {
		t.Errorf("the owners are %v, and were %v", owners, m.owners)
	}
	m.checkAddresses(t)
}

// remove runs step 7 of the migration guide, and the upgrade that the step recommends.
func (m *migration) remove(t *testing.T) {
	m.enter(t, "kubectl delete -f "+m.manifest)
	m.enter(t, "make deploy")
	m.waitCondition(t, "Announced")
	m.enter(t, "kubectl baremetal status")
	if args := m.enter(t, "kubectl -n kube-system get daemonset announcer -o jsonpath={..args}"); !strings.Contains(args, "--datapath") {
		t.Errorf("the announcers run without connection draining: %s", args)
	}
}

func (m *migration) enter(t *testing.T, commands string) string {
	t.Helper()
	return m.term.Enter(t, m.dir, commands)
}

// The guide's commands for MetalLB are identified by these texts.
const (
	stopController   = "--replicas=0"
	stopSpeakers     = "delete l2advertisements"
	resumeController = "--replicas=1"
	resumeSpeakers   = `"op":"remove"`
)

// forMetalLB returns the manual's block of commands for MetalLB that contains text.
func forMetalLB(t *testing.T, text string) string {
	t.Helper()
	return blockWith(t, "From MetalLB", text)
}

func (m *migration) waitProduct(t *testing.T) {
	t.Helper()
	m.enter(t, "kubectl -n kube-system rollout status --timeout 2m deployment/ccm-baremetal daemonset/announcer")
}

// waitCondition waits until one of our conditions is True on every Service.
func (m *migration) waitCondition(t *testing.T, name string) {
	t.Helper()
	expect.Eventually(t, "every Service to be "+name, func(ctx context.Context) error {
		list, err := m.Client().CoreV1().Services("shop").List(ctx, metav1.ListOptions{})
		if err != nil {
			return err
		}
		for _, s := range list.Items {
			if !meta.IsStatusConditionTrue(s.Status.Conditions, "ccm-baremetal.io/"+name) {
				return fmt.Errorf("%s has %v", s.Name, s.Status.Conditions)
			}
		}
		return nil
	})
}

// unnoticed returns a test that runs steps while a client sends requests and keeps connections
// open. No request or connection may fail, and no address may leave its Service or its node.
func (m *migration) unnoticed(steps func(*testing.T)) func(*testing.T) {
	return func(t *testing.T) {
		begin := time.Now()
		for address := range m.owners {
			m.use(t, address)
		}
		steps(t)
		for address := range m.owners {
			m.checkOwner(t, address, begin)
		}
		m.checkAddresses(t)
	}
}

// use starts requests and downloads through address, and checks at the end of the test that none
// failed.
func (m *migration) use(t *testing.T, address netip.Addr) {
	t.Helper()
	requests := m.Connects(lab.Client, urlOf(address), 200*time.Millisecond, 10*time.Second)
	t.Cleanup(func() {
		all := requests.Stop()
		if t.Logf("%s: %v", address, all); len(all.Failed()) > 0 {
			t.Errorf("requests to %s have failed", address)
		}
	})
	for range downloadsEach {
		d, err := m.Download(context.WithoutCancel(t.Context()), lab.Client, address)
		expect.Must(t, err)
		t.Cleanup(func() {
			if _, err := d.Stop(); err != nil {
				t.Errorf("%s: %v", address, err)
			}
		})
	}
}

// checkOwner checks that the owner still announces address, and that the client has seen no other
// MAC for it since begin.
func (m *migration) checkOwner(t *testing.T, address netip.Addr, begin time.Time) {
	t.Helper()
	seen, owner := m.watcher.Of(address), m.owners[address]
	if _, err := seen.WaitReply(expect.Bounded(t), time.Now()); err != nil {
		t.Errorf("%s: %v", address, err)
	}
	macs := seen.MACs(begin, time.Time{})
	for _, a := range seen.Announcements(begin, time.Time{}) {
		macs = append(macs, a.MAC)
	}
	if slices.ContainsFunc(macs, func(mac string) bool { return m.HostOf(mac) != owner }) {
		t.Errorf("%s has not stayed on %s: %s\nannouncements: %v", address, owner, seen, seen.Announcements(begin, time.Time{}))
	}
	for _, gap := range seen.Gaps(time.Second) {
		if gap.To.After(begin) {
			t.Logf("%s: nobody answered for %.1f s", address, gap.Length().Seconds())
		}
	}
}

func (m *migration) checkAddresses(t *testing.T) {
	t.Helper()
	for name, want := range m.services {
		s, err := m.Client().CoreV1().Services("shop").Get(expect.Bounded(t), name, metav1.GetOptions{})
		expect.Must(t, err)
		if got, err := lab.Ingress(s); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s has %v (%v), and had %v", name, got, err, want)
		}
	}
}

func urlOf(address netip.Addr) string {
	return "http://" + netip.AddrPortFrom(address, 80).String() + "/"
}

func newMigration(t *testing.T) *migration {
	t.Helper()
	l := lab.New(t, lab.Options{Nodes: nodes, NodeLifecycle: true, DefaultTimers: true})
	m := &migration{Lab: l, dir: manual.CommitCheckout(t), services: map[string][]netip.Addr{}}
	manual.LoadStockImages(t, l)
	m.term, m.manifest = manual.NewWorkstation(t, l, manual.Helm4), installMetalLB(t, l)
	m.term.Env = append(m.term.Env, "YES=true")
	_, err := l.RunPods(expect.Bounded(t), "shop", "web", "n1", "n2", "n3") // n4 cannot own a Local Service
	expect.Must(t, err)
	m.expose(t)
	m.watch(t)
	m.owners = m.findOwners(t)
	if t.Logf("MetalLB's owners: %v", m.owners); len(slices.Compact(slices.Sorted(maps.Values(m.owners)))) < 3 {
		t.Fatal("too few nodes own an address to show a move")
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(l.Kubectl(expect.Bounded(t), "-n", product.Namespace, "logs", "--prefix", "--tail=30", "-l", "app.kubernetes.io/name="+product.Announcer))
		}
	})
	return m
}

// expose creates three Services of each policy. The first has both families.
func (m *migration) expose(t *testing.T) {
	t.Helper()
	for i := range 6 {
		s := lab.LoadBalancer("shop", fmt.Sprint("web-", i), "web")
		if i == 0 {
			s.Spec.IPFamilyPolicy = new(corev1.IPFamilyPolicyRequireDualStack)
		}
		if i >= 3 {
			s.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal
		}
		s, err := m.CreateService(expect.Bounded(t), s)
		expect.Must(t, err)
		m.services[s.Name], err = m.WaitIngress(expect.Bounded(t), s)
		expect.Must(t, err)
	}
}

func (m *migration) addresses() []netip.Addr {
	return slices.Concat(slices.Collect(maps.Values(m.services))...)
}

// watch makes the client probe all addresses until the lab is down. A speaker sends NDP replies
// through its kernel, which needs static neighbour entries for the Watcher's source addresses.
func (m *migration) watch(t *testing.T) {
	t.Helper()
	client, err := m.Host(lab.Client)
	expect.Must(t, err)
	for _, n := range m.Nodes() {
		_, err := m.Run(t.Context(), n.Name, "sh", "-ec",
			"seq -f 'neighbour add 2001:db8:51::%g dev eth0 lladdr "+client.MAC+"' 201 254 | ip -batch -")
		expect.Must(t, err)
	}
	m.watcher, err = m.Watch(lab.Client, 100*time.Millisecond, m.addresses()...)
	expect.Must(t, err)
}

// findOwners waits until the speakers agree and serve, and returns the node of each address.
func (m *migration) findOwners(t *testing.T) map[netip.Addr]string {
	t.Helper()
	begin, owners := time.Now(), map[netip.Addr]string{}
	for _, address := range m.addresses() {
		mac, _, err := m.watcher.Of(address).WaitAlone(expect.Bounded(t), begin, 6*time.Second) // a speaker announces for 5 s
		expect.Must(t, err)
		owners[address] = m.HostOf(mac)
		_, err = m.Get(expect.Bounded(t), lab.Client, urlOf(address))
		expect.Must(t, err)
	}
	return owners
}
