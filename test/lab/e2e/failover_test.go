package e2e

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/test/canary"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab"
	"github.com/ccm-baremetal/ccm-baremetal/test/lab/observe"
	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
	"github.com/ccm-baremetal/ccm-baremetal/test/suite"
)

// healBound is how long an address may need to have one MAC again after a fault has ended.
const healBound = 6 * time.Second

// Pings detect a dead node. Gossip detects a dead announcer, and a dead node that too few peers can
// ping.
var (
	byEcho   = takeover{promises.Failover.Bound(), promises.SlowestFailover.Bound()}
	byGossip = takeover{promises.FailoverByGossip.Figure, promises.FailoverByGossip.Bound()}
)

// heal reconnects hosts, and waits until all announcers are ready and see each other.
func heal(t *testing.T, hosts ...string) {
	t.Helper()
	must(t, cluster.Heal(context.Background(), hosts...))
	whole(t)
}

// whole waits until every announcer sees all others, ready to announce, on links
// that are up.
func whole(t testing.TB) {
	t.Helper()
	must(t, installed.Ready(bounded(t)))
	allSeeAll(t)
}

// allSeeAll is like whole, but does not wait for the announcers to be Ready.
func allSeeAll(t testing.TB) {
	t.Helper()
	eventually(t, "every announcer to see all others", func(ctx context.Context) error {
		for _, n := range names() {
			page, err := debug(ctx, n)
			if err != nil {
				return err
			}
			if err := page.sees(names()...); err != nil {
				return fmt.Errorf("%s: %w", n, err)
			}
			if i := slices.IndexFunc(page.World.Members, debugMember.linkDown); i >= 0 {
				return fmt.Errorf("%s knows of links that are down: %+v", n, page.World.Members[i])
			}
		}
		return nil
	})
}

// startMissing starts the announcers that a failed test has left stopped.
func startMissing(t testing.TB) {
	for _, n := range names() {
		if installed.Announcer(n).Running() {
			continue
		}
		if _, err := installed.StartAnnouncer(n); err != nil {
			t.Error(err)
		}
	}
}

// single waits until a single MAC has replied for a full second after from, and returns its host.
// It fails the test if that second began later than bound after from.
func single(t testing.TB, o *observe.Observation, from time.Time, bound time.Duration) string {
	t.Helper()
	mac, since, err := o.WaitAlone(bounded(t), from, time.Second)
	must(t, err)
	if took := since.Sub(from); took > bound {
		t.Errorf("only one MAC answered from %s on, want %s\n%s", took, bound, o)
	}
	return cluster.HostOf(mac)
}

// The owner is unplugged five times, to get a median. A restored carrier counts only after five
// seconds. That is repeated without an API server. A soak unplugs it fifty times for each.
func TestOwnerCutFromTheSwitchIsReplaced(t *testing.T) {
	atRest(t)
	_, _, o := serving(t, "cut")
	checkFailoverTimes(t, "from the cut to the next answer", pullPlugs(t, o, times(5, 50)))
	if suite.All() {
		must(t, cluster.StopAPI())
		defer func() { must(t, cluster.StartAPI(bounded(t))); keepCCMs(t) }()
		checkFailoverTimes(t, "the same without an API server", pullPlugs(t, o, times(5, 50)))
	}
}

// pullPlugs cuts the owner off n times, and returns how long each takeover took.
func pullPlugs(t *testing.T, o *observe.Observation, n int) []time.Duration {
	var gaps []time.Duration
	for range n {
		var gap time.Duration
		canary.Run(t, canary.Detection, func(t testing.TB) { gap = pullPlug(t, o) })
		gaps = append(gaps, gap)
	}
	return gaps
}

// pullPlug cuts the owner off and plugs it in again. It returns how long the takeover took.
func pullPlug(t testing.TB, o *observe.Observation) time.Duration {
	who := owner(t, o)
	must(t, cluster.Cut(t.Context(), who))
	mark := time.Now()
	t.Cleanup(func() {
		healed := time.Now()
		must(t, cluster.Heal(context.Background(), who))
		single(t, o, healed, healBound)
		allSeeAll(t)
		time.Sleep(time.Second)
	})
	reply, err := o.WaitOther(bounded(t), mark, macOf(who))
	must(t, err)
	must(t, promises.SlowestFailover.Check(reply.Time.Sub(mark)))
	return reply.Time.Sub(mark)
}

// checkFailoverTimes logs the distribution of gaps, and checks it against the bounds for detection
// by ping.
func checkFailoverTimes(t *testing.T, what string, gaps []time.Duration) {
	t.Helper()
	checkTimes(t, what, gaps, byEcho)
}

// takeover contains the bounds for failover times. A small sample has no meaningful median, so only
// worst applies to it.
type takeover struct{ median, worst time.Duration }

const tooFew = 4

