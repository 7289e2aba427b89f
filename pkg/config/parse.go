package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// MostBytes is the maximum size of a configuration, which is the size limit of a ConfigMap.
const MostBytes = 1 << 20

// The maximum numbers of advertisements and BGP peers in a configuration.
const (
	MaxAdvertisements = 5000
	MaxPeers          = 2000
)

// parse returns the root of the single YAML document in the input. On failure it records an error
// and returns false. Empty documents are ignored, because tools that concatenate files leave extra
// "---" markers.
func (d *decoder) parse(document []byte) (node, bool) {
	if len(document) > MostBytes {
		d.fail(place{line: 1}, "the configuration has %d bytes: at most %d are read, which is what a ConfigMap can hold", len(document), MostBytes)
		return node{}, false
	}
	if hint := KeepalivedHint(document); hint != "" {
		d.fail(place{line: 1}, "%s", hint)
		return node{}, false
	}
	lines := &lineReader{text: stripPreamble(document)}
	yamls := yaml.NewDecoder(lines)
	var found node
	for {
		var root yaml.Node
		err := yamls.Decode(&root)
		switch {
		case errors.Is(err, io.EOF) && found.Node == nil:
			d.fail(place{line: 1}, "the configuration is empty; the smallest useful one is:\n%s", Smallest)
			return node{}, false
		case errors.Is(err, io.EOF):
			return found, true
		case err != nil:
			d.reportSyntaxError(err, lines)
			return node{}, false
		case (node{Node: root.Content[0]}).isNull():
		case found.Node != nil && scalarUnder(found.Node, "apiVersion") != APIVersion && productObject.Match(document):
			d.fail(found.place(), "this file has objects of another load balancer%s", toImport)
			return node{}, false
		case found.Node != nil:
			d.fail(place{line: root.Line}, "a second YAML document begins here: the configuration must be one document")
			return node{}, false
		default:
			found = node{Node: root.Content[0]}
		}
	}
}

// directive matches a leading %YAML directive. The parser was written for YAML 1.1, and rejects
// "%YAML 1.2" even though it can parse the content.
var directive = regexp.MustCompile(`^((?:[ \t]*(?:#[^\n]*)?\r?\n)*)%(YAML[ \t]+1\.)`)

// stripPreamble prepares text for the YAML parser: it strips a byte order mark and comments out a
// %YAML directive. Line numbers are preserved.
func stripPreamble(text []byte) []byte {
	return directive.ReplaceAll(bytes.TrimPrefix(text, []byte("\ufeff")), []byte("$1#$2"))
}

// lineReader is an io.Reader that returns at most one line per call. When the parser fails, the
// last line read locates the error. That is more accurate than the parser's own line number, which
// may be missing, or refer to the enclosing construct or the previous line.
type lineReader struct {
	text        []byte
	begin, end  int // offsets of the current line
	next, count int // offset of the first unread byte, and number of the current line
}

func (l *lineReader) Read(p []byte) (int, error) {
	if l.next == len(l.text) {
		return 0, io.EOF
	}
	if l.next == l.end {
		l.begin, l.end = l.end, len(l.text)
		if i := bytes.IndexByte(l.text[l.begin:], '\n'); i >= 0 {
			l.end = l.begin + i + 1
		}
		l.count++
	}
	n := copy(p, l.text[l.next:l.end])
	l.next += n
	return n, nil
}

// line returns the input line with the given 1-based number.
func (l *lineReader) line(number int) []byte {
	if number == l.count {
		return l.text[l.begin:l.end]
	}
	rest := l.text
	for ; number > 1; number-- {
		_, rest, _ = bytes.Cut(rest, []byte("\n"))
	}
	line, _, _ := bytes.Cut(rest, []byte("\n"))
	return line
}

var yamlError = regexp.MustCompile(`(?s)^(?:yaml: )?(?:line (\d+): )?(.*)$`)

// missingColon is a parser error that is detected only some lines after the mistake, but carries
// the correct line number.
const missingColon = "could not find expected ':'"

// missingValue is the parser error for an unquotedAddress, as in [::100-::1ff].
const missingValue = "did not find expected node content"

var unquotedAddress = regexp.MustCompile(`^(?:[^#]*?[\[,])??\s*(::[0-9A-Fa-f:./-]*)`)

// findUnquotedAddress returns the first unquoted list item in text that starts with "::", and its
// line number, or 0 and "". It scans all lines because the parser may have read past the item.
func findUnquotedAddress(text []byte) (line int, address string) {
	for l := range bytes.Lines(text) {
		line++
		if found := unquotedAddress.FindSubmatch(l); found != nil {
			return line, string(found[1])
		}
	}
	return 0, ""
}

// reportSyntaxError records the YAML syntax error err, using lines to locate it. If it recognizes a
// likely cause, such as a tab or a Markdown fence, it records that instead.
func (d *decoder) reportSyntaxError(err error, lines *lineReader) {
	at := place{line: max(lines.count, 1)}
	parts := yamlError.FindStringSubmatch(err.Error())
	if line, err := strconv.Atoi(parts[1]); err == nil && parts[2] == missingColon {
		at.line = line
	}
	for _, number := range []int{lines.count, at.line} {
		if cause := Invisible(lines.line(number)); cause != "" {
			d.fail(place{line: max(number, 1)}, "%s", cause)
			return
		}
	}
	if number, cause := pasteDamage(lines.text[:lines.end]); cause != "" {
		d.fail(place{line: number}, "%s", cause)
		return
	}
	if number, address := findUnquotedAddress(lines.text[:lines.end]); address != "" && parts[2] == missingValue {
		d.fail(place{line: number}, "invalid YAML: a value in brackets cannot begin with a colon: quote it, as in [%s]", quote(address))
		return
	}
	d.fail(at, "invalid YAML: %s", parts[2])
}

// Invisible describes a problem in a line of YAML that an editor does not show: a tab in the
// indentation, invalid UTF-8, or a Unicode space or format character. It returns "" if there is
// none.
func Invisible(line []byte) string {
	indent := line[:len(line)-len(bytes.TrimLeft(line, " \t"))]
	if bytes.ContainsRune(indent, '\t') {
		return "a tab in the indentation: YAML allows only spaces"
	}
	for i, r := range string(line) {
		switch {
		case r == utf8.RuneError && !bytes.HasPrefix(line[i:], []byte("\ufffd")):
			return fmt.Sprintf("the byte 0x%02X after %s is not UTF-8: save the file as UTF-8 (it looks like Windows-1252 or Latin-1)", line[i], quote(excerpt(line[:i])))
		case r > unicode.MaxASCII && unicode.IsSpace(r) || unicode.Is(unicode.Cf, r):
			name := fmt.Sprintf("%U", r)
			if r == '\u00a0' || r == '\u202f' {
				name = "a no-break space, " + name
			}
			return fmt.Sprintf("after %s there is %s, which is invisible or looks like a space: type a plain space instead (web pages and chats insert such characters)", quote(excerpt(line[:i])), name)
		}
	}
	return ""
}

// excerpt returns the last 30 characters of text, trimmed, to show a position within a line.
func excerpt(text []byte) string {
	runes := []rune(string(bytes.TrimSpace(text)))
	return string(runes[max(0, len(runes)-30):])
}
