package docs

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

const columns = 100

var (
	generated = regexp.MustCompile(`(?m)^(<!-- )?Generated (from|by) `)
	loneLink  = regexp.MustCompile(`^\s*(- )?!?` + link.String() + `\pP*$`)
	pageName  = regexp.MustCompile(`\bdocs/[\w/-]+\.md(#[\w-]+)?`)
)

// tooWide returns the numbers of the lines that should be wrapped. Table rows, a
// link on its own line and terminal transcripts cannot be.
func tooWide(page string) []int {
	var numbers []int
	transcript := false
	for i, line := range strings.Split(page, "\n") {
		if language, fence := strings.CutPrefix(strings.TrimSpace(line), "```"); fence {
			transcript = language == "console"
		}
		exempt := transcript || strings.HasPrefix(line, "|") || loneLink.MatchString(line)
		if !exempt && utf8.RuneCountInString(line) > columns {
			numbers = append(numbers, i+1)
		}
	}
	return numbers
}

func TestManualIsWrapped(t *testing.T) {
	for page, text := range pages(t) {
		if generated.MatchString(text) {
			continue
		}
		for _, number := range tooWide(text) {
			t.Errorf("%s:%d is wider than %d columns", page, number, columns)
		}
	}
}

func TestWideLinesAreFound(t *testing.T) {
	full := strings.Repeat("µ", columns)
	for page, want := range map[string][]int{
		full:                    nil,
		"\n" + full + ".":       {2},
		"| " + full:             nil,
		"- [a](" + full + ").":  nil,
		"See [a](" + full + ")": {1},
		"```sh\n." + full:       {2},
		"```console\n." + full + "\n```\n." + full: {4},
	} {
		if got := tooWide(page); !slices.Equal(got, want) {
			t.Errorf("%q: lines %v, want %v", page, got, want)
		}
	}
}

func TestIndexLinksToEveryPage(t *testing.T) {
	all := pages(t)
	const index = root + "/docs/README.md"
	for page := range all {
		name, inManual := strings.CutPrefix(page, root+"/docs/")
		if inManual && page != index && !strings.Contains(all[index], "]("+name+")") {
			t.Errorf("docs/README.md has no link to %s", name)
		}
	}
}

// Each figure of another product in the README's tables must follow our figure in a cell of
// performance.md. Our cell is a range if the runs beside the default and the tuned product differ.
func TestReadmeQuotesMeasuredFigures(t *testing.T) {
	all := pages(t)
	rows := regexp.MustCompile(`(?m)^\|[^|]+\| (\d[^|]*) \| ([^|]+) \| ([^|]+) \|$`).FindAllStringSubmatch(all[root+"/README.md"], -1)
	if len(rows) != 10 {
		t.Fatalf("the README has %d rows of figures", len(rows))
	}
	for _, row := range rows {
		ours := strings.ReplaceAll(regexp.QuoteMeta(row[1]), " to ", "|")
		for _, theirs := range row[2:] {
			sideBySide := regexp.MustCompile(` (` + ours + `) [^|\n]*\b` + regexp.QuoteMeta(theirs) + `[ )]`)
			if theirs != "not measured" && !sideBySide.MatchString(all[root+"/docs/performance.md"]) {
				t.Errorf("no cell of docs/performance.md has %s beside our figure in %s", theirs, row[0])
			}
		}
	}
}

func TestPagesNamedInCodeAndManifestsAreThere(t *testing.T) {
	all, seen := pages(t), 0
	for _, suffix := range []string{".go", ".yaml"} {
		for file, text := range read(t, suffix) {
			if strings.HasSuffix(file, "_test.go") || strings.Contains(file, "/testdata/") {
				continue
			}
			for _, target := range pageName.FindAllString(text, -1) {
				seen++
				if wrong := dead(all, root+"/README.md", target); wrong != "" {
					t.Errorf("%s names %s: %s", file, target, wrong)
				}
			}
		}
	}
	if seen < 5 {
		t.Errorf("only %d names of pages were found", seen)
	}
}

// test/lab/manifests applies the files, so the page must show exactly these.
func TestRecipesShowTheirFiles(t *testing.T) {
	const dir = "manifests/example/recipes/"
	files, err := os.ReadDir(filepath.Join(root, dir))
	if err != nil {
		t.Fatal(err)
	}
	page := pages(t)[root+"/docs/recipes.md"]
	for _, file := range files {
		text, err := os.ReadFile(filepath.Join(root, dir, file.Name()))
		if err != nil {
			t.Fatal(err)
		}
		_, objects, _ := strings.Cut(string(text), "\n") // the first line is a comment
		if want := dir + file.Name() + "):\n\n```yaml\n" + objects + "```\n"; !strings.Contains(page, want) {
			t.Errorf("docs/recipes.md lacks:\n%s", want)
		}
	}
}
