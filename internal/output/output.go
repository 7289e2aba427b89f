// Package output formats everything that the commands print: the formats of --output, tables,
// colours, lists, plurals and times.
//
// A command registers a Flag, builds a result that implements Printer, and passes both to Write.
// The result's JSON tags define its JSON and its YAML.
//
// The package writes only to the io.Writer that it is given and does not read the clock, so pure
// packages may use it to build messages.
package output

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/ccm-baremetal/ccm-baremetal/internal/sanitize"
)

// Format is a value of the --output flag.
type Format string

// The formats. Changing a value is an API change.
const (
	Text Format = "text"
	Wide Format = "wide" // text with more detail, if the result has a PrintWide method
	JSON Format = "json"
	YAML Format = "yaml"
	Name Format = "name" // one name per line; the result needs a Names method
)

// IsText reports whether f is meant for people rather than for programs.
func (f Format) IsText() bool { return f == Text || f == Wide }

// Flag is the --output flag of one command. It implements pflag.Value.
type Flag struct {
	Format           // the user's choice
	Choices []string // the accepted values, starting with the default
}

// NewFlag returns a flag that accepts the given formats, or all formats if none is given. The first
// is the default.
func NewFlag(formats ...Format) *Flag {
	if len(formats) == 0 {
		formats = []Format{Text, Wide, JSON, YAML, Name}
	}
	f := &Flag{Format: formats[0]}
	for _, format := range formats {
		f.Choices = append(f.Choices, string(format))
	}
	return f
}

// Set selects a format. As in kubectl, an empty value selects the default.
func (f *Flag) Set(value string) error {
	value = cmp.Or(value, f.Choices[0])
	if !slices.Contains(f.Choices, value) {
		return errors.New("must be " + f.Usage())
	}
	f.Format = Format(value)
	return nil
}

func (f *Flag) String() string { return string(f.Format) }

// Type returns the placeholder for the flag's value in --help.
func (*Flag) Type() string { return "string" }

// Usage lists the accepted values: "text, json or yaml".
func (f *Flag) Usage() string {
	if i := slices.Index(f.Choices, string(Name)); i >= 0 {
		return join(f.Choices[:i], " or ") + "; for lists also name"
	}
	return join(f.Choices, " or ")
}

// A Printer is the result of a command.
type Printer interface {
	// Print writes the result as text. It may ignore write errors, because Write passes a buffer.
	Print(w io.Writer)
}

// Write prints result to w in the given format, with terminal control characters escaped. Text is
// coloured if w is a ColourWriter and result has a Colours method.
func Write(w io.Writer, format Format, result Printer) error {
	var text strings.Builder
	safe := sanitize.NewWriter(&text)
	wide, hasWide := result.(interface{ PrintWide(io.Writer) })
	list, isList := result.(interface{ Names() []string })
	switch {
	case format == JSON:
		return WriteJSON(w, result)
	case format == YAML:
		return WriteYAML(w, result)
	case format == Name && !isList:
		return errors.New("--output name works only for lists")
	case format == Name:
		for _, name := range list.Names() {
			fmt.Fprintln(safe, name)
		}
	case format == Wide && hasWide:
		wide.PrintWide(safe)
	default:
		result.Print(safe)
	}

	_, isTerminal := w.(ColourWriter)
	coloured, hasColours := result.(interface{ Colours() Colours })
	if isTerminal && hasColours && format.IsText() {
		// The text is sanitized already, so the only escape sequences are our colours.
		_, err := io.WriteString(sanitize.Raw(w), coloured.Colours().paint(text.String()))
		return err
	}
	_, err := io.WriteString(w, text.String())
	return err
}
