package balancer

import (
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"

	"github.com/ccm-baremetal/ccm-baremetal/internal/lbrequest"
)

// renumbering returns steps 1 to 3 of "Renumber a pool" in docs/allocation.md, which move the placed
// Services of pools[i] to the pool p9.
func renumbering(pools []randomPool, i int, placed []replayService) []replayStep {
	old, successor := pools[i], pools[i]
	successor.number, successor.size = 9, 20
	isRestricted := regexp.MustCompile(`autoAssign: false|namespaces|Selector`).MatchString(old.keys)
	editsAll := isRestricted || slices.ContainsFunc(pools, func(p randomPool) bool {
		return p.priority > old.priority || p.priority == old.priority && p.number < old.number
	})
	pools = slices.Insert(slices.Clone(pools), i+1, successor)

	pools[i].keys = old.keys + ", state: draining"
	steps := []replayStep{{Config: poolsDocument(pools)}}
	for _, s := range placed {
		requests := s.Annotations[lbrequest.AnnotationPool] == old.name() || slices.ContainsFunc(s.requested(), old.contains)
		mayGoElsewhere := editsAll || s.Annotations[lbrequest.AnnotationSharingKey] != ""
		if requests || mayGoElsewhere && slices.ContainsFunc(s.IPs, old.contains) {
			s.Annotations = maps.Clone(s.Annotations)
			delete(s.Annotations, lbrequest.AnnotationAddresses)
			s.Annotations[lbrequest.AnnotationPool] = successor.name()
			for _, other := range pools {
				if other.number != old.number && slices.ContainsFunc(s.IPs, other.contains) {
					s.Annotations[lbrequest.AnnotationPool] += "," + other.name()
				}
			}
			steps = append(steps, replayStep{Edit: &s})
		}
	}
	pools[i].keys = old.keys + ", state: disabled, onMismatch: reassign"
	return append(steps, replayStep{Config: poolsDocument(pools)})
}

// requested returns the IPs that the Service's annotation requests.
func (s replayService) requested() []netip.Addr {
	return lbrequest.Addresses(s.Annotations, "", nil).Value
}

func TestRenumberingBesideAPublicPool(t *testing.T) {
	lan, public := randomPool{size: 9, v4: true}, randomPool{size: 9, v4: true, public: true}
	manual := randomPool{size: 9, v4: true, keys: ", autoAssign: false"}
	for name, tt := range map[string]struct {
		pools []randomPool
		old   int
		want  string // the IPs of plain, pinned, front and sharer
	}{
		"the LAN's pool":            {[]randomPool{lan, public}, 0, "[10.0.9.2] [10.0.9.1] [198.18.2.1] [198.18.2.1]"},
		"behind the public pool":    {[]randomPool{public, lan}, 1, "[10.0.9.1] [10.0.9.2] [198.18.1.1] [198.18.1.1]"},
		"a pool without autoAssign": {[]randomPool{manual, public}, 0, "[10.0.9.1] [10.0.9.2] [198.18.2.1] [198.18.2.1]"},
		"the public pool":           {[]randomPool{lan, public}, 1, "[10.0.1.1] [10.0.1.2] [198.18.9.1] [198.18.9.1]"},
	} {
		t.Run(name, func(t *testing.T) {
			for i := range tt.pools {
				tt.pools[i].number = i + 1
			}
			cluster := replayCluster{Config: poolsDocument(tt.pools), Services: servicesOfTwoPools(tt.pools)}
			cluster.Services = replayJob{cluster, [][]replayStep{nil}}.run(t)[0]

			remaining := slices.Clone(tt.pools)
			remaining[tt.old].number = 9
			edited := cluster.Services[:3] // the sharer stays public even if step 2 misses it
			steps := append(renumbering(tt.pools, tt.old, edited), replayStep{Config: poolsDocument(remaining)})
			var got []string
			for _, s := range (replayJob{cluster, [][]replayStep{steps}}).run(t)[0] {
				got = append(got, fmt.Sprint(s.IPs))
				if s.Reason != "Allocated" {
					t.Errorf("%s reports %s: %s", s.Name, s.Reason, s.Message)
				}
			}
			if strings.Join(got, " ") != tt.want {
				t.Errorf("got %s, want %s", got, tt.want)
			}
		})
	}
}

