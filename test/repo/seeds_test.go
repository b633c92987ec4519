package repo

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
)

const noNewSeeds = "No new seeds: "

var generatorPackages = []string{"math/rand", "testing/quick", "pgregory.net/rapid"}

// A randomized test that never gets new seeds finds no new bugs.
func TestSoakHasEveryRandomizedTest(t *testing.T) {
	_, packages := parseTests(t)
	for _, dir := range slices.Sorted(maps.Keys(packages)) {
		for _, name := range testsWithoutNewSeeds(packages[dir]) {
			t.Errorf("%s: %s is randomized, but 'make soak' cannot give it new seeds: take them from "+
				"internal/testkit/testseed, or write %q in the comment of the test or its helper",
				dir, name, noNewSeeds+"REASON")
		}
	}
}

func TestTestsWithoutNewSeedsAreFound(t *testing.T) {
	const rand = `import "math/rand/v2"; `
	for source, want := range map[string]int{
		rand + `func TestA() { rand.NewPCG(1, 2) }`:                                     1,
		rand + `func TestA() { w.draw() }; func (w *w) draw() { rand.N(2) }`:            1,
		rand + `func TestA() { rand.N(2) }; func TestB() { testseed.First(t) }`:         1,
		rand + `var r = rand.NewPCG(1, 2); func TestA() { r.Uint64() }`:                 1,
		`import r "math/rand"; func TestA() { r.Int() }`:                                1,
		`import "testing/quick"; func TestA() { quick.Check(f, nil) }`:                  1,
		`func TestA() { for seed := range 9 { play(seed) } }`:                           1,
		rand + `func TestA() { f(testseed.First(t)) }; func f() { rand.NewPCG(s, 2) }`:  0,
		rand + "func TestA() { f() }\n// No new seeds: filler.\nfunc f() { rand.N(2) }": 0,
		rand + `func BenchmarkA() { rand.N(2) }; func FuzzA() { rand.N(2) }`:            0,
		`import "crypto/rand"; func TestA() { rand.Text() }`:                            0,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; "+source, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		if got := testsWithoutNewSeeds([]*ast.File{file}); len(got) != want {
			t.Errorf("%s: found %v, want %d", source, got, want)
		}
	}
}

// testsWithoutNewSeeds returns the tests of a package that reach a generator or a loop over seeds, but not testseed.
// It knows no types, so a name stands for all declarations that have it.
func testsWithoutNewSeeds(files []*ast.File) (found []string) {
	const randomness = "(randomness)" // no identifier has this name
	mentions := map[string][]string{}
	for _, file := range files {
		generators := generatorNames(file)
		record := func(name string, code ast.Node) {
			for n := range ast.Preorder(code) {
				if id, ok := n.(*ast.Ident); ok {
					mentions[name] = append(mentions[name], id.Name)
				} else if isRandomized(n, generators) {
					mentions[name] = append(mentions[name], randomness)
				}
			}
		}
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncDecl:
				if !strings.Contains(n.Doc.Text(), noNewSeeds) {
					record(n.Name.Name, n)
				}
			case *ast.ValueSpec:
				record(n.Names[0].Name, n)
			default:
				return true
			}
			return false
		})
	}
	for _, name := range slices.Sorted(maps.Keys(mentions)) {
		if strings.HasPrefix(name, "Test") && name != "TestMain" {
			if reached := reachedFrom(name, mentions, map[string]bool{}); reached[randomness] && !reached["testseed"] {
				found = append(found, name)
			}
		}
	}
	return found
}

// generatorNames returns the names under which a file imports generatorPackages.
func generatorNames(file *ast.File) (names []string) {
	for _, spec := range file.Imports {
		switch imported := strings.TrimSuffix(strings.Trim(spec.Path.Value, `"`), "/v2"); {
		case !slices.Contains(generatorPackages, imported):
		case spec.Name != nil:
			names = append(names, spec.Name.Name)
		default:
			names = append(names, path.Base(imported))
		}
	}
	return names
}

// isRandomized reports whether n calls a function of a generator's package, or counts seeds.
func isRandomized(n ast.Node, generators []string) bool {
	switch n := n.(type) {
	case *ast.CallExpr:
		function, ok := n.Fun.(*ast.SelectorExpr)
		return ok && isIdentifier(function.X, generators...)
	case *ast.RangeStmt:
		return isIdentifier(n.Key, "seed")
	case *ast.IncDecStmt:
		return isIdentifier(n.X, "seed")
	}
	return false
}

func isIdentifier(e ast.Expr, names ...string) bool {
	id, ok := e.(*ast.Ident)
	return ok && slices.Contains(names, id.Name)
}
