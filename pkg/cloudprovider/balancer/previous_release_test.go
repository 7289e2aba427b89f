package balancer

import (
	"encoding/gob"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/lbrequest"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/history"
)

var clusters = flag.Int("clusters", 2000, "number of random clusters to compare with the previous release")

// The rules by which this release may differ from the previous one. Remove them with the next
// release.
var changedRules = []struct {
	name     string
	explains func(difference) bool
}{
	{"a sharer prefers its previous IP, then its namespace's", difference.sharesCloserIP},
	{"collected IPs of the certificate are a last resort", difference.gainsCertifiedIP},
	{"the other family follows a pool without autoAssign", difference.followsManualPool},
	{"a restricted pool gives the first family", difference.gainsFirstFromRestrictedPool},
	{"no open pool beside a restricted one", difference.losesSecondFromOpenPool},
	{"an unknown annotation", difference.waitsForCorrection},
	{"a reservation admits to one IP", difference.losesIPBesideReservation},
	{"a deleted Service's IP is held", difference.regainsTakenIP},
	{"a hold changes the order of several Services", difference.isReorderedByHold},
	{"a Local Service stays out of other namespaces", difference.leavesOtherNamespace},
}

// Both releases run the same scripts on random clusters, whose Services either release has placed.
func TestAllocationDiffersFromThePreviousReleaseOnlyByItsRules(t *testing.T) {
	if os.Getenv("CCM_SOAK") == "" {
		t.Skip("builds the previous release: set CCM_SOAK=1")
	}
	previous := startPreviousRelease(t)
	current := func(job replayJob) [][]replayService { return job.run(t) }
	counts, total := map[string]int{}, 0
	for seed := range uint64(*clusters) {
		random := newRandomCluster(seed)
		cluster := replayCluster{Config: poolsDocument(random.pools), Certificate: random.certificate}
		var creation []replayStep
		for _, s := range random.services {
			creation = append(creation, replayStep{Create: &s})
		}
		place := []func(replayJob) [][]replayService{previous, current}[seed%2]
		cluster.Services = place(replayJob{cluster, [][]replayStep{creation}})[0]

		job, scripts := replayJob{Cluster: cluster}, random.scripts()
		configs := map[string]config.Config{}
		for _, s := range scripts {
			job.Scripts = append(job.Scripts, s.steps)
			if text := lastConfig(cluster, s); configs[text].Pools == nil {
				configs[text] = loaded(t, text)
			}
		}
		was, is := previous(job), current(job)
		for i, s := range scripts {
			c := comparison{script: s, cluster: cluster, config: configs[lastConfig(cluster, s)], was: was[i], is: is[i]}
			// One release may add to the IPs that the other has placed, before the script begins.
			if (i > 0 || seed%2 == 1) && !slices.EqualFunc(was[0], is[0], sameIPs) {
				c.was = nil
			}
			if problem := c.check(counts); problem != "" {
				t.Errorf("seed %d, %s: %s\n%s", seed, s.name, problem, c)
			}
			if c.was != nil {
				total++
			}
		}
	}
	t.Logf("compared %d scripts on %d clusters", total, *clusters)
	for _, rule := range changedRules {
		t.Logf("%6d differences: %s", counts[rule.name], rule.name)
		if counts[rule.name] == 0 {
			t.Errorf("no difference shows the rule %q", rule.name)
		}
	}
}

// startPreviousRelease returns a function that runs a job with the previous release's allocator.
func startPreviousRelease(t *testing.T) func(replayJob) [][]replayService {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := filepath.Join(history.Extract(t, history.PreviousRelease), "pkg/cloudprovider/balancer")
	source, err := os.ReadFile("replay_test.go")
	must(err)
	must(os.WriteFile(filepath.Join(dir, "replay_test.go"), source, 0o644))
	build := exec.Command("go", "test", "-c", "-vet=off", "-o", "replay")
	build.Dir, build.Stderr = dir, os.Stderr
	must(build.Run())

	reader, writer, err := os.Pipe()
	must(err)
	child := exec.Command(filepath.Join(dir, "replay"), "-test.run=^TestReplayForAnotherRelease$")
	child.Env, child.ExtraFiles, child.Stdout, child.Stderr = append(os.Environ(), "CCM_REPLAY=1"), []*os.File{writer}, os.Stderr, os.Stderr
	input, err := child.StdinPipe()
	must(err)
	must(child.Start())
	must(writer.Close())
	t.Cleanup(func() {
		must(input.Close())
		must(child.Wait())
		must(reader.Close())
	})
	jobs, results := gob.NewEncoder(input), gob.NewDecoder(reader)
	return func(job replayJob) (out [][]replayService) {
		must(jobs.Encode(job))
		must(results.Decode(&out))
		return out
	}
}

