package sanitize

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func TestLongValuesAreShortened(t *testing.T) {
	for text, want := range map[string]string{
		strings.Repeat("x", 80):     strings.Repeat("x", 80),
		strings.Repeat("é", 80):     strings.Repeat("é", 80),
		strings.Repeat("é", 40_000): strings.Repeat("é", 80) + "...",
	} {
		if got := Short(text); got != want {
			t.Errorf("%d bytes become %q", len(text), got)
		}
	}
	if got := Quote("a\x1b[31m\u202e\n"); got != `"a\x1b[31m\u202e\n"` {
		t.Errorf("got %s", got)
	}
}

func TestACutTextFitsAndIsValid(t *testing.T) {
	for _, text := range []string{strings.Repeat("x", 101), strings.Repeat("é", 60), strings.Repeat("\x80", 200)} {
		for most := 3; most <= 100; most++ {
			if got := Cut(text, most); len(got) > most || !utf8.ValidString(got) || !strings.HasSuffix(got, "...") {
				t.Fatalf("%d bytes for %d: %q", len(got), most, got)
			}
		}
	}
	if got := Cut("short", 5); got != "short" {
		t.Errorf("got %q", got)
	}
}

func TestLineEscapesControlCharacters(t *testing.T) {
	for text, want := range map[string]string{
		"\x1b[2Jgone":            `\u001b[2Jgone`,
		"one\ntwo\r":             `one\ntwo\u000d`,
		"a\tb":                   `a\tb`,
		"pay \u202eecila\u202c":  `pay \u202eecila\u202c`,
		"\u009b31m, \x9b31m\x7f": `\u009b31m, ` + "\ufffd" + `31m\u007f`,
		"käse 한 👩‍🌾 א\u00a0":     "käse 한 👩‍🌾 א\u00a0",
	} {
		if got := Line(text); got != want {
			t.Errorf("%q becomes %s", text, got)
		}
	}
}

func TestWriterKeepsCharactersThatComeInPieces(t *testing.T) {
	const text = "é한👩\x1b[0m\u202e\tok\n"
	var b strings.Builder
	w := NewWriter(&b)
	for i := range len(text) {
		if n, err := w.Write([]byte(text[i : i+1])); n != 1 || err != nil {
			t.Fatal(n, err)
		}
	}
	if want := "é한👩" + `\u001b[0m\u202e` + "\tok\n"; b.String() != want {
		t.Errorf("got %q", b.String())
	}
	if Raw(w) != &b || Raw(&b) != &b {
		t.Error("what is behind a writer is not found")
	}
}
