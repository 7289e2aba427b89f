package docs

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/golden"
)

const labExamplesHeader = `The sections of the manual whose examples the lab's tests run. Those tests select an example by its
position, and most are not in CI. So if a line here changes, check the tests that are named.
`

// A sectionName identifies a second-level section. The page is relative to docs. An empty heading
// stands for all sections of the page.
type sectionName struct{ page, heading string }

// A sectionUse records how the lab's tests use a section.
type sectionUse struct {
	files    []string // relative to test/lab
	prefixes []string // of the inline commands that they run
}

func TestExamplesThatLabTestsRunKeepTheirPlaces(t *testing.T) {
	all, uses := pages(t), sectionsInLabTests(t)
	if len(uses) < 20 {
		t.Fatalf("only %d sections were found in the lab's tests", len(uses))
	}
	var entries []string
	for name, use := range uses {
		found := secondLevelSections(all[filepath.Join(root, "docs", name.page)], name.heading)
		if len(found) == 0 {
			t.Errorf("%s has no section %q, which %v need", name.page, name.heading, use.files)
		}
		for _, s := range found {
			lines := append([]string{"used by " + strings.Join(use.files, ", ")}, s.examples(use.prefixes)...)
			entries = append(entries, fmt.Sprintf("\n%s: %s\n  %s\n", name.page, s.title, strings.Join(lines, "\n  ")))
		}
	}
	slices.Sort(entries)
	golden.Check(t, "testdata/lab-examples.txt", labExamplesHeader+strings.Join(entries, ""))
}

// secondLevelSections returns the section of a page with the given heading, or all sections if the
// heading is empty. Each includes its subsections, as in the lab's package manual.
func secondLevelSections(page, heading string) []section {
	var found []section
	for _, text := range strings.Split(page, "\n## ")[1:] {
		title, _, _ := strings.Cut(text, "\n")
		if heading == "" || title == heading {
			found = append(found, section{title: title, text: text})
		}
	}
	return found
}

// examples returns the first line of each code block, and then the inline commands that begin with
// one of the prefixes.
func (s section) examples(prefixes []string) []string {
	var lines []string
	prose, blocks := split(s.text)
	for _, b := range blocks {
		first, _, _ := strings.Cut(b.text, "\n")
		lines = append(lines, b.language+": "+strings.TrimSpace(first))
	}
	if len(prefixes) > 0 {
		commands := regexp.MustCompile("`((?:" + strings.Join(prefixes, "|") + ") [^`]+)`")
		for _, match := range commands.FindAllStringSubmatch(prose, -1) {
			lines = append(lines, "inline: "+strings.ReplaceAll(match[1], "\n", " "))
		}
	}
	return lines
}

// sectionsInLabTests finds the calls in test/lab whose arguments are a testing.T, a page, a heading
// and optionally the prefixes of inline commands. A heading that is not a constant counts as every
// section of the page.
func sectionsInLabTests(t *testing.T) map[sectionName]sectionUse {
	t.Helper()
	files := parseLab(t)
	constants := stringConstants(files)
	uses := map[sectionName]sectionUse{}
	for _, path := range slices.Sorted(maps.Keys(files)) {
		for node := range ast.Preorder(files[path]) {
			call, ok := node.(*ast.CallExpr)
			if !ok || len(call.Args) < 3 || !isIdentifier(call.Args[0], "t") {
				continue
			}
			var args []string
			for _, arg := range call.Args[1:] {
				args = append(args, stringValue(arg, constants[filepath.Dir(path)]))
			}
			if !strings.HasSuffix(args[0], ".md") {
				continue
			}
			name := sectionName{page: args[0], heading: args[1]}
			use := uses[name]
			use.files = slices.Compact(append(use.files, path))
			use.prefixes = append(use.prefixes, slices.DeleteFunc(args[2:], func(arg string) bool { return arg == "" })...)
			uses[name] = use
		}
	}
	return uses
}

// parseLab returns the Go files of test/lab, by their path below that directory.
func parseLab(t *testing.T) map[string]*ast.File {
	t.Helper()
	files := map[string]*ast.File{}
	for path, text := range read(t, ".go") {
		name, inLab := strings.CutPrefix(path, root+"/test/lab/")
		if !inLab {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, text, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files[name] = file
	}
	return files
}

// stringConstants returns the values of the string constants that the files declare at their top
// level, by directory and name.
func stringConstants(files map[string]*ast.File) map[string]map[string]string {
	constants := map[string]map[string]string{}
	for path, file := range files {
		dir := filepath.Dir(path)
		if constants[dir] == nil {
			constants[dir] = map[string]string{}
		}
		for _, declaration := range file.Decls {
			group, ok := declaration.(*ast.GenDecl)
			if !ok || group.Tok != token.CONST {
				continue
			}
			for _, spec := range group.Specs {
				constant := spec.(*ast.ValueSpec)
				for i, value := range constant.Values {
					constants[dir][constant.Names[i].Name] = stringValue(value, nil)
				}
			}
		}
	}
	return constants
}

// stringValue returns the value of a string literal or of one of the constants, and otherwise "".
func stringValue(expression ast.Expr, constants map[string]string) string {
	switch e := expression.(type) {
	case *ast.BasicLit:
		value, _ := strconv.Unquote(e.Value) // empty for a number
		return value
	case *ast.Ident:
		return constants[e.Name]
	}
	return ""
}

func isIdentifier(expression ast.Expr, name string) bool {
	identifier, ok := expression.(*ast.Ident)
	return ok && identifier.Name == name
}
