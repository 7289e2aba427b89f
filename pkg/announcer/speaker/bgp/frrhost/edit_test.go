package frrhost_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/wire"
)

// stallingVtysh wraps the vtysh of FRR 8.4. It applies a file up to the line that opens a session,
// and any remaining settings 4 s later.
const stallingVtysh = `#!/bin/sh
real="` + wire.FRRDir + `/vtysh $1 $2 $3 $4"
shift 4
[ "$1" = -f ] || exec $real "$@"
opens='/^no neighbor .* shutdown$/'
sed "${opens}q" "$2" | $real -f /dev/stdin
rest=$(sed "1,${opens}d" "$2" | grep -vx exit) || exit 0
sleep 4
printf 'router bgp 64500\n%s\n' "$rest" | $real -f /dev/stdin
`

func TestEditedPeerReopensWithAllItsNewSettings(t *testing.T) {
	t.Parallel()
	node, router := nodeAndRouter(t, wire.FRRDir)
	router.frr(routerWith(acceptsNode))
	node.frr("")
	node.library = node.volumes("bin")[0]
	if err := os.WriteFile(filepath.Join(node.library, "vtysh"), []byte(stallingVtysh), 0o755); err != nil {
		t.Fatal(err)
	}
	node.reloader()
	s, _ := node.speaker()
	s.Set(loadPeerings(t, activePeer))
	node.waitPeer(s, "tor", 1)
	s.Set(loadPeerings(t, activePeer+", gracefulRestart: 60s"))
	node.eventually(func() error {
		if x := session(s, "tor"); x.TimesEstablished < 2 {
			return fmt.Errorf("the session has come up %d times", x.TimesEstablished)
		}
		return nil
	})
	node.waitPeer(s, "tor", 1)
	if x, got := session(s, "tor"), router.side("192.0.2.11"); !x.Restarting || got.Connections != 2 {
		t.Errorf("graceful restart: %t, and the router has %+v", x.Restarting, got)
	}
}
