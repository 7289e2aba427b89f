// Package statefile keeps the history of a node's announcer in a small file on the host, so that
// package settling knows of earlier crashes after a restart. A settling.History goes in with Save,
// and comes out of the next Open. Read statefile.go first; format.go reads and writes the file.
package statefile

import (
	"context"
	"log/slog"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/settling"
)

// File is one node's state file, which the log calls its record. If the file is lost, or cannot be
// read or written, the node counts as new and the announcer keeps running.
type File struct {
	path    string
	log     *slog.Logger
	pending chan settling.History // capacity 1: the newest history that is not written yet
}

// Open returns the file at a path and the history in it. With an empty path nothing is
// remembered over a restart.
func Open(path string, log *slog.Logger) (*File, settling.History) {
	history, err := load(path)
	if err != nil {
		log.Warn("cannot read this node's record, starting a new one", "file", path, "err", err)
	}
	return &File{path, log, make(chan settling.History, 1)}, history
}

// Save has Run write a history. It does not block, and is for one goroutine at a time.
func (f *File) Save(history settling.History) {
	// Only the newest history matters, so it replaces one that is still pending.
	select {
	case <-f.pending:
	default:
	}
	f.pending <- history
}

// Run writes what is saved until ctx ends, and what is still pending then.
func (f *File) Run(ctx context.Context) error {
	failing := false // the last write failed, and the log has said so
	for ctx.Err() == nil || len(f.pending) > 0 {
		select {
		case <-ctx.Done():
		case history := <-f.pending:
			err := store(f.path, history)
			if err != nil && !failing {
				f.log.Warn("cannot write this node's record, so a restart will forget its history", "file", f.path, "err", err)
			}
			failing = err != nil
		}
	}
	return nil
}
