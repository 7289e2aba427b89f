package detector

import "testing"

// D is alive, but the path between B and D is broken, so B reports D. A reaches neither C nor D, so
// A itself may be at fault. It must not treat B's report as a confirmation.
func TestNodeThatMissesHalfOfTheHostsDeclaresNoneDead(t *testing.T) {
	broken := map[string]bool{"A-C": true, "A-D": true, "B-D": true}
	inLAN(t, 4, func(l *simLAN) {
		l.cut = func(a, b *simHost) bool { return broken[a.name+"-"+b.name] }
		l.want(grace, "A B C D")
	})
}
