package statefile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/settling"
)

const (
	// version is the version of the file format. Readers reject any other.
	version = 1

	// maxFileSize is larger than the encoding of the longest history.
	maxFileSize = 64 << 10
)

// document is the JSON structure of the file. Readers ignore unknown keys.
type document struct {
	Version int                 `json:"version"`
	Events  settling.History    `json:"events"`
	Boot    settling.BootRecord `json:"boot,omitzero"`
}

// load reads a state file. It returns no error if path is empty or the file does not exist.
func load(path string) (document, error) {
	if path == "" {
		return document{}, nil
	}
	file, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		// The node is new, unless earlier announcers were unable to create the file.
		writable := unix.Access(filepath.Dir(path), unix.W_OK) == nil
		return document{Boot: settling.BootRecord{Waiting: writable}}, nil
	}
	if err != nil {
		return document{}, err
	}
	text, err := io.ReadAll(io.LimitReader(file, maxFileSize+1))
	err = errors.Join(err, file.Close())
	if err != nil {
		return document{}, fmt.Errorf("read: %w", err)
	}
	if len(text) > maxFileSize {
		return document{}, fmt.Errorf("it has more than %d bytes", maxFileSize)
	}
	return parse(text)
}

// parse decodes the contents of a state file, and rejects unknown versions.
func parse(text []byte) (document, error) {
	var d document
	if err := json.Unmarshal(text, &d); err != nil {
		return document{}, fmt.Errorf("parse: %w", err)
	}
	if d.Version != version {
		return document{}, fmt.Errorf("it has version %d, this release reads %d", d.Version, version)
	}
	return d, nil
}

// store writes d to path atomically, so that a host crash leaves either the old file or the
// new one. A leftover temporary file is overwritten. It does nothing if path is empty.
func store(path string, d document) error {
	if path == "" {
		return nil
	}
	d.Version = version
	text, err := json.Marshal(d)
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
