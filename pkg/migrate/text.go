package migrate

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/ccm-baremetal/ccm-baremetal/internal/yamlsize"
	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// text is unparsed YAML: a whole file, or a string embedded in one.
type text struct {
	source string
	path   string // path of the embedding key; empty for a whole file
	yaml   string
	before int  // number of lines in the file before the text
	inline bool // the whole text is on line before+1 of the file
}

// file decodes s to UTF-8 and wraps it for parsing.
func file(s Source) text {
	t := text{source: s.Name, yaml: decoded(s.Text)}
	t.inline = !strings.Contains(strings.TrimSpace(t.yaml), "\n")
	if t.inline {
		t.before = -1 // report line 0, since a line number would not help
	}
	return t
}

// line converts line number n within t to a line number in the enclosing file.
func (t text) line(n int) int {
	if t.inline {
		return t.before + 1
	}
	return t.before + n
}

// decoded converts raw to UTF-8 without byte order marks, of which concatenated files may have
// several. It also accepts UTF-16, which PowerShell writes.
func decoded(raw []byte) string {
	// Without a byte order mark, invalid bytes are kept, so that an error can point at them.
	utf8Text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), raw) // no input is an error
	return strings.ReplaceAll(string(utf8Text), "\ufeff", "")
}

// ignoredLines matches lines to ignore: Markdown fences and %YAML directives. The parser accepts
// only version 1.1, but the version makes no difference to the imported settings.
var ignoredLines = regexp.MustCompile("(?m)^(?:%YAML|```)[^\\n]*")

// documents parses t and returns the roots of its non-empty YAML documents, with line numbers
// relative to the enclosing file. For invalid YAML it returns a Remark instead. Both results are
// nil once the source exceeds yamlsize.MaxValues.
func (im *importer) documents(t text) ([]*yaml.Node, *Remark) {
	im.sourceValues += yamlsize.EstimateValues(t.yaml)
	if im.sourceIsTooLarge() {
		return nil, nil
	}
	yamls := yaml.NewDecoder(strings.NewReader(config.RewriteJSONEscapes(ignoredLines.ReplaceAllString(t.yaml, "#"))))
	var out []*yaml.Node
	for !im.sourceIsTooLarge() {
		var root yaml.Node
		err := yamls.Decode(&root)
		if errors.Is(err, io.EOF) {
			return out, nil
		}
		if err != nil {
			line, why := explainYAMLError(t.yaml, err)
			return nil, &Remark{Source: t.source, Line: t.line(line), Path: t.path, Message: why}
		}
		if len(root.Content) == 0 || isNull(root.Content[0]) {
			continue
		}
		a := aliases{sizes: map[*yaml.Node]int{}}
		a.size(root.Content[0])
		if a.firstError != "" {
			return nil, &Remark{Source: t.source, Line: t.line(a.line), Path: t.path, Message: a.firstError}
		}
		im.sourceValues += a.count
		t.number(root.Content[0])
		out = append(out, root.Content[0])
	}
	return nil, nil
}

// number rewrites the line numbers of n and its descendants to be relative to the file that
// encloses t.
func (t text) number(n *yaml.Node) {
	n.Line = t.line(n.Line)
	for _, c := range n.Content {
		t.number(c)
	}
}

var yamlError = regexp.MustCompile(`(?s)^(?:yaml: )?(?:line (\d+): )?(.*)$`)

// structural matches the part of a line where whitespace is significant: up to and including the
// character after the first key's colon.
var structural = regexp.MustCompile(`^\s*(?:-\s+)*[^\s:#]*:?.?`)

// isUnicodeSpace reports whether r is a Unicode space that YAML does not treat as whitespace. Text
// copied from web pages and chats often contains these.
func isUnicodeSpace(r rune) bool {
	return r == '\u00a0' || r == '\u202f' || r == '\u3000' || r >= '\u2000' && r <= '\u200b'
}

// explainYAMLError returns a line number and an explanation for err, the error from parsing text as
// YAML. It prefers a likely root cause, such as an unrendered template or an invisible character.
func explainYAMLError(text string, err error) (int, string) {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		if strings.Contains(line, "{{") || strings.Contains(line, "{%") {
			return i + 1, "this is a template: " + renderFirst
		}
	}
	for i, line := range lines {
		head := structural.FindString(line)
		if strings.TrimSpace(line) != "" && (strings.Contains(head, "\t") || strings.ContainsFunc(head, isUnicodeSpace) || !utf8.ValidString(line)) {
			if why := config.Invisible([]byte(line)); why != "" {
				return i + 1, why
			}
		}
	}
	parts := yamlError.FindStringSubmatch(err.Error())
	line, _ := strconv.Atoi(parts[1])
	hint := ""
	switch {
	case strings.Contains(parts[2], "<document start>"):
		hint = ": put a line with --- between the objects"
	case strings.Contains(parts[2], "did not find expected"):
		hint = ", there or further down: is the indentation uneven, or is the key of a list missing?"
	}
	return max(line, 1), "invalid YAML: " + parts[2] + hint
}

// maxAliasedValues limits the number of values that the aliases in one document may expand to. A
// few bytes of nested aliases can expand exponentially ("billion laughs").
const maxAliasedValues = 100_000

// bytesPerValue makes a long string count as several values, because it is searched once per alias.
const bytesPerValue = 32

// aliases measures the expansion of a document's YAML aliases, and detects cycles.
type aliases struct {
	sizes      map[*yaml.Node]int // expanded size of each node; 0 while it is being visited
	count      int
	line       int
	firstError string
}

// size returns the number of values in n, including n itself, with aliases expanded. Results are
// memoized, so each node is visited only once.
func (a *aliases) size(n *yaml.Node) int {
	if known, seen := a.sizes[n]; seen {
		return known
	}
	a.sizes[n] = 0
	total := 1 + len(n.Value)/bytesPerValue
	for _, c := range n.Content {
		if c.Kind == yaml.AliasNode {
			total += a.follow(c)
		} else {
			total += a.size(c)
		}
		total = min(total, maxAliasedValues+1) // saturate to avoid overflow
	}
	a.sizes[n] = total
	return total
}

// follow returns the number of values that a YAML alias expands to, and adds it to the total. It
// records an error for a cycle, or if the total exceeds maxAliasedValues.
func (a *aliases) follow(alias *yaml.Node) int {
	size := a.size(alias.Alias)
	a.count = min(a.count+size, maxAliasedValues+1)
	switch {
	case a.firstError != "":
	case size == 0:
		a.line, a.firstError = alias.Line, fmt.Sprintf("the alias *%s refers to itself", alias.Value)
	case a.count > maxAliasedValues:
		a.line, a.firstError = alias.Line, fmt.Sprintf("the aliases up to *%s expand to more than %d values: write the values out", alias.Value, maxAliasedValues)
	}
	return size
}