func lastConfig(cluster replayCluster, s script) string {
	for _, step := range slices.Backward(s.steps) {
		if step.Config != "" {
			return step.Config
		}
	}
	return cluster.Config
}

func sameIPs(a, b replayService) bool {
	return len(except(a.IPs, b.IPs))+len(except(b.IPs, a.IPs)) == 0
}

func except(list, others []netip.Addr) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(list), func(a netip.Addr) bool { return slices.Contains(others, a) })
}

func ipsOf(services []replayService, key ipam.Key) []netip.Addr {
	for _, s := range services {
		if s.key() == key {
			return s.IPs
		}
	}
	return nil
}

// A comparison contains the results of one script.
type comparison struct {
	script
	cluster replayCluster
	config  config.Config   // at the end of the script
	was, is []replayService // with the previous release and with this one; was is nil if they began differently
}

func (c comparison) String() string {
	text := fmt.Sprintf("%scertificate: %v\n", lastConfig(c.cluster, c.script), c.cluster.Certificate)
	for _, s := range c.is {
		text += fmt.Sprintf("%s %s %v port %d local=%t %v %v: had %v, previous release %v, now %v: %s\n", s.key(), s.Policy, s.Families, s.Port, s.Local,
			s.Labels, s.Annotations, ipsOf(c.cluster.Services, s.key()), ipsOf(c.was, s.key()), s.IPs, s.Message)
	}
	return text
}

// check returns the problem with the results, or "", and counts the differences by rule. A
// difference that a rule explains changes which IPs are free, so it also explains others in its pools.
func (c comparison) check(counts map[string]int) string {
	var unexplained []difference
	affected := map[string]bool{} // by pool
	for _, s := range c.is {
		had, was := ipsOf(c.cluster.Services, s.key()), ipsOf(c.was, s.key())
		d := difference{c, s, had, except(s.IPs, was), except(was, s.IPs)}
		if problem := d.breaksPrinciple(); problem != "" {
			return fmt.Sprintf("%s %s", s.key(), problem)
		}
		if c.was == nil || len(d.gained)+len(d.lost) == 0 {
			continue
		}
		explained := false
		for _, rule := range changedRules {
			if rule.explains(d) {
				counts[rule.name]++
				explained = true
			}
		}
		if explained {
			d.markPools(affected)
		} else {
			unexplained = append(unexplained, d)
		}
	}
	for len(unexplained) > 0 {
		i := slices.IndexFunc(unexplained, func(d difference) bool { return d.differsIn(affected) })
		if i < 0 {
			return fmt.Sprintf("no rule explains the difference of %s", unexplained[0].svc.key())
		}
		unexplained[i].markPools(affected)
		unexplained = slices.Delete(unexplained, i, i+1)
	}
	return ""
}

// A difference is one Service's result with this release, beside its result with the previous one.
type difference struct {
	comparison
	svc          replayService
	had          []netip.Addr // before the script
	gained, lost []netip.Addr // only with this release, and only with the previous one
}

// markPools adds the pools of the IPs that differ to pools.
func (d difference) markPools(pools map[string]bool) {
	for _, a := range slices.Concat(d.gained, d.lost) {
		pools[d.pool(a).Name] = true
	}
}

func (d difference) differsIn(pools map[string]bool) bool {
	return slices.ContainsFunc(slices.Concat(d.gained, d.lost), func(a netip.Addr) bool { return pools[d.pool(a).Name] })
}

func (d difference) breaksPrinciple() string {
	added, dropped := except(d.svc.IPs, d.had), except(d.had, d.svc.IPs)
	created := slices.ContainsFunc(d.steps, func(s replayStep) bool { return s.Create != nil && s.Create.key() == d.svc.key() })
	switch {
	case d.script.name == "upgrade" && len(added) > 0 && !d.certificateCollects():
		return "gains an IP by the upgrade"
	case d.script.name != "renumber" && !created && len(dropped) > 0:
		return "loses an IP although it was left alone"
	case d.losesIPBesideReservation():
		return ""
	case d.regainsTakenIP() && d.svc.Annotations[lbrequest.AnnotationAddressCount] != "":
		return "" // it gets back one of its IPs instead of another
	case d.isRecreatedAtOnce() && slices.ContainsFunc(dropped, d.isOwed):
		return "does not get back an IP that the previous release gives back"
	}
	return ""
}

