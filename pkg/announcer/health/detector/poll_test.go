package detector

import (
	"fmt"
	"testing"
	"time"
)

// A backup pings an owner as soon as a watcher reports it. Some backups in the minority watch only
// hosts on their own side, so only a poll reveals the partition in time.
func TestBackupInAMinorityDeclaresNoOwnerDead(t *testing.T) {
	for _, size := range []struct{ minority, all int }{{29, 60}, {90, 200}} {
		t.Run(fmt.Sprint(size.minority, " of ", size.all), func(t *testing.T) {
			inLAN(t, size.all, func(l *simLAN) {
				minority, majority := l.hosts[:size.minority], l.hosts[size.minority:]
				apart := map[*simHost]bool{}
				for i, h := range minority {
					apart[h] = true
					h.self.backupFor = map[string]bool{majority[i].name: true}
				}
				l.cut = func(a, b *simHost) bool { return apart[a] != apart[b] }
				for range 100 {
					l.run(10 * time.Millisecond)
					for _, h := range minority {
						if dead := h.countHosts(func(c *hostRecord) bool { return c.state == Dead }); dead > 0 {
							t.Fatalf("%s has declared %d hosts dead", h.name, dead)
						}
					}
				}
			})
		})
	}
}