func checkTimes(t *testing.T, what string, gaps []time.Duration, bound takeover) {
	t.Helper()
	slices.Sort(gaps)
	median, worst := gaps[len(gaps)/2], gaps[len(gaps)-1]
	t.Logf("%s, %d times: best %s, median %s, worst %s; all: %v", what, len(gaps),
		gaps[0].Round(time.Millisecond), median.Round(time.Millisecond), worst.Round(time.Millisecond), rounded(gaps))
	if len(gaps) > tooFew && median > bound.median || worst > bound.worst {
		t.Errorf("want a median of at most %s and at worst %s", bound.median, bound.worst)
	}
}

func rounded(all []time.Duration) []time.Duration {
	var short []time.Duration
	for _, d := range all {
		short = append(short, d.Round(10*time.Millisecond))
	}
	return short
}

// The owner is unplugged, or its processes are killed.
func TestHardFailureOfTheOwner(t *testing.T) {
	atRest(t)
	_, _, o := serving(t, "hard-failure")
	t.Cleanup(func() { startMissing(t) })
	t.Run("Killed", func(t *testing.T) {
		withoutStandIns(t)
		who := owner(t, o)
		must(t, installed.Announcer(who).Kill())
		mark := time.Now()
		checkTimes(t, "from the kill to the next answer", []time.Duration{takenOver(t, o, who, mark)}, byGossip)
		_, err := installed.StartAnnouncer(who)
		must(t, err)
		whole(t)
		single(t, o, time.Now(), healBound)
	})
	t.Run("CutSilently", func(t *testing.T) {
		who := owner(t, o)
		must(t, cluster.CutSilently(t.Context(), who))
		mark := time.Now()
		checkFailoverTimes(t, "from the cut to the next answer", []time.Duration{takenOver(t, o, who, mark)})
		heal(t, who)
	})
}

// takenOver waits until a node other than lost is the only one to reply, and checks that it sent a
// gratuitous ARP. It returns the time from since to the first reply.
func takenOver(t *testing.T, o *observe.Observation, lost string, since time.Time) time.Duration {
	t.Helper()
	reply, err := o.WaitOther(bounded(t), since, macOf(lost))
	must(t, err)
	heir := single(t, o, since, healBound)
	if heir == lost {
		t.Errorf("%s answers, which is lost\n%s", heir, o)
	}
	if !slices.ContainsFunc(o.Announcements(since, time.Now()), func(a observe.Announcement) bool { return a.MAC == macOf(heir) }) {
		t.Errorf("%s answers and has not announced it\n%s", heir, o)
	}
	return reply.Time.Sub(since)
}

// During a planned stop without stand-ins, every ARP request gets a reply, and the old owner's last
// reply follows the new owner's first.
func TestSIGTERMOfTheOwnerLosesNoRequest(t *testing.T) {
	atRest(t)
	_, _, o := serving(t, "sigterm")
	withoutStandIns(t)
	for range times(3, 20) {
		who := owner(t, o)
		mark := time.Now()
		must(t, installed.Announcer(who).Signal(syscall.SIGTERM))
		must(t, installed.Announcer(who).Wait(bounded(t)))
		time.Sleep(time.Second)
		if lost := unanswered(o, mark); len(lost) > 0 {
			t.Errorf("%d questions had no answer\n%s", len(lost), o)
		}
		if next := owner(t, o); next == who {
			t.Errorf("%s still answers", who)
		}
		_, err := installed.StartAnnouncer(who)
		must(t, err)
		whole(t)
		single(t, o, time.Now(), healBound)
		time.Sleep(time.Second)
	}
}

// The API server is down for a minute, or five in a soak, and the owner dies during the outage. The
// test is slow, because the promise covers a full minute.
func TestAPIServerDownChangesNothing(t *testing.T) {
	atRest(t)
	_, _, o := serving(t, "api-down")
	who := owner(t, o)
	mark := time.Now()
	must(t, cluster.StopAPI())
	t.Cleanup(func() {
		if _, ok := cluster.Process(lab.ControlPlane, "kube-apiserver"); ok {
			_ = cluster.StartAPI(context.Background()) // it may run already
		}
	})
	time.Sleep(time.Duration(times(60, 300)) * time.Second)
	if lost := unanswered(o, mark); len(lost) > 0 {
		t.Errorf("%d questions had no answer while the API server was down\n%s", len(lost), o)
	}
	if now := owner(t, o); now != who {
		t.Errorf("%s announces, was %s", now, who)
	}

	must(t, cluster.Cut(t.Context(), who))
	cut := time.Now()
	reply, err := o.WaitOther(bounded(t), cut, macOf(who))
	must(t, err)
	checkFailoverTimes(t, "from the cut to the next answer, without an API server", []time.Duration{reply.Time.Sub(cut)})
	must(t, cluster.Heal(context.Background(), who))
	single(t, o, time.Now(), healBound)

	time.Sleep(time.Duration(times(10, 300)) * time.Second)
	restarts := time.Now()
	must(t, cluster.StartAPI(bounded(t)))
	for range 2 {
		must(t, cluster.StopAPI())
		must(t, cluster.StartAPI(bounded(t)))
		time.Sleep(5 * time.Second)
	}
	if lost := unanswered(o, restarts); len(lost) > 0 {
		t.Errorf("%d questions had no answer while the API server restarted\n%s", len(lost), o)
	}
	if n := len(o.Announcements(restarts.Add(6*time.Second), time.Now())); n > 6 {
		t.Errorf("%d gratuitous frames while nothing moved", n)
	}
	if now := owner(t, o); now != who {
		t.Errorf("%s announces, was %s", now, who)
	}
	keepCCMs(t) // the leader has lost its Lease, and ended
	whole(t)
}

