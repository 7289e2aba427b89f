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

	"github.com/ccm-baremetal/ccm-baremetal/pkg/cloudprovider/ipam"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
	"github.com/ccm-baremetal/ccm-baremetal/test/history"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

var clusters = flag.Int("clusters", 2000, "number of random clusters to compare with the previous release")

// The rules by which this release may differ from the previous one. Remove them with the next
// release.
var changedRules = []struct {
	name     string
	explains func(difference) bool
}{
	{"another namespace's sharing key makes no private Service public", difference.staysPrivateDespiteKey},
}

// Both releases run the same scripts on random clusters, whose Services either release has placed.
func TestAllocationDiffersFromThePreviousReleaseOnlyByItsRules(t *testing.T) {
	suite.Slow(t, "builds the previous release")
	previous := startPreviousRelease(t)
	current := func(job replayJob) [][]replayService { return job.run(t) }
	counts, total := map[string]int{}, 0
	for seed := range uint64(*clusters) {
		random := newRandomCluster(seed)
		cluster := random.placedBy([]func(replayJob) [][]replayService{previous, current}[seed%2])

		job, scripts := replayJob{Cluster: cluster}, random.scripts(cluster.Services)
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
	tests, err := filepath.Glob(filepath.Join(dir, "*_test.go"))
	must(err)
	for _, file := range tests {
		must(os.Remove(file))
	}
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
	text := fmt.Sprintf("%scertificate: %v, listed: %v\n", lastConfig(c.cluster, c.script), c.cluster.Certificate, c.cluster.Listed)
	for _, s := range c.is {
		text += fmt.Sprintf("%s %s %v port %d local=%t %v %v %v: had %v, previous release %v, now %v: %s\n", s.key(), s.Policy, s.Families, s.Port, s.Local,
			s.Labels, s.Annotations, s.ExternalIPs, ipsOf(c.cluster.Services, s.key()), ipsOf(c.was, s.key()), s.IPs, s.Message)
	}
	return text
}

// check returns the problem with the results, or "", and counts the differences by rule. A
// difference that a rule explains changes which IPs are free, so it also explains others in its pools.
func (c comparison) check(counts map[string]int) string {
	var unexplained []difference
	affected := map[string]bool{} // by pool
	for _, s := range c.is {
		d := c.differenceOf(s)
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

func (c comparison) differenceOf(s replayService) difference {
	had, was := ipsOf(c.cluster.Services, s.key()), ipsOf(c.was, s.key())
	return difference{c, s, had, except(s.IPs, was), except(was, s.IPs)}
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
	switch {
	case d.script.name == "upgrade" && len(added) > 0:
		return "gains an IP by the upgrade"
	case d.script.name != "renumber" && !d.isCreated() && !d.isEdited() && len(dropped) > 0:
		return "loses an IP although it was left alone"
	case d.isRecreatedAtOnce() && len(except(dropped, d.lost)) < len(dropped):
		return "does not get back an IP that the previous release gives back"
	}
	return ""
}

func (d difference) isCreated() bool {
	return slices.ContainsFunc(d.steps, func(s replayStep) bool { return s.Create != nil && s.Create.key() == d.svc.key() })
}

func (d difference) isEdited() bool {
	return slices.ContainsFunc(d.steps, func(s replayStep) bool { return s.Edit != nil && s.Edit.key() == d.svc.key() })
}

func (d difference) isRecreatedAtOnce() bool {
	return slices.ContainsFunc(d.atOnce, func(s replayService) bool { return s.key() == d.svc.key() })
}

func (d difference) pool(a netip.Addr) config.Pool {
	p, _ := d.config.PoolOf(a)
	return p
}
