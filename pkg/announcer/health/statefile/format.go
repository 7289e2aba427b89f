package statefile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/settling"
)

const (
	// version is the version of the file format. Readers reject any other.
	version = 1

	// maxFileSize is larger than the encoding of the longest history.
	maxFileSize = 64 << 10
)

// document is the JSON structure of the file.
type document struct {
	Version int              `json:"version"`
	Events  settling.History `json:"events"`
}

// load reads the history from a file. It returns nil and no error if path is empty or the file does
// not exist.
func load(path string) (settling.History, error) {
	if path == "" {
		return nil, nil
	}
	file, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(io.LimitReader(file, maxFileSize+1))
	err = errors.Join(err, file.Close())
	if err != nil {
		return nil, fmt.Errorf("read: %w", err)
	}
	if len(text) > maxFileSize {
		return nil, fmt.Errorf("it has more than %d bytes", maxFileSize)
	}
	return parse(text)
}

// parse decodes the contents of a state file, and rejects unknown versions.
func parse(text []byte) (settling.History, error) {
	var d document
	if err := json.Unmarshal(text, &d); err != nil {
		return nil, fmt.Errorf("parse: %w", err)
	}
	if d.Version != version {
		return nil, fmt.Errorf("it has version %d, this release reads %d", d.Version, version)
	}
	return d.Events, nil
}

// store writes history to path atomically, so that a host crash leaves either the old file or the
// new one. A leftover temporary file is overwritten. It does nothing if path is empty.
func store(path string, history settling.History) error {
	if path == "" {
		return nil
	}
	text, err := json.Marshal(document{version, history})
	if err != nil {
		return fmt.Errorf("encode: %w", err)
	}
	next := path + ".tmp"
	if err := write(next, append(text, '\n')); err != nil {
		return err
	}
	if err := os.Rename(next, path); err != nil {
		return err
	}
	return syncDir(filepath.Dir(path))
}

// write writes a file and syncs it to disk.
func write(path string, text []byte) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o644)
	if err != nil {
		return err
	}
	_, err = file.Write(text)
	if err == nil {
		err = file.Sync()
	}
	return errors.Join(err, file.Close())
}

// syncDir syncs a directory to disk, which makes a rename in it durable.
func syncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
