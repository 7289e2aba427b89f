package journal

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
)

// Each journal in testdata was written by the release in its name. Never edit one.
func TestJournalsOfEarlierReleasesAreReadWhole(t *testing.T) {
	for name, want := range map[string]string{
		"v0.2.0.journal": "up n1, configuration, down n3 announcer lost, drain n2, stand-in n3 n2, conflict n2, down n3 machine silent, " +
			"undrain n2, move n3 n2 machine silent, conflict-ended n2, down n1 announcer stopped, up n1, up n3, up n1",
		"v0.7.0.journal": "up n1, configuration, session-down n1, session-down n1, session-up n1, session-removed n1, no-route no BGP session, " +
			"no-route-ended no BGP session, configuration, down n3 machine silent, move n3 n2 machine silent, up n1",
	} {
		t.Run(name, func(t *testing.T) {
			stored, err := os.ReadFile(filepath.Join("testdata", name))
			if err != nil {
				t.Fatal(err)
			}
			var log bytes.Buffer
			j := Open(Options{Node: "n1", File: filepath.Join("testdata", name), Log: slog.New(slog.NewTextHandler(&log, nil))})
			if got := served(t, j, ""); got != want || log.Len() > 0 {
				t.Errorf("got  %s\nwant %s\nlog: %s", got, want, &log)
			}
			// The lines are encoded from the parsed entries, so a field that was not read is missing.
			if rewritten := join(j.lines); !bytes.HasPrefix(rewritten, stored) {
				t.Errorf("the entries have become\n%s", rewritten)
			}
		})
	}
}