// Neither Service requests its pool, and step 3 alone would give it an IP of the other pool.
// The new private pool does not select the first Service, which therefore keeps its IP.
func TestRenumberingKeepsAnAdoptedServiceOnItsSide(t *testing.T) {
	for old, lanKeys := range []string{", namespaces: [office]", ""} {
		pools := []randomPool{{number: 1, size: 9, v4: true, keys: lanKeys}, {number: 2, size: 9, v4: true, public: true}}
		adopted := replayService{Namespace: "shop", Name: "web", Annotations: map[string]string{}, Port: 80, Reason: "Adopted",
			Families: []v1.IPFamily{v1.IPv4Protocol}, IPs: []netip.Addr{netip.MustParseAddr(pools[old].addresses(1)[0])}}
		cluster := replayCluster{Config: poolsDocument(pools), Services: []replayService{adopted}}
		got := replayJob{cluster, [][]replayStep{renumbering(pools, old, cluster.Services)}}.run(t)[0][0].IPs
		if want := []string{"[10.0.1.1]", "[198.18.9.1]"}[old]; fmt.Sprint(got) != want {
			t.Errorf("%s moves to %s, want %s", adopted.IPs, got, want)
		}
	}
}

// servicesOfTwoPools returns two Services with IPs of the private pool, and two that share an IP of the
// public pool. The sharer is in another namespace, and has only the key.
func servicesOfTwoPools(pools []randomPool) []replayService {
	i := slices.IndexFunc(pools, randomPool.isPublic)
	public, private := pools[i], pools[1-i]
	var out []replayService
	add := func(namespace, name, ip string, annotations map[string]string) {
		out = append(out, replayService{Namespace: namespace, Name: name, Annotations: annotations, Port: int32(80 + len(out)),
			Families: []v1.IPFamily{v1.IPv4Protocol}, IPs: []netip.Addr{netip.MustParseAddr(ip)}, Reason: "Adopted"})
	}
	add("shop", "plain", private.addresses(1)[0], map[string]string{})
	add("shop", "pinned", private.addresses(2)[0], map[string]string{lbrequest.AnnotationAddresses: private.addresses(2)[0]})
	add("shop", "front", public.addresses(1)[0], map[string]string{lbrequest.AnnotationSharingKey: "k", lbrequest.AnnotationPool: public.name()})
	add("blog", "sharer", public.addresses(1)[0], map[string]string{lbrequest.AnnotationSharingKey: "k"})
	return out
}

func TestRenumberingMakesNoServicePublic(t *testing.T) {
	run := func(job replayJob) [][]replayService { return job.run(t) }
	moved := 0
	for seed := range uint64(300) {
		random := newRandomCluster(seed)
		cluster := random.placedBy(run)
		hasPublicIP := func(s replayService) bool {
			return slices.ContainsFunc(random.pools, func(p randomPool) bool { return p.isPublic() && slices.ContainsFunc(s.IPs, p.contains) })
		}
		for i, old := range random.pools {
			if old.isPublic() || !old.v4 {
				continue
			}
			for n, s := range run(replayJob{cluster, [][]replayStep{renumbering(random.pools, i, cluster.Services)}})[0] {
				was := cluster.Services[n]
				if hasPublicIP(was) || !slices.ContainsFunc(was.IPs, old.contains) {
					continue
				}
				moved++
				if hasPublicIP(s) {
					t.Errorf("seed %d, pool %s: %s %v moves from %v to %v\n%s", seed, old.name(), s.key(), s.Annotations, was.IPs, s.IPs, cluster.Config)
				}
			}
		}
	}
	if moved < 300 {
		t.Errorf("only %d private Services were renumbered", moved)
	}
}
