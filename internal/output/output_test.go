package output

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"reflect"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

func TestARowStaysALine(t *testing.T) {
	var b strings.Builder
	Table(&b, "A\tB", []string{"x\ty\nz\tTrue"}, func(row string) string { return row })
	if got := strings.Count(b.String(), "\n"); got != 2 {
		t.Errorf("%d lines:\n%s", got, b.String())
	}
}

type sample struct {
	Texts []string `json:"texts"`
	Size  uint64   `json:"size"`
}

func (s sample) Print(w io.Writer) { fmt.Fprintln(w, s.Texts) }

func (s sample) Names() []string { return s.Texts }

func TestEveryFormatEscapesControlCharactersAndKeepsTheData(t *testing.T) {
	want := sample{Size: math.MaxInt64, Texts: []string{
		"\x1b[2J", "\u009b31m", "\x7f", "a\u0085b", "pay \u202eecila", "a\u2028b", "a\r\n", " a\n\tb\n", "\ufffe", `\u001b`,
		"", "no", "True", "null", "1e3", "012", "65000:10", "2001:db8::", "2026-01-31T12:00:00Z", "a: b # c", "<&>", "käse 👩",
	}}
	for _, format := range []Format{Text, Wide, JSON, YAML, Name} {
		var out strings.Builder
		if err := Write(&out, format, want); err != nil {
			t.Fatalf("%s: %v", format, err)
		}
		if strings.ContainsAny(out.String(), "\x1b\u009b\x7f\u0085\u202e\u2028\r") {
			t.Errorf("%s has control characters: %q", format, &out)
		}
		var got sample
		var err error
		switch format {
		case JSON:
			err = json.Unmarshal([]byte(out.String()), &got)
		case YAML:
			err = yaml.Unmarshal([]byte(out.String()), &got)
		default:
			continue
		}
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s decodes to %#v, %v", format, got, err)
		}
	}
}

func TestEmptyFlagSelectsTheDefault(t *testing.T) {
	f := NewFlag(YAML, JSON)
	if err := errors.Join(f.Set("json"), f.Set("")); err != nil || f.Format != YAML {
		t.Errorf("got %s, %v", f, err)
	}
}
