package l2

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/plan"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// sightingScene is a claim that has finished its rounds of announcements 5 s ago. Its timers do not
// fire, because the test runs on the loop goroutine.
type sightingScene struct {
	*claim
	s   *Speaker
	now time.Time
}

func (s *sightingScene) String() string {
	text := map[phase]string{probing: "probes", deferred: "defers", announcing: "announces", yielding: "yields", released: "released", dropped: "dropped"}[s.phase()]
	if s.in(announcing) && !s.refreshing() {
		kind := map[bool]string{true: "probe", false: "round"}[s.sequence[s.next].kind == probe]
		text += fmt.Sprintf(", %s in %s", kind, s.queueEntry.due.Sub(s.now))
	}
	for _, c := range s.s.conflicts() {
		text += ", " + map[ConflictCause]string{ForeignHost: "host", KernelAnswers: "kernel", MemberAnnounces: "member", OtherProgram: "program"}[c.Cause]
		if c.Spared {
			text += " spared"
		}
	}
	if s.splitBrain.defendedAt.Equal(s.now) {
		text += ", defends"
	}
	return text
}

func TestReactionToASighting(t *testing.T) {
	type step = func(*sightingScene)
	frame := func(by, source mac, announced bool) step {
		return func(s *sightingScene) {
			s.s.handleSighting(s.now, sighting{claim: s.claim, by: by, source: source, announced: announced})
		}
	}
	wait := func(d time.Duration) step {
		return func(s *sightingScene) { s.now = s.now.Add(d); s.s.expireConflicts(s.now) }
	}
	action := func(a plan.Action) step { return func(s *sightingScene) { s.want.Action = a } }
	on := func(e event) step { return func(s *sightingScene) { s.step(s.now, e) } }
	var (
		announces, replies, relayed = frame(winnerMAC, winnerMAC, true), frame(winnerMAC, winnerMAC, false), frame(winnerMAC, foreignMAC, true)
		host, grace                 = frame(foreignMAC, foreignMAC, true), wait(handoverGrace)

		departed   = func(s *sightingScene) { s.want.Departed = []string{"n2"} }
		unplugged  = func(s *sightingScene) { s.want.Unplugged = []string{"n2"} }
		configured = func(s *sightingScene) { s.want.ConfiguredOn = []string{"n2"} }
		agrees     = func(s *sightingScene) { s.want.Agreement.Known = true }
		isolated   = func(s *sightingScene) { s.want.Isolated = true }
		secondMAC  = func(s *sightingScene) {
			s.want.Peers = map[string]string{winnerMAC.String(): "n2", foreignMAC.String(): "n2"}
		}
		off         = func(s *sightingScene) { s.want.Layer2.ConflictDetection = config.ConflictOff }
		quick       = func(s *sightingScene) { s.want.Layer2.GratuitousRefresh = handoverGrace }
		unannounced = func(s *sightingScene) {
			s.want.Unannounced, s.want.Layer2.ConflictDetection, s.takenAt = true, config.ConflictAuto, time.Time{}
		}
		inSubnet   = func(s *sightingScene) { s.link.Prefixes = []netip.Prefix{netip.PrefixFrom(vip, 24)} }
		lateRound  = func(s *sightingScene) { s.next = s.sequence.lastRound(); s.schedule(s.now.Add(3 * time.Second)) }
		refreshes  = func(s *sightingScene) { s.next = s.sequence.refresh(); s.schedule(s.now.Add(time.Second)) }
		recognizes = func(s *sightingScene) { s.s.members.learn(s.now, s.want.Peers); s.s.recognizeMembers(s.now) }
		warn       = func(s *sightingScene) { s.want.Layer2.ConflictDetection = config.ConflictWarn }
		rejoins    = func(s *sightingScene) { s.endSplitBrain() }
	)
	const timeout = 2*time.Minute + time.Second
	for name, c := range map[string]struct {
		steps         []step
		want          string
		notifications int
	}{
		"a host":                                    {[]step{host}, "announces, host, defends", 1},
		"a host, while members are missing":         {[]step{action(plan.ProbeAlways), host}, "announces, host", 1},
		"a host, before it expires":                 {[]step{host, wait(timeout - 1)}, "announces, host", 1},
		"a host expires":                            {[]step{host, wait(timeout)}, "announces", 2},
		"a host, then detection is off":             {[]step{host, grace, off}, "announces", 1},
		"a host expires while detection is off":     {[]step{host, off, wait(timeout), warn}, "announces", 1},
		"a host, after the IP is removed":           {[]step{on(removed), host}, "dropped", 0},
		"a host replies to the probes":              {[]step{action(plan.ProbeThenAnswer), on(started), host}, "defers, host", 1},
		"a host replies while detection is off":     {[]step{off, action(plan.ProbeThenAnswer), on(started), host}, "defers", 1},
		"a host has a new IP":                       {[]step{unannounced, inSubnet, on(started), host}, "defers, host spared", 1},
		"a member replies for a new IP":             {[]step{unannounced, inSubnet, on(started), replies}, "probes", 0},
		"a host, while a new IP is probed":          {[]step{host, grace, unannounced, on(started)}, "probes", 1},
		"a host, while an old IP is probed":         {[]step{host, grace, on(splitBrainLost)}, "probes, host", 1},
		"a host turns out to be a member":           {[]step{host, grace, secondMAC, recognizes}, "announces", 2},
		"a host, just after a member":               {[]step{announces, host}, "announces, round in 2s, host, defends", 1},
		"a host, after the probes":                  {[]step{action(plan.ProbeThenAnswer), host, grace}, "announces, host", 1},
		"a host has a new IP, and a member replies": {[]step{unannounced, inSubnet, on(started), host, replies}, "defers, host spared", 1},
		"two hosts have a new IP":                   {[]step{unannounced, inSubnet, on(started), host, frame(mac{6}, mac{6}, true)}, "defers, host spared, host", 2},
		"a host, then a member rejoins":             {[]step{host, grace, rejoins}, "announces, host", 1},

		"a member announces":                         {[]step{announces}, "announces, round in 2s", 0},
		"a member announces before the last round":   {[]step{lateRound, announces}, "announces, round in 3s", 0},
		"a former member announces":                  {[]step{departed, lateRound, announces}, "announces, round in 5ms", 0},
		"a member replies":                           {[]step{replies}, "announces, probe in 5s", 0},
		"a member announces just before a refresh":   {[]step{refreshes, announces}, "announces, round in 2s", 0},
		"a member announces to an owner that probes": {[]step{action(plan.ProbeThenAnswer), on(started), on(unanswered), refreshes, announces}, "announces, round in 1s", 0},
		"a member replies twice in a handover":       {[]step{replies, wait(time.Second), refreshes, replies}, "announces", 0},
		"a member replies just after it announces":   {[]step{quick, replies, grace, announces, replies}, "announces, round in 2s, member, defends", 1},
		"a member that agrees keeps replying":        {[]step{quick, agrees, replies, grace, replies, recognizes}, "announces, kernel, defends", 1},
		"a member replies before the last round":     {[]step{lateRound, replies}, "announces, round in 3s", 0},
		"a member keeps replying":                    {[]step{quick, replies, grace, replies}, "announces, kernel, defends", 1},
		"a member replies after a new takeover":      {[]step{quick, replies, grace, on(started), lateRound, replies}, "announces, round in 3s", 0},
		"a member replies, then announces":           {[]step{quick, replies, grace, announces}, "announces, round in 2s, member", 1},
		"a member announces, then replies":           {[]step{announces, grace, lateRound, replies}, "announces, round in 3s, member, defends", 1},
		"a member keeps announcing":                  {[]step{quick, replies, grace, announces, wait(gossipDelay), announces}, "announces, round in 1.5s, member, defends", 1},
		"the cause changes":                          {[]step{quick, replies, grace, replies, grace, announces}, "announces, round in 2s, member", 2},
		"an unplugged member replies":                {[]step{unplugged, replies, grace, replies}, "announces", 0},
		"an unplugged member announces":              {[]step{unplugged, announces, grace, lateRound, announces}, "announces, round in 3s, member, defends", 1},
		"a member replies to the probes":             {[]step{on(splitBrainLost), replies, grace, on(reprobeDue), replies}, "defers", 1},

		"a program announces":                   {[]step{configured, announces}, "announces, round in 5ms", 0},
		"a program announces from a second MAC": {[]step{configured, secondMAC, relayed}, "announces, round in 5ms", 0},
		"a program replies":                     {[]step{configured, replies}, "announces, probe in 5s", 0},
		"a program, while detection is off":     {[]step{off, configured, replies, grace, replies}, "announces", 0},
		"a program, during the probes":          {[]step{configured, on(splitBrainLost), announces, grace, announces}, "probes", 0},
		"a program on a node that agrees":       {[]step{agrees, announces, grace, lateRound, announces, replies}, "announces, round in 5ms, program, defends", 1},
		"a kernel on a node that agrees":        {[]step{agrees, on(splitBrainLost), replies, grace, replies}, "defers", 1},
		"a stand-in for a node with a program":  {[]step{configured, relayed}, "announces, round in 2s", 0},
		"the holder turns out to be a program":  {[]step{on(splitBrainLost), replies, configured, replies}, "probes", 1},
		"the successor has a program":           {[]step{configured, action(plan.Yield), on(lost), announces}, "released", 0},
		"the successor replies to a client":     {[]step{action(plan.Yield), on(lost), replies}, "yields", 0},

		"the winner claims the IP":         {[]step{isolated, announces, replies, grace, replies}, "defers", 1},
		"the winner's gossip is not due":   {[]step{isolated, announces, replies, agrees, wait(handoverGrace - 1), replies}, "defers", 1},
		"the winner does not claim the IP": {[]step{isolated, announces, replies, agrees, grace, replies}, "probes", 1},
	} {
		inBubble(t, func(b *bench) {
			disputed(b)
			b.notified()
			var got string
			var notifications int
			must(b.t, b.s.inLoop(b.t.Context(), func() {
				scene := &sightingScene{claim: b.s.links[1].responder(vip).claims[vip], s: b.s, now: time.Now()}
				for _, step := range c.steps {
					step(scene)
				}
				got, notifications = scene.String(), b.notified()
			}))
			if got != c.want || notifications != c.notifications {
				t.Errorf("%s: %q with %d notifications, want %q with %d", name, got, notifications, c.want, c.notifications)
			}
		})
	}
}

func TestConflictsAreSortedAndExpireOneByOne(t *testing.T) {
	inBubble(t, func(b *bench) {
		b.set(own(vip, eth(1)))
		var want []string
		for i := range byte(maxContenders) {
			by := mac{0x06, 0, 0, 0, 0, maxContenders - i}
			want = slices.Insert(want, 0, by.String())
			b.net.deliver(1, announcementOf(vip, by, request))
			b.after(time.Second)
		}
		b.after(2*time.Minute - maxContenders*time.Second)
		for ; len(want) > 0; want = want[:len(want)-1] {
			if got := b.s.Conflicts(); !slices.EqualFunc(got, want, func(c Conflict, by string) bool { return c.MAC == by }) {
				b.t.Fatalf("conflicts %+v, want %v", got, want)
			}
			b.after(time.Second)
		}
		b.s.Close()
		if len(b.s.contested) > 0 || !b.s.expireAt.IsZero() {
			t.Errorf("%d claims are still contested, until %v", len(b.s.contested), b.s.expireAt)
		}
	})
}
