package journal

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/report/debugapi"
)

// load returns the valid entries in the last maxBytes of the journal file at path. intact reports
// whether the whole file was read and is valid. A missing file counts as empty and intact.
func load(path string) (entries []debugapi.Entry, intact bool, err error) {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, true, nil
	case err != nil:
		return nil, false, err
	case !info.Mode().IsRegular():
		return nil, false, errors.New("not a regular file")
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, false, err
	}
	text, err := io.ReadAll(io.NewSectionReader(file, max(0, info.Size()-maxBytes), maxBytes))
	intact = err == nil && info.Size() <= maxBytes
	for line := range bytes.Lines(text) {
		e, ok := parse(line)
		if ok {
			entries = append(entries, e)
		}
		intact = intact && ok && bytes.HasSuffix(line, []byte("\n"))
	}
	return entries, intact, errors.Join(err, file.Close())
}

func parse(line []byte) (e debugapi.Entry, ok bool) {
	err := json.Unmarshal(line, &e)
	return e, err == nil && e.Kind != "" && !e.Time.IsZero()
}

// store appends lines[stored:] to the file at path, which already contains the first stored lines.
// If stored is negative, it atomically replaces the file with all lines. It does nothing if path is
// empty.
func store(path string, lines []line, stored int) error {
	switch {
	case path == "" || stored == len(lines):
		return nil
	case stored >= 0:
		return write(path, os.O_APPEND, lines[stored:])
	}
	if err := write(path+".tmp", os.O_TRUNC, lines); err != nil {
		return err
	}
	return os.Rename(path+".tmp", path)
}

// write writes lines to the file at path and syncs it. mode is os.O_APPEND or os.O_TRUNC.
func write(path string, mode int, lines []line) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|mode, 0o600)
	if err != nil {
		return err
	}
	if _, err = file.Write(join(lines)); err == nil {
		err = file.Sync()
	}
	return errors.Join(err, file.Close())
}

func join(lines []line) (text []byte) {
	for _, l := range lines {
		text = append(text, l.text...)
	}
	return text
}
