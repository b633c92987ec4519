package orchestrator

import (
	"go/ast"
	"go/parser"
	"go/token"
	"strings"
	"testing"
)

// The files that docs/architecture.md recommends to new readers reach the extras only through extras.go.
func TestReadingPathHasOnlySwarm(t *testing.T) {
	fset := token.NewFileSet()
	parse := func(name string) *ast.File {
		file, err := parser.ParseFile(fset, name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		return file
	}
	declaredIn := make(map[string]string)
	for _, name := range []string{
		"volumes.go", "replicadata.go", "placementgroups.go", "members.go", "move.go", "oneoff.go", "failureaction.go",
	} {
		for _, decl := range parse(name).Decls {
			if f, ok := decl.(*ast.FuncDecl); ok {
				declaredIn[f.Name.Name] = name
			}
		}
	}
	for _, name := range []string{"scale.go", "pass.go", "update.go"} {
		for n := range ast.Preorder(parse(name)) {
			switch n := n.(type) {
			case *ast.ImportSpec:
				_, subsystem, isInternal := strings.Cut(n.Path.Value, "/miniswarm/internal/")
				if isInternal && !strings.HasPrefix(subsystem, "base/") {
					t.Errorf("%s imports %s: use it in extras.go", name, n.Path.Value)
				}
			case *ast.Ident:
				if file := declaredIn[n.Name]; file != "" {
					t.Errorf("%s uses %s of %s: call it in extras.go", fset.Position(n.Pos()), n.Name, file)
				}
			}
		}
	}
}
