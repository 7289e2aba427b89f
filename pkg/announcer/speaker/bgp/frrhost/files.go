package frrhost

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/internal/input"
)

// The files in the shared directory. Changing a name is an API change.
const (
	confFile   = "frr.conf"
	newFile    = ".frr.conf.new" // temporary; renamed to confFile
	resultFile = "result.json"
	stateFile  = "state.json"
)

// result is the outcome of applying a configuration, as written by reload.py.
type result struct {
	Hash  string `json:"hash"`  // SHA-256 of the file
	Error string `json:"error"` // empty on success
}

// frrState is the state of FRR's sessions, as written by reload.py.
type frrState struct {
	At    float64                               `json:"at"`    // seconds since 1970
	Error string                                `json:"error"` // why FRR could not be queried
	BGP   map[string]map[string]json.RawMessage `json:"bgp"`   // by VRF, then by neighbour

	// Version is FRR's release, such as 8.4.4. It may be empty, because a host keeps its copy of
	// reload.py through upgrades.
	Version string `json:"version"`

	// Sidecar is nil for FRR on the host, and with a copy of reload.py that does not report it.
	Sidecar *sidecarState `json:"sidecar"`
}

func (s frrState) age(now time.Time) time.Duration {
	return now.Sub(time.UnixMilli(int64(s.At * 1000)))
}

func hashOf(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])
}

// readConf returns the contents of frr.conf in dir, or "" if the file does not exist.
func readConf(dir string) (string, error) {
	text, err := os.ReadFile(filepath.Join(dir, confFile))
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("read FRR's configuration: %w", err)
	}
	return string(text), nil
}

// writeConf atomically replaces frr.conf in dir. The file contains passwords, so only root may read
// it, and the temporary file is always created anew. The temporary file has a fixed name, so
// repeated errors have the same text and crashes do not accumulate files.
func writeConf(dir, text string) error {
	name := filepath.Join(dir, newFile)
	if err := os.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("write FRR's configuration: %w", err)
	}
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("write FRR's configuration: %w", err)
	}
	_, err = f.WriteString(text)
	err = errors.Join(err, f.Sync(), f.Close())
	if err == nil {
		err = os.Rename(name, filepath.Join(dir, confFile))
	}
	if err != nil {
		return fmt.Errorf("write FRR's configuration: %w", errors.Join(err, os.Remove(name)))
	}
	return nil
}

// maxFileSize limits how much is read from a file that reload.py writes. It is a thousand times the
// size of one session's state.
const maxFileSize = 16 << 20

// read decodes one of the JSON files that reload.py writes. A missing file is not an error, and
// leaves into unchanged.
func read[T any](dir, name string, into *T) error {
	text, err := input.Read(filepath.Join(dir, name), nil, maxFileSize)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("read FRR's state: %w", err)
	}
	var fresh T // decoding over the previous value would keep the keys that the file no longer has
	if err := json.Unmarshal(text, &fresh); err != nil {
		return fmt.Errorf("read %s: %w", name, err)
	}
	*into = fresh
	return nil
}
