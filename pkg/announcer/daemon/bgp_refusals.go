package daemon

import (
	"errors"
	"io/fs"
	"log/slog"
	"net/netip"
	"os"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/speaker/bgp"
)

// refusalFiles implements bgp.Refusals. It persists each refusal by a router as an empty marker
// file next to the state file.
type refusalFiles struct {
	stateFile string // if empty, nothing is stored
	log       *slog.Logger
}

func (r refusalFiles) path(router netip.Addr, kind bgp.Refusal) string {
	return r.stateFile + "." + string(kind) + "." + router.String()
}

// Has reports whether a marker file records this kind of refusal by the BGP router.
func (r refusalFiles) Has(router netip.Addr, kind bgp.Refusal) bool {
	if r.stateFile == "" {
		return false
	}
	_, err := os.Stat(r.path(router, kind))
	return err == nil
}

// Set creates the marker file for this kind of refusal by the BGP router, or removes it if refused
// is false. Failures are only logged.
func (r refusalFiles) Set(router netip.Addr, kind bgp.Refusal, refused bool) {
	if r.stateFile == "" {
		return
	}
	if refused {
		if err := os.WriteFile(r.path(router, kind), nil, 0o600); err != nil {
			r.log.Warn("cannot store a BGP router's refusal, so a restart may drop routes; set holdTime or gracefulRestart", "refusal", kind, "err", err)
		}
		return
	}
	if err := os.Remove(r.path(router, kind)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		r.log.Warn("cannot delete a BGP router's stored refusal", "refusal", kind, "err", err)
	}
}
