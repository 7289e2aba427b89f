// Command writers prints a pattern for go test -run that selects the tests which can rewrite a golden
// file. Its arguments are the directories of packages. scripts/update uses it to skip all other tests.
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"log"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// sources are the names through which a test rewrites a file: package golden, the packages that
// import it, and the variable with which the modules in tools replace golden.Updating.
var sources = []string{"golden", "alertstates", "statetable", "updating"}

func main() {
	var tests []string
	for _, dir := range os.Args[1:] {
		found, err := writers(dir)
		if err != nil {
			log.Fatal(err)
		}
		tests = append(tests, found...)
	}
	slices.Sort(tests)
	fmt.Printf("^(%s)$\n", strings.Join(slices.Compact(tests), "|"))
}

// writers returns the tests in dir that refer to one of the sources, directly or through other
// declarations in test files. It compares only names, so it may return too many tests.
func writers(dir string) ([]string, error) {
	users, err := usersByName(dir)
	if err != nil {
		return nil, err
	}
	reached := slices.Clone(sources)
	for i := 0; i < len(reached); i++ {
		for _, user := range users[reached[i]] {
			if !slices.Contains(reached, user) {
				reached = append(reached, user)
			}
		}
	}
	tests := slices.DeleteFunc(reached, func(name string) bool { return !strings.HasPrefix(name, "Test") })
	if len(tests) == 0 {
		return nil, fmt.Errorf("no test in %s rewrites a file", dir)
	}
	return tests, nil
}

// usersByName maps each name in dir's test files to the functions and variables that refer to it.
func usersByName(dir string) (map[string][]string, error) {
	paths, err := filepath.Glob(filepath.Join(dir, "*_test.go"))
	if err != nil {
		return nil, err
	}
	users := map[string][]string{}
	record := func(user *ast.Ident, declaration ast.Node) {
		for node := range ast.Preorder(declaration) {
			if used, ok := node.(*ast.Ident); ok {
				users[used.Name] = append(users[used.Name], user.Name)
			}
		}
	}
	for _, path := range paths {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		ast.Inspect(file, func(node ast.Node) bool {
			switch declaration := node.(type) {
			case *ast.FuncDecl:
				record(declaration.Name, declaration)
				return false
			case *ast.ValueSpec:
				for _, name := range declaration.Names {
					record(name, declaration)
				}
				return false
			}
			return true
		})
	}
	return users, nil
}
