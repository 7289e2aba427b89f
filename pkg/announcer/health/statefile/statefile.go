// Package statefile persists an announcer's history in a small file on the host, so that package
// settling can account for earlier crashes, and can tell a boot from a restart. Save and SaveBoot store
// what the next Open reads. Read statefile.go first; format.go reads and writes the file.
package statefile

import (
	"context"
	"log/slog"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/settling"
)

// File is one node's state file. If the file is lost, or cannot be read or written, the node has no
// history and the announcer keeps running.
type File struct {
	path    string
	log     *slog.Logger
	newest  document      // as read, with all changes since
	pending chan document // capacity 1: the newest version that is not written yet
}

// Open returns the state file at path and the history stored in it. A read error is logged, and
// yields an empty history. An empty path disables persistence.
func Open(path string, log *slog.Logger) (*File, settling.History) {
	d, err := load(path)
	if err != nil {
		log.Warn("cannot read this node's state file, starting a new one", "file", path, "err", err)
	}
	return &File{path, log, d, make(chan document, 1)}, d.Events
}

// Boot returns the record of the node's last boot.
func (f *File) Boot() settling.BootRecord { return f.newest.Boot }

// Save queues history for Run to write. It does not block, and must not be called concurrently
// with itself, Boot or SaveBoot.
func (f *File) Save(history settling.History) {
	f.newest.Events = history
	f.queue()
}

// SaveBoot is like Save, for the record of the node's last boot.
func (f *File) SaveBoot(boot settling.BootRecord) {
	f.newest.Boot = boot
	f.queue()
}

// queue passes the newest version to Run, in place of a version that is still pending.
func (f *File) queue() {
	select {
	case <-f.pending:
	default:
	}
	f.pending <- f.newest
}

// Run writes each queued version until ctx is done, and then writes any pending version. It
// logs write errors, and always returns nil.
func (f *File) Run(ctx context.Context) error {
	failing := false // the last write failed, and was logged
	for ctx.Err() == nil || len(f.pending) > 0 {
		select {
		case <-ctx.Done():
		case d := <-f.pending:
			err := store(f.path, d)
			if err != nil && !failing {
				f.log.Warn("cannot write this node's state file, so a restart will lose its history", "file", f.path, "err", err)
			}
			failing = err != nil
		}
	}
	return nil
}
