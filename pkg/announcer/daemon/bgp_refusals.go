package daemon

import (
	"errors"
	"io/fs"
	"log/slog"
	"net/netip"
	"os"
)

// refusalFiles implements bgp.Refusals by an empty file for each router, beside the state file.
type refusalFiles struct {
	stateFile string // empty: nothing is stored
	log       *slog.Logger
}

func (r refusalFiles) path(router netip.Addr) string {
	return r.stateFile + ".hold-time-refused." + router.String()
}

// Has implements bgp.Refusals.
func (r refusalFiles) Has(router netip.Addr) bool {
	if r.stateFile == "" {
		return false
	}
	_, err := os.Stat(r.path(router))
	return err == nil
}

// Set implements bgp.Refusals.
func (r refusalFiles) Set(router netip.Addr, refused bool) {
	if r.stateFile == "" {
		return
	}
	if refused {
		if err := os.WriteFile(r.path(router), nil, 0o600); err != nil {
			r.log.Warn("cannot store that a router refuses the default hold time, so a restart may drop routes; set holdTime", "err", err)
		}
		return
	}
	if err := os.Remove(r.path(router)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		r.log.Warn("cannot forget that a router has refused the default hold time", "err", err)
	}
}