// The owner is briefly cut off from its peers and the API server, with its interface up. Afterwards
// one node owns the address, and sends a new gratuitous ARP.
func TestOwnerAnnouncesAgainAfterAPartition(t *testing.T) {
	atRest(t)
	_, a, o := serving(t, "partitioned")
	who := owner(t, o)
	must(t, cluster.CutPeers(t.Context(), who))
	must(t, cluster.CutAPI(t.Context(), who))
	time.Sleep(8 * time.Second)
	healed := time.Now()
	must(t, cluster.Heal(context.Background(), who))
	// Until the members meet again, the successor answers alone: the owner gave way.
	whole(t)
	time.Sleep(time.Second) // single looks back that far
	now := single(t, o, healed, healBound)

	eventuallyWithin(t, healBound, now+" to announce after the heal", func(context.Context) error {
		macs := map[string]bool{}
		for _, announced := range o.Announcements(healed, time.Now()) {
			macs[cluster.HostOf(announced.MAC)] = true
		}
		if !macs[now] {
			return fmt.Errorf("those who did: %v", macs)
		}
		return nil
	})
	eventuallyWithin(t, 2*healBound, "the client to use "+now, func(ctx context.Context) error {
		if _, err := cluster.Get(ctx, lab.Client, "http://"+a.String()+"/"); err != nil {
			return err
		}
		out, err := cluster.Output(ctx, lab.Client, "ip", "neighbour", "show", "to", a.String())
		if err == nil && !strings.Contains(out, macOf(now)) {
			err = fmt.Errorf("its neighbour table says %s", out)
		}
		return err
	})
}

func macOf(host string) string {
	h, err := cluster.Host(host)
	if err != nil {
		return err.Error()
	}
	return h.MAC
}

// A policy Cluster Service is announced also from nodes without endpoints.
func TestClusterPolicyNeedsNoEndpointOnTheNode(t *testing.T) {
	atRest(t)
	restrict := document + "advertisements:\n- name: edge\n  nodeSelector: kubernetes.io/hostname=n1\n  layer2: {}\n"
	t.Cleanup(func() {
		must(t, installed.Configure(context.Background(), document))
	})
	must(t, installed.Configure(bounded(t), restrict))
	inForce(t, restrict)
	serve(t, "cluster-policy", "web", "n2", "n3")
	a := address(t, create(t, lab.LoadBalancer("cluster-policy", "web", "web")))
	o := watch(t, a)
	time.Sleep(time.Second)
	if who := owner(t, o); who != "n1" {
		t.Errorf("%s announces, want n1", who)
	}
	reachable(t, a)
}

// Without any configuration a node's own address is never answered for.
func TestNodeAddressIsNeverAnnounced(t *testing.T) {
	atRest(t)
	serve(t, "node-address", "web")
	s := create(t, lab.LoadBalancer("node-address", "web", "web"))
	address(t, s)
	victim := cluster.Nodes()[1]
	o := look(t, victim.IPv4)
	mark := time.Now()
	must(t, cluster.SetIngress(bounded(t), s, victim.IPv4))
	time.Sleep(5 * time.Second)
	for _, mac := range o.MACs(mark, time.Now()) {
		if mac != victim.MAC {
			t.Errorf("%s answered for the address of %s", cluster.HostOf(mac), victim.Name)
		}
	}
	for _, announced := range o.Announcements(mark, time.Now()) {
		if announced.MAC != victim.MAC {
			t.Errorf("%s announced the address of %s", cluster.HostOf(announced.MAC), victim.Name)
		}
	}
}

// ARP requests still get replies long after the initial gratuitous ARPs.
func TestRequestsAreAnsweredForEver(t *testing.T) {
	atRest(t)
	_, a, o := serving(t, "repeated")
	mark := time.Now()
	until := mark.Add(time.Duration(times(20, 900)) * time.Second)
	for time.Now().Before(until) {
		_, err := cluster.Run(bounded(t), lab.Client, "ip", "neighbour", "flush", "to", a.String())
		must(t, err)
		_, err = cluster.Get(bounded(t), lab.Client, "http://"+a.String()+"/")
		must(t, err)
		time.Sleep(5 * time.Second)
	}
	if lost := unanswered(o, mark); len(lost) > 0 {
		t.Errorf("%d questions had no answer\n%s", len(lost), o)
	}
}

// The announcer's service account may patch only the status of Services. See also
// TestAnnouncersAccountCanChangeOneConditionOnly.
func TestAnnouncerCannotWriteServices(t *testing.T) {
	out, err := cluster.Kubectl(bounded(t), "auth", "can-i", "patch", "services", "--as", "system:serviceaccount:kube-system:announcer")
	if err == nil || !strings.Contains(out, "no") {
		t.Errorf("kubectl auth can-i says %q", out)
	}
}
