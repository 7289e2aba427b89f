package imports

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// A program outside the module cannot name a type of internal/, and the other packages may move.
func TestPublicPackagesMentionOnlyPublicTypes(t *testing.T) {
	packages := list(t)
	for _, name := range public {
		p, ok := packages[name]
		if !ok {
			t.Errorf("%s: no such package", name)
			continue
		}
		var private []string // imported packages of this module that are not public API
		for _, imported := range p.Imports {
			own, isOurs := strings.CutPrefix(imported, module+"/")
			if isOurs && !slices.Contains(public, own) {
				private = append(private, path.Base(own))
			}
		}
		for _, file := range p.GoFiles {
			for _, mention := range exportedMentions(t, filepath.Join(p.Dir, file), private) {
				t.Errorf("%s exports a name that mentions %s", name, mention)
			}
		}
	}
}

// exportedMentions returns where a file's exported types, signatures and values name one of the
// packages.
func exportedMentions(t *testing.T, path string, packages []string) []string {
	t.Helper()
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	ast.FileExports(file)
	var found []string
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.BlockStmt:
			return false
		case *ast.FuncDecl:
			return n.Recv == nil || isExportedType(n.Recv.List[0].Type)
		case *ast.SelectorExpr:
			if x, ok := n.X.(*ast.Ident); ok && slices.Contains(packages, x.Name) {
				found = append(found, x.Name+"."+n.Sel.Name+" at "+files.Position(n.Pos()).String())
			}
		}
		return true
	})
	return found
}

// isExportedType reports whether a receiver is an exported type, or a pointer to one.
func isExportedType(receiver ast.Expr) bool {
	for n := range ast.Preorder(receiver) {
		if name, ok := n.(*ast.Ident); ok {
			return name.IsExported()
		}
	}
	return false
}
