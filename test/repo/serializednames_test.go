package repo

import (
	"cmp"
	"flag"
	"go/ast"
	"go/types"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	loader "golang.org/x/tools/go/packages"

	"github.com/miniswarm/miniswarm/internal/testkit/need"
)

const serializedFile = "test/repo/testdata/serialized.txt"

var pin = flag.Bool("pin", false, "rewrite "+serializedFile+", after adding a field that is stored or transmitted")

// TestSerializedNamesStay keeps a rename from changing a file format or a protocol: a field without a tag is encoded by
// its name. Each line of serializedFile has the encoded names of one struct, so types are free to move or be renamed.
func TestSerializedNamesStay(t *testing.T) {
	need.Time(t)
	structs := findSerialized(t)
	if *pin {
		text := strings.Join(slices.Sorted(maps.Keys(structs)), "\n") + "\n"
		if err := os.WriteFile(serializedFile, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(serializedFile)
	if err != nil {
		t.Fatal(err)
	}
	for names := range strings.SplitSeq(strings.TrimSpace(string(text)), "\n") {
		if structs[names] == "" {
			t.Errorf("no struct is encoded as {%s} any more; give a renamed field its old name as a tag", names)
		}
		delete(structs, names)
	}
	for names, path := range structs {
		t.Errorf("%s encodes {%s}; if that only adds names, run 'go test ./test/repo -run Serialized -pin'", path, names)
	}
}

// findSerialized returns the encoded names of each struct that the product may encode, with a package that has it.
func findSerialized(t *testing.T) map[string]string {
	t.Helper()
	all, err := loader.Load(&loader.Config{Context: t.Context(), Mode: loader.LoadSyntax}, "./...")
	if err != nil || loader.PrintErrors(all) > 0 {
		t.Fatalf("cannot load the packages: %v", err)
	}
	c := structCollector{seen: map[types.Type]bool{}, found: map[string]string{}}
	for _, p := range all {
		path := strings.TrimPrefix(p.PkgPath, module)
		if strings.HasPrefix(path, "test/") || strings.HasPrefix(path, "examples/") {
			continue
		}
		isFormat := slices.Contains([]string{"cluster", "cluster/protocol", "internal/api"}, path)
		for expr, value := range p.TypesInfo.Types {
			switch expr := expr.(type) {
			case *ast.StructType:
				if isFormat || slices.ContainsFunc(expr.Fields.List, func(f *ast.Field) bool { return f.Tag != nil }) {
					c.add(value.Type)
				}
			case *ast.CallExpr:
				c.addArguments(p.TypesInfo, expr)
			}
		}
		for name, instance := range p.TypesInfo.Instances {
			if isOurs(p.TypesInfo.Uses[name]) { // such as daemonclient.Read[T]
				for argument := range instance.TypeArgs.Types() {
					c.add(argument)
				}
			}
		}
	}
	return c.found
}

type structCollector struct {
	seen  map[types.Type]bool
	found map[string]string
}

// addArguments adds what a call passes as "any", which is how encoders and their wrappers take values.
func (c structCollector) addArguments(info *types.Info, call *ast.CallExpr) {
	signature, isFunction := info.TypeOf(call.Fun).(*types.Signature)
	if !isFunction {
		return
	}
	for i := range min(len(call.Args), signature.Params().Len()) {
		if param, ok := signature.Params().At(i).Type().Underlying().(*types.Interface); ok && param.Empty() {
			c.add(info.TypeOf(call.Args[i]))
		}
	}
}

// add records the structs of this module that are encoded with a value of type t.
func (c structCollector) add(t types.Type) {
	if c.seen[t] {
		return
	}
	c.seen[t] = true
	switch t := t.Underlying().(type) {
	case interface{ Elem() types.Type }:
		c.add(t.Elem())
	case *types.Struct:
		var names []string
		for i := range t.NumFields() {
			field := t.Field(i)
			tag, _, _ := strings.Cut(reflect.StructTag(t.Tag(i)).Get("json"), ",")
			switch {
			case !isOurs(field), tag == "-":
			case field.Embedded() && tag == "":
				c.add(field.Type())
			case field.Exported():
				c.add(field.Type())
				names = append(names, cmp.Or(tag, field.Name()))
			}
		}
		if slices.Sort(names); len(names) > 0 {
			c.found[strings.Join(names, " ")] = t.Field(0).Pkg().Path()
		}
	}
}
