package shell

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// openCommand matches text that ends inside a command, where the next value becomes an argument.
// Punctuation that ends a clause also ends the command.
var openCommand = regexp.MustCompile(`(^|[\s(])(kubectl |helm [a-z]+ |sysctl (-w |net)|ip (-6 )?(address|link|neigh|route|rule) |` +
	`tcpdump |ping -|nft [a-z]+ |conntrack -|vtysh |--install-namespace )([^;:,()\n]*[ /=])?$`)

// proseAfterCommand matches a sentence whose subject is a command: "kubectl X shows ...".
var proseAfterCommand = regexp.MustCompile(` (has|lists|moves|says|shows) [^;:,()\n]*$`)

// TestCommandsQuoteTheirValues finds commands that are put together without this package.
func TestCommandsQuoteTheirValues(t *testing.T) {
	files := token.NewFileSet()
	for _, dir := range []string{"../../pkg/cli", "../unannounced", "../../cmd/kubectl-baremetal"} {
		err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
			if err != nil {
				return err
			}
			for _, at := range unquotedValues(file) {
				t.Errorf("%s: a command has an unquoted value: use shell.Command", files.Position(at))
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestUnquotedValues(t *testing.T) {
	for source, want := range map[string]int{
		`"kubectl -n " + namespace`:                                    1,
		`advice.Kubectl(obs) + " logs " + pod`:                         1,
		`Kubectl(obs) + " logs " + pod`:                                1,
		`fmt.Sprintf("%s is down: kubectl drain %s", node, node)`:      1,
		`"sysctl net/ipv6/conf/" + link + "/accept_ra=2"`:              1,
		`"kubectl -n " + shell.Quote(namespace) + " logs " + pod`:      1,
		`shell.Command("kubectl drain %s", node)`:                      0,
		`"kubectl edit configmap " + config.UserConfigMap`:             0,
		`fmt.Sprintf("kubectl baremetal bgp; %s has a session", node)`: 0,
	} {
		expression, err := parser.ParseExpr(source)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(unquotedValues(expression)); got != want {
			t.Errorf("%s has %d unquoted values, want %d", source, got, want)
		}
	}
}

// isOpenCommand reports whether a value that follows text becomes an argument of a command.
func isOpenCommand(text string) bool {
	return openCommand.MatchString(text) && !proseAfterCommand.MatchString(text)
}

// unquotedValues returns the positions at which a concatenation or a call of package fmt adds an
// unquoted value to a command.
func unquotedValues(root ast.Node) (found []token.Pos) {
	ast.Inspect(root, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.BinaryExpr:
			if n.Op == token.ADD && isOpenCommand(textOf(n.X)) && !isSafe(n.Y) {
				found = append(found, n.Y.Pos())
			}
		case *ast.CallExpr:
			if packageOf(n.Fun) == "fmt" && slices.ContainsFunc(n.Args, formatsCommand) {
				found = append(found, n.Pos())
			}
		}
		return true
	})
	return found
}

// formatsCommand reports whether a format string has a verb for text inside a command.
func formatsCommand(format ast.Expr) bool {
	if _, isCall := format.(*ast.CallExpr); isCall {
		return false
	}
	text := textOf(format)
	verbs := regexp.MustCompile(`%(\[\d+\])?[sqv]`).FindAllStringIndex(text, -1)
	return slices.ContainsFunc(verbs, func(verb []int) bool { return isOpenCommand(text[:verb[0]]) })
}

// textOf returns the text of a string expression, with "X" in place of each value.
func textOf(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		if e.Name == "kubectl" {
			return "kubectl -n X"
		}
	case *ast.BasicLit:
		text, _ := strconv.Unquote(e.Value) // a number has no text
		return text
	case *ast.BinaryExpr:
		return textOf(e.X) + textOf(e.Y)
	case *ast.CallExpr:
		if packageOf(e.Fun) == "shell" {
			return textOf(e.Args[0])
		}
		if strings.TrimPrefix(types.ExprString(e.Fun), "advice.") == "Kubectl" {
			return "kubectl -n X"
		}
	}
	return "X"
}

// isSafe reports whether an expression is a literal, a name from package config, or quoted.
func isSafe(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.BasicLit:
		return true
	case *ast.CallExpr:
		return packageOf(e.Fun) == "shell"
	}
	return packageOf(e) == "config"
}

// packageOf returns "p" for the expression p.Name, and "" for any other expression.
func packageOf(e ast.Expr) string {
	if selector, ok := e.(*ast.SelectorExpr); ok {
		if name, ok := selector.X.(*ast.Ident); ok {
			return name.Name
		}
	}
	return ""
}
