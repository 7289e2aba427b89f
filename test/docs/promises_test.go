package docs

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/ccm-baremetal/ccm-baremetal/test/promises"
)

func TestPromisesAreOnTheirPages(t *testing.T) {
	all := pages(t)
	for _, p := range promises.Claims() {
		text := link.ReplaceAllString(all[filepath.Join(root, p.Page)], "$1")
		if p.Words == "" || !strings.Contains(strings.Join(strings.Fields(text), " "), p.Words) {
			t.Errorf("%s does not say %q. Keep it in step with test/promises, which has: %s", p.Page, p.Words, p.Says)
		}
	}
}

func TestPromisesHaveTheirTests(t *testing.T) {
	sources := map[string]string{} // by directory
	for path, text := range read(t, "_test.go") {
		sources[filepath.Dir(path)] += text
	}
	check := func(what, test string) {
		dir, name, _ := strings.Cut(test, " ")
		if !strings.Contains(sources[filepath.Join(root, dir)], "\nfunc "+name+"(t *testing.T)") {
			t.Errorf("there is no test %s for: %s", test, what)
		}
	}
	for _, p := range promises.Claims() {
		if len(p.Tests) == 0 || p.Conditions == "" {
			t.Errorf("this promise needs its conditions and a test: %s", p.Says)
		}
		for _, test := range p.Tests {
			check(p.Says, test)
		}
	}
	for _, f := range promises.Faults() {
		if f.Test != "" {
			check(f.Name, f.Test)
		}
	}
}
