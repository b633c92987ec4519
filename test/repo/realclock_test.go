package repo

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
)

// mayTimeOnTheRealClock has files of `make test-all` whose comparisons no slow machine can fail: they are lower bounds,
// end a hang, or concern a certificate. None of their tests is in the gate.
var mayTimeOnTheRealClock = []string{
	"test/e2e/externalca_test.go", "test/e2e/faults_disk_test.go", "test/e2e/load_test.go", "test/e2e/bottleneck_test.go",
}

// A test that compares a duration on the real clock fails on a slow machine. Logging one is harmless.
func TestNoTestComparesADurationOnTheRealClock(t *testing.T) {
	fset, packages := parseTests(t, mayTimeOnTheRealClock...)
	for _, dir := range slices.Sorted(maps.Keys(packages)) {
		for _, at := range realClockComparisons(packages[dir]) {
			t.Errorf("%s compares a duration on the real clock: assert order and outcome, wait with "+
				"internal/testkit/wait, or use synctest or a benchmark", fset.Position(at))
		}
	}
}

func TestComparisonsOnTheRealClockAreFound(t *testing.T) {
	for source, want := range map[string]int{
		`func TestA() { _ = time.Since(a) > limit }`:                                      1,
		`func TestA() { d := time.Until(a); s := d.Seconds(); _ = 1 < s }`:                1,
		`func TestA() { _ = time.Now().Sub(a) >= limit }`:                                 1,
		`func TestA() { slow() }; func slow() bool { return time.Since(a) > limit }`:      1,
		`func TestA() { w.slow() }; func (w *w) slow() { _ = time.Since(a) > limit }`:     1,
		`func TestA() { t.Log(time.Since(a)); _ = n > 1 }`:                                0,
		`func BenchmarkA() { _ = time.Since(a) > limit }`:                                 0,
		`func TestA() { synctest.Test(t, func() { _ = time.Since(a) > limit }) }`:         0,
		`func TestA() { in(time.Since(a) > limit) }; func in() { synctest.Test(t, nil) }`: 0,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; "+source, 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(realClockComparisons([]*ast.File{file})); got != want {
			t.Errorf("%s: found %d, want %d", source, got, want)
		}
	}
}

// realClockComparisons searches the tests of a package that never reach synctest, and the helpers that they name. It
// knows no types, so a name stands for all functions and methods that have it.
func realClockComparisons(files []*ast.File) (found []token.Pos) {
	byName := map[string][]*ast.FuncDecl{}
	for _, file := range files {
		for _, d := range file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && f.Body != nil {
				byName[f.Name.Name] = append(byName[f.Name.Name], f)
			}
		}
	}
	mentions := map[string][]string{}
	for name, all := range byName {
		for _, f := range all {
			for n := range ast.Preorder(f.Body) {
				if id, ok := n.(*ast.Ident); ok && (byName[id.Name] != nil || id.Name == "synctest") {
					mentions[name] = append(mentions[name], id.Name)
				}
			}
		}
	}
	onRealClock := map[string]bool{}
	for name := range byName {
		if strings.HasPrefix(name, "Test") {
			if reached := reachedFrom(name, mentions, map[string]bool{}); !reached["synctest"] {
				maps.Copy(onRealClock, reached)
			}
		}
	}
	for name := range onRealClock {
		for _, f := range byName[name] {
			found = append(found, comparedDurations(f.Body)...)
		}
	}
	slices.Sort(found)
	return found
}

// parseTests returns the test files of all modules by directory.
func parseTests(t *testing.T, except ...string) (*token.FileSet, map[string][]*ast.File) {
	fset, packages := token.NewFileSet(), map[string][]*ast.File{}
	for _, name := range filesNamed(t, "_test.go") {
		file, err := parser.ParseFile(fset, name, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		if dir := path.Dir(name); !slices.Contains(except, name) {
			packages[dir] = append(packages[dir], file)
		}
	}
	return fset, packages
}

func reachedFrom(name string, mentions map[string][]string, reached map[string]bool) map[string]bool {
	if !reached[name] {
		reached[name] = true
		for _, next := range mentions[name] {
			reachedFrom(next, mentions, reached)
		}
	}
	return reached
}

// comparedDurations returns where a function orders a measured duration, or a variable that is made from one.
func comparedDurations(body *ast.BlockStmt) (found []token.Pos) {
	variables := map[string]bool{}
	measured := func(e ast.Expr) (is bool) {
		ast.Inspect(e, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.Ident:
				is = is || variables[n.Name]
			case *ast.SelectorExpr:
				is = is || slices.Contains([]string{"time.Since", "time.Until", "time.Now().Sub"}, types.ExprString(n))
			case *ast.FuncLit:
				return false
			}
			return true
		})
		return is
	}
	for n := range ast.Preorder(body) {
		switch n := n.(type) {
		case *ast.AssignStmt:
			for i, value := range n.Rhs {
				if id, ok := n.Lhs[i].(*ast.Ident); ok && measured(value) {
					variables[id.Name] = true
				}
			}
		case *ast.BinaryExpr:
			if slices.Contains([]token.Token{token.LSS, token.LEQ, token.GTR, token.GEQ}, n.Op) && measured(n) {
				found = append(found, n.Pos())
			}
		}
	}
	return found
}
