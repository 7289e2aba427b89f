package compare

import (
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/expect"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/manual"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

const sideBySide = "Side by side"

// The commands and the pools come from the manual, and both products run in pods.
func TestSideBySideMigrationFromMetalLB(t *testing.T) {
	suite.SoakOnly(t, "builds MetalLB and takes five minutes")
	m := newMigration(t)
	m.term.Env = append(m.term.Env, "REPLACE_CONFIG=true")
	step(t, "Install", m.unnoticed(m.installBeside))
	step(t, "NewServices", m.unnoticed(m.exposeByBoth))
	step(t, "Adoption", m.unnoticed(m.adopt))
	step(t, "Removal", m.unnoticed(m.remove))
}

func (m *migration) installBeside(t *testing.T) {
	m.enter(t, manual.Blocks(t, migrationPage, "The steps")[0])
	forLab := strings.NewReplacer("192.0.2.139", `198.51.100.139, "2001:db8:51::1:20/124"`, "192.0.2.", "198.51.100.") // as in testdata
	m.editConfig(t, `(?m)^pools:\n(?: .*\n)+`, forLab.Replace(manual.YAMLBlocks(t, migrationPage, sideBySide)[0]))
	m.enter(t, manual.Blocks(t, migrationPage, sideBySide)[0])
}

// exposeByBoth creates a Service for each product. Ours comes first, because MetalLB would allocate
// its IP again if that IP were in MetalLB's pool.
func (m *migration) exposeByBoth(t *testing.T) {
	ours, theirs := lab.LoadBalancer("shop", "ours", "web"), lab.LoadBalancer("shop", "theirs", "web")
	ours.Spec.LoadBalancerClass = new("ccm-baremetal.io/announcer")
	for _, s := range []*corev1.Service{ours, theirs} {
		m.addService(t, s.Name, createAll(t, m.Lab, []*corev1.Service{s}))
	}
}

// adopt finishes the migration. A Service that is pending during the switch must not get the IP of
// another Service, although it requests their pool.
func (m *migration) adopt(t *testing.T) {
	m.use(t, m.services["ours"][0])
	m.use(t, m.services["theirs"][0])
	m.enter(t, forMetalLB(t, stopController))
	kubectl(t, m.Lab, "wait", "--for=delete", "--timeout=1m", "pods", "--selector=component=controller")
	pending := lab.LoadBalancer("shop", "pending", "web")
	pending.Annotations = map[string]string{"metallb.io/address-pool": "lan"}
	pending, err := m.CreateService(expect.Bounded(t), pending)
	expect.Must(t, err)

	m.editConfig(t, "handleUnclassed: false", "handleUnclassed: true")
	m.enter(t, manual.Blocks(t, migrationPage, sideBySide)[1])
	m.replaceSpeakers(t)
	addresses, err := m.WaitIngress(expect.Bounded(t), pending)
	expect.Must(t, err)
	m.addService(t, pending.Name, addresses)
}

// addService records the addresses of a new Service, which must be unique and reachable.
func (m *migration) addService(t *testing.T, name string, addresses []netip.Addr) {
	t.Helper()
	for _, a := range addresses {
		if slices.Contains(m.addresses(), a) {
			t.Fatalf("%s got %s, which is in use: %v", name, a, m.services)
		}
		expect.Must(t, m.WaitSteady(expect.Bounded(t), urlOf(a)))
	}
	m.services[name] = addresses
}

// editConfig replaces the first match of a regular expression in config.yaml.
func (m *migration) editConfig(t *testing.T, pattern, replacement string) {
	t.Helper()
	path := filepath.Join(m.dir, "config.yaml")
	text, err := os.ReadFile(path)
	expect.Must(t, err)
	match := regexp.MustCompile(pattern).FindString(string(text))
	if match == "" {
		t.Fatalf("config.yaml has no %s:\n%s", pattern, text)
	}
	expect.Must(t, os.WriteFile(path, []byte(strings.Replace(string(text), match, replacement, 1)), 0o600))
}