// isOwed reports whether the previous release gives a back to the recreated Service, and not by
// chance. In both releases, another Service can take the quota that a deletion frees, and sharing
// comes before a free previous IP.
func (d difference) isOwed(a netip.Addr) bool {
	isNewTo := func(s replayService, b netip.Addr) bool {
		return s.key() != d.svc.key() && slices.Contains(s.IPs, b) && !slices.Contains(ipsOf(d.cluster.Services, s.key()), b)
	}
	takesQuota := func(s replayService) bool {
		inPool := func(b netip.Addr) bool { return isNewTo(s, b) && d.pool(b).Name == d.pool(a).Name }
		return d.pool(a).MaxPerNamespace > 0 && s.Namespace == d.svc.Namespace && slices.ContainsFunc(s.IPs, inPool)
	}
	joinedItsTaker := slices.ContainsFunc(d.was, func(s replayService) bool { return isNewTo(s, a) })
	sharesAnother := slices.ContainsFunc(d.gained, func(b netip.Addr) bool { return len(d.sharers(d.is, b)) > 0 })
	return slices.Contains(d.lost, a) && !slices.ContainsFunc(d.is, takesQuota) && (!joinedItsTaker || !sharesAnother)
}

func (d difference) isRecreatedAtOnce() bool {
	return slices.ContainsFunc(d.atOnce, func(s replayService) bool { return s.key() == d.svc.key() })
}

func (d difference) pool(a netip.Addr) config.Pool {
	p, _ := d.config.PoolOf(a)
	return p
}

func (d difference) admits(p config.Pool) bool {
	return len(p.Namespaces) == 0 || slices.Contains(p.Namespaces, d.svc.Namespace)
}

func (d difference) selects(p config.Pool) bool {
	return d.admits(p) && p.ServiceSelector.Matches(d.svc.Labels)
}

func isRestricted(p config.Pool) bool { return len(p.Namespaces)+len(p.ServiceSelector) > 0 }

func hasBothFamilies(p config.Pool) bool {
	return len(p.Ranges) > 0 && p.Ranges[0].From().Is4() != p.Ranges[len(p.Ranges)-1].From().Is4()
}

func (d difference) isReserved(a netip.Addr) bool {
	return slices.ContainsFunc(d.pool(a).Reservations, func(r config.Reservation) bool {
		return r.Namespace == d.svc.Namespace && r.Name == d.svc.Name && r.Ranges[0].Contains(a)
	})
}

// sharers returns the namespaces of the other Services that have a.
func (d difference) sharers(services []replayService, a netip.Addr) (namespaces []string) {
	for _, s := range services {
		if s.key() != d.svc.key() && slices.Contains(s.IPs, a) {
			namespaces = append(namespaces, s.Namespace)
		}
	}
	return namespaces
}

func (d difference) requested() []netip.Addr {
	return lbrequest.Addresses(d.svc.Annotations, "", nil).Value
}

func (d difference) requestsPool() bool { return d.svc.Annotations[lbrequest.AnnotationPool] != "" }

func (d difference) isFirstFamily(a netip.Addr) bool {
	return a.Is4() == (d.svc.Families[0] == v1.IPv4Protocol)
}

// hasNoRequestFor reports whether the Service is dual-stack, and requests nothing in a's family.
func (d difference) hasNoRequestFor(a netip.Addr) bool {
	sameFamily := func(b netip.Addr) bool { return a.Is4() == b.Is4() }
	return len(d.svc.Families) == 2 && !d.requestsPool() && !slices.ContainsFunc(d.requested(), sameFamily)
}

// isBeside reports whether the Service requests nothing in a's family, and has or requests an IP of
// the other family in a pool that selects it and satisfies suits.
func (d difference) isBeside(a netip.Addr, suits func(config.Pool) bool) bool {
	return d.hasNoRequestFor(a) && slices.ContainsFunc(slices.Concat(d.svc.IPs, d.requested()), func(b netip.Addr) bool {
		return a.Is4() != b.Is4() && d.selects(d.pool(b)) && suits(d.pool(b))
	})
}

