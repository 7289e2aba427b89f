package lab

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"
)

// TestKubernetesCanBeCompiled type-checks the program that the lab builds if no prebuilt Kubernetes
// is available. Compiling it would take 15 minutes, so the test loads only the declarations of its
// imports.
func TestKubernetesCanBeCompiled(t *testing.T) {
	own := filepath.Join("controlplane", "main.go")
	loaded, err := packages.Load(&packages.Config{
		Mode: packages.NeedName | packages.NeedFiles | packages.NeedCompiledGoFiles | packages.NeedImports |
			packages.NeedDeps | packages.NeedTypes | packages.NeedSyntax | packages.NeedTypesInfo,
		Env: append(environment(), "CGO_ENABLED=0"),
		ParseFile: func(files *token.FileSet, name string, text []byte) (*ast.File, error) {
			file, err := parser.ParseFile(files, name, text, parser.SkipObjectResolution)
			if file != nil && !strings.HasSuffix(name, own) {
				withoutBodies(file)
			}
			return file, err
		},
	}, "./controlplane")
	if err != nil || len(loaded) != 1 || len(loaded[0].Imports) == 0 {
		t.Fatalf("%d packages, %v", len(loaded), err)
	}
	for _, err := range loaded[0].Errors {
		t.Error(err)
	}
}

func withoutBodies(file *ast.File) {
	for _, declaration := range file.Decls {
		if f, ok := declaration.(*ast.FuncDecl); ok && f.Body != nil {
			f.Body = &ast.BlockStmt{Lbrace: f.Body.Lbrace, Rbrace: f.Body.Rbrace}
		}
	}
}
