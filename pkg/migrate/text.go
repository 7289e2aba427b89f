package migrate

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/ccm-baremetal/ccm-baremetal/pkg/config"
)

// text is YAML of a source: a file, or what stands under a key of one.
type text struct {
	source string
	path   string // to the key; empty: a file
	yaml   string
	before int  // lines of the file that come before it
	inline bool // all of it is in the line after these
}

// file returns the text of a source.
func file(s Source) text {
	t := text{source: s.Name, yaml: decoded(s.Text)}
	t.inline = !strings.Contains(strings.TrimSpace(t.yaml), "\n")
	if t.inline {
		t.before = -1 // a number says nothing of the only line
	}
	return t
}

// line returns the line of the file that a line of the text is.
func (t text) line(n int) int {
	if t.inline {
		return t.before + 1
	}
	return t.before + n
}

// decoded returns a text in UTF-8 without byte order marks, of which there are
// several where files were joined. PowerShell writes UTF-16.
func decoded(raw []byte) string {
	var order binary.ByteOrder
	switch {
	case strings.HasPrefix(string(raw), "\xff\xfe"):
		order = binary.LittleEndian
	case strings.HasPrefix(string(raw), "\xfe\xff"):
		order = binary.BigEndian
	default:
		return strings.ReplaceAll(string(raw), "\ufeff", "")
	}
	var units []uint16
	for i := 2; i+1 < len(raw); i += 2 {
		units = append(units, order.Uint16(raw[i:]))
	}
	return string(utf16.Decode(units))
}

// foreign are lines that are not of a document: directives, of which the parser
// knows version 1.1 only, though what is read here means the same in all; and the
// fences of Markdown.
var foreign = regexp.MustCompile("(?m)^(?:%YAML|```)[^\\n]*")

// documents returns the documents of a text, without empty ones, with the lines
// of their file; or why it is none. It returns neither once the source is too large.
func (im *importer) documents(t text) ([]*yaml.Node, *Remark) {
	im.sourceValues += estimateValues(t.yaml)
	if im.sourceIsTooLarge() {
		return nil, nil
	}
	yamls := yaml.NewDecoder(strings.NewReader(config.RewriteJSONEscapes(foreign.ReplaceAllString(t.yaml, "#"))))
	var out []*yaml.Node
	for !im.sourceIsTooLarge() {
		var root yaml.Node
		err := yamls.Decode(&root)
		if errors.Is(err, io.EOF) {
			return out, nil
		}
		if err != nil {
			line, why := invalid(t.yaml, err)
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

// number gives nodes the lines of the file.
func (t text) number(n *yaml.Node) {
	n.Line = t.line(n.Line)
	for _, c := range n.Content {
		t.number(c)
	}
}

var yamlError = regexp.MustCompile(`(?s)^(?:yaml: )?(?:line (\d+): )?(.*)$`)

// structural is the beginning of a line up to what follows its first key.
var structural = regexp.MustCompile(`^\s*(?:-\s+)*[^\s:#]*:?.?`)

// isOddBlank tells whether r looks like a blank and is none for YAML. Texts from
// web pages and chats have them.
func isOddBlank(r rune) bool {
	return r == '\u00a0' || r == '\u202f' || r == '\u3000' || r >= '\u2000' && r <= '\u200b'
}

// invalid says in which line a text is no YAML, and why.
func invalid(text string, err error) (int, string) {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		if strings.Contains(line, "{{") || strings.Contains(line, "{%") {
			return i + 1, "this is a template: " + renderFirst
		}
	}
	for i, line := range lines {
		head := structural.FindString(line)
		if strings.TrimSpace(line) != "" && (strings.Contains(head, "\t") || strings.ContainsFunc(head, isOddBlank) || !utf8.ValidString(line)) {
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

// maxAliasedValues is how many values the aliases of one document may stand for. A
// few bytes of aliases of lists of aliases stand for more than anybody can read.
const maxAliasedValues = 100_000

// bytesPerValue makes a long text count as many values: it is searched once for each alias.
const bytesPerValue = 32

// aliases counts what the aliases of a document stand for.
type aliases struct {
	sizes      map[*yaml.Node]int // values below, with aliases followed; 0: on its way
	count      int
	line       int
	firstError string // the first
}

// size returns how many values a node stands for, itself included. Each node is
// counted once, however often it is meant.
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
		total = min(total, maxAliasedValues+1) // more does not matter, and must not overflow
	}
	a.sizes[n] = total
	return total
}

// follow returns how many values an alias stands for.
func (a *aliases) follow(alias *yaml.Node) int {
	size := a.size(alias.Alias)
	a.count = min(a.count+size, maxAliasedValues+1)
	switch {
	case a.firstError != "":
	case size == 0:
		a.line, a.firstError = alias.Line, fmt.Sprintf("the alias *%s refers to itself", alias.Value)
	case a.count > maxAliasedValues:
		a.line, a.firstError = alias.Line, fmt.Sprintf("the aliases up to *%s stand for more than %d values: write out what is meant", alias.Value, maxAliasedValues)
	}
	return size
}