func (d difference) sharesCloserIP() bool {
	leavesSharer := slices.ContainsFunc(d.lost, func(a netip.Addr) bool { return len(d.sharers(d.was, a)) > 0 })
	return leavesSharer && slices.ContainsFunc(d.gained, func(a netip.Addr) bool {
		sharers := d.sharers(d.is, a)
		return slices.Contains(sharers, d.svc.Namespace) || len(sharers) > 0 && d.isRecreatedAtOnce() && slices.Contains(d.had, a)
	})
}

// certificateCollects relies on all IPs of a random certificate being in one pool and family.
func (d difference) certificateCollects() bool { return len(d.cluster.Certificate) > 2 }

func (d difference) gainsCertifiedIP() bool {
	isCertified := func(a netip.Addr) bool { return slices.Contains(d.cluster.Certificate, a) }
	return d.certificateCollects() && slices.ContainsFunc(d.gained, isCertified)
}

func (d difference) followsManualPool() bool {
	leads := func(p config.Pool) bool { return !p.AutoAssign && p.MaxPerNamespace == 0 && hasBothFamilies(p) }
	follows := func(a netip.Addr) bool {
		return d.isBeside(a, func(p config.Pool) bool { return leads(p) && p.Name == d.pool(a).Name })
	}
	waits := func(a netip.Addr) bool { return d.prefersDualStack() && !d.isFirstFamily(a) && d.isBeside(a, leads) }
	return slices.ContainsFunc(d.gained, follows) || slices.ContainsFunc(d.lost, waits)
}

func (d difference) prefersDualStack() bool { return d.svc.Policy == v1.IPFamilyPolicyPreferDualStack }

func (d difference) gainsFirstFromRestrictedPool() bool {
	return d.prefersDualStack() && slices.ContainsFunc(d.gained, func(a netip.Addr) bool {
		return d.isFirstFamily(a) && d.hasNoRequestFor(a) && isRestricted(d.pool(a)) && d.selects(d.pool(a))
	})
}

func (d difference) losesSecondFromOpenPool() bool {
	return d.prefersDualStack() && slices.ContainsFunc(d.lost, func(a netip.Addr) bool {
		return !d.isFirstFamily(a) && !isRestricted(d.pool(a)) && hasBothFamilies(d.pool(a)) && d.isBeside(a, isRestricted)
	})
}

func (d difference) waitsForCorrection() bool {
	requests := d.requestsPool() || len(d.requested()) > 0
	return len(d.svc.IPs) == 0 && d.svc.Annotations[misspeltPool] != "" && !requests && !slices.ContainsFunc(d.lost, d.isReserved)
}

func (d difference) losesIPBesideReservation() bool {
	return slices.ContainsFunc(d.lost, func(a netip.Addr) bool {
		isOwn := func(r config.Reservation) bool { return r.Namespace == d.svc.Namespace && r.Name == d.svc.Name }
		return !d.admits(d.pool(a)) && !d.isReserved(a) && slices.ContainsFunc(d.pool(a).Reservations, isOwn)
	})
}

func (d difference) regainsTakenIP() bool {
	return d.isRecreatedAtOnce() && slices.ContainsFunc(d.gained, func(a netip.Addr) bool {
		return slices.Contains(d.had, a) && len(d.sharers(d.was, a)) > 0
	})
}

// isReorderedByHold reports whether a hold changes the order in which several Services are served:
// the previous release gives a deleted Service's IP to a Service that must now wait, and that is not
// the only Service to get an IP.
func (d difference) isReorderedByHold() bool {
	var freed []netip.Addr
	creations := 0
	for _, step := range d.steps {
		freed = append(freed, ipsOf(d.cluster.Services, step.Delete)...)
		if step.Create != nil {
			freed = append(freed, ipsOf(d.cluster.Services, step.Create.key())...)
			creations++
		}
	}
	return slices.ContainsFunc(d.was, func(s replayService) bool {
		added := except(s.IPs, ipsOf(d.cluster.Services, s.key()))
		waits := len(except(added, freed)) < len(added)
		return waits && (s.key() != d.svc.key() || creations > 1)
	}) && !slices.ContainsFunc(d.steps, func(step replayStep) bool { return step.Missed != "" })
}

func (d difference) leavesOtherNamespace() bool {
	return d.svc.Local && !d.requestsPool() && slices.ContainsFunc(d.lost, func(a netip.Addr) bool {
		sharers := d.sharers(d.was, a)
		return !slices.Contains(d.requested(), a) && slices.ContainsFunc(sharers, func(namespace string) bool { return namespace != d.svc.Namespace })
	})
}
