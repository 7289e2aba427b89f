// Package statefile persists an announcer's history in a small file on the host, so that package
// settling can account for earlier crashes after a restart. Save stores a settling.History, and the
// next Open returns it. Read statefile.go first; format.go reads and writes the file.
package statefile

import (
	"context"
	"log/slog"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/settling"
)

// File is one node's state file. If the file is lost, or cannot be read or written, the node counts
// as new and the announcer keeps running.
type File struct {
	path    string
	log     *slog.Logger
	pending chan settling.History // capacity 1: the newest history that is not written yet
}

// Open returns the state file at path and the history stored in it. A read error is logged, and
// yields an empty history. An empty path disables persistence.
func Open(path string, log *slog.Logger) (*File, settling.History) {
	history, err := load(path)
	if err != nil {
		log.Warn("cannot read this node's state file, starting a new one", "file", path, "err", err)
	}
	return &File{path, log, make(chan settling.History, 1)}, history
}

// Save queues history for Run to write. It does not block, and must not be called concurrently.
func (f *File) Save(history settling.History) {
	// Only the newest history matters, so it replaces one that is still pending.
	select {
	case <-f.pending:
	default:
	}
	f.pending <- history
}

// Run writes each history queued by Save until ctx is done, and then writes any pending history. It
// logs write errors, and always returns nil.
func (f *File) Run(ctx context.Context) error {
	failing := false // the last write failed, and was logged
	for ctx.Err() == nil || len(f.pending) > 0 {
		select {
		case <-ctx.Done():
		case history := <-f.pending:
			err := store(f.path, history)
			if err != nil && !failing {
				f.log.Warn("cannot write this node's state file, so a restart will lose its history", "file", f.path, "err", err)
			}
			failing = err != nil
		}
	}
	return nil
}
