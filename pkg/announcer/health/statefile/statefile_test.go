package statefile

import (
	"bytes"
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/announcer/health/settling"
)

const settle = 30 * time.Second

var (
	noon    = time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)
	started = settling.History{{At: noon, Kind: settling.Start}}
	stopped = started.With(settling.Event{At: noon.Add(time.Hour), Kind: settling.Stop})
)

// live simulates one process that opens the state file, saves some histories and exits. It returns
// the history that it found, and its log.
func live(t *testing.T, path string, saves ...settling.History) (found settling.History, logged string) {
	var log bytes.Buffer
	synctest.Test(t, func(t *testing.T) {
		var r *File
		r, found = Open(path, slog.New(slog.NewTextHandler(&log, nil)))
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- r.Run(ctx) }()
		for _, h := range saves {
			synctest.Wait()
			r.Save(h)
		}
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return found, log.String()
}

func TestLastHistoryIsFoundAfterARestart(t *testing.T) {
	path := filepath.Join(t.TempDir(), "record")
	live(t, path)
	if _, err := os.Stat(path); !os.IsNotExist(err) {
		t.Errorf("there is a file though nothing was saved: %v", err)
	}
	live(t, path, started, stopped)
	if found, log := live(t, path); !slices.Equal(found, stopped) || log != "" {
		t.Errorf("found %v, logged %q", found, log)
	}
}

func TestFileKeepsItsFormat(t *testing.T) {
	path := filepath.Join(t.TempDir(), "record")
	if err := store(path, document{}); err != nil { // so that the node is not new
		t.Fatal(err)
	}
	live(t, path, stopped)
	const want = `{"version":1,"events":[{"at":"2026-11-30T12:00:00Z","kind":"start"},{"at":"2026-11-30T13:00:00Z","kind":"stop"}]}` + "\n"
	if got, err := os.ReadFile(path); err != nil || string(got) != want {
		t.Errorf("wrote %s, %v", got, err)
	}
}

// Every release has written this format.
func TestStoredFileIsRead(t *testing.T) {
	path := filepath.Join(t.TempDir(), "record")
	const text = `{"version":1,"events":[{"at":"2026-11-30T12:00:00Z","kind":"start"},{"at":"2026-11-30T13:00:00Z","kind":"stop"},` +
		`{"at":"2026-11-30T14:00:00Z","kind":"death"}]}`
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	want := stopped.With(settling.Event{At: noon.Add(2 * time.Hour), Kind: settling.Death})
	if found, log := live(t, path); !slices.Equal(found, want) || log != "" {
		t.Errorf("found %v, logged %q", found, log)
	}
}

func TestBootAndHistoryDoNotOverwriteEachOther(t *testing.T) {
	path := filepath.Join(t.TempDir(), "record")
	live(t, path, started)
	boot := settling.BootRecord{Boot: settling.Boot{ID: "b1", NodeUID: "u1"}, Waiting: true}
	f, _ := Open(path, slog.Default())
	f.SaveBoot(boot)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if err := f.Run(ended); err != nil {
		t.Fatal(err)
	}
	if found, _ := live(t, path, stopped); !slices.Equal(found, started) {
		t.Errorf("after SaveBoot the history is %v", found)
	}
	if f, _ := Open(path, slog.Default()); f.Boot() != boot {
		t.Errorf("after Save the boot is %+v", f.Boot())
	}

	// Earlier releases require version 1, and ignore the last key.
	const want = `{"version":1,"events":[{"at":"2026-11-30T12:00:00Z","kind":"start"},{"at":"2026-11-30T13:00:00Z","kind":"stop"}],` +
		`"boot":{"id":"b1","nodeUID":"u1","waiting":true}}` + "\n"
	if got, err := os.ReadFile(path); err != nil || string(got) != want {
		t.Errorf("wrote %s, %v", got, err)
	}
}

// Otherwise every restart would delay the node's routes.
func TestOnlyAFileThatCanBeCreatedMarksANewNode(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"without-boot": `{"version":1,"events":[]}`, "damaged": "{"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for path, isNew := range map[string]bool{
		filepath.Join(dir, "record"):            true,
		filepath.Join(dir, "without-boot"):      false,
		filepath.Join(dir, "damaged"):           false,
		filepath.Join(dir, "missing", "record"): false,
		"":                                      false,
	} {
		if f, _ := Open(path, slog.New(slog.DiscardHandler)); f.Boot() != (settling.BootRecord{Waiting: isNew}) {
			t.Errorf("%q yields %+v", path, f.Boot())
		}
	}
}

func TestSaveDoesNotWaitForTheDisk(t *testing.T) {
	r, _ := Open("", slog.Default())
	r.Save(started)
	r.Save(stopped)
	if pending := <-r.pending; !slices.Equal(pending.Events, stopped) {
		t.Errorf("%v is pending", pending)
	}
}

// With any invalid file, the node logs a warning, has no history, and then writes a valid file.
func TestUselessFilesAreNoObstacle(t *testing.T) {
	for what, text := range map[string]string{
		"empty":          "",
		"garbage":        "\x00\x01\x02",
		"half a file":    `{"version":1,"events":[{"at":"2026-11-30T12:00:00Z","kind":"sta`,
		"later version":  `{"version":2,"events":[]}`,
		"endless":        strings.Repeat(" ", maxFileSize+1),
		"strange events": `{"version":1,"events":[{"at":"noon","kind":"start"}]}`,
	} {
		t.Run(what, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "record")
			for file, text := range map[string]string{path: text, path + ".tmp": "the rest of an attempt"} {
				if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			if found, log := live(t, path, started); len(found) > 0 || !strings.Contains(log, "cannot read") {
				t.Errorf("found %v, logged %q", found, log)
			}
			if found, _ := live(t, path); !slices.Equal(found, started) {
				t.Errorf("the next record has %v", found)
			}
			if left, err := os.ReadDir(filepath.Dir(path)); err != nil || len(left) != 1 {
				t.Errorf("left behind: %v, %v", left, err)
			}
		})
	}
}

func TestMissingDirectoryIsLoggedOnce(t *testing.T) {
	if _, log := live(t, filepath.Join(t.TempDir(), "missing", "record"), started, stopped); strings.Count(log, "cannot write") != 1 {
		t.Errorf("logged:\n%s", log)
	}
}

func TestEmptyPathWritesNothing(t *testing.T) {
	t.Chdir(t.TempDir())
	_, log := live(t, "", started)
	if files, err := os.ReadDir("."); log != "" || err != nil || len(files) > 0 {
		t.Errorf("logged %q, wrote %v, %v", log, files, err)
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(`{"version":1,"events":[{"at":"2026-11-30T12:00:00Z","kind":"start"}]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		d, err := parse(text)
		if err != nil {
			return
		}
		now := time.Now()
		if wait := d.Events.Sane(now).Wait(now, settle); wait < settle || wait > time.Hour {
			t.Errorf("settles for %s", wait)
		}
	})
}
