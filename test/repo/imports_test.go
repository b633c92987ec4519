package repo

import (
	"bytes"
	"encoding/json"
	"errors"
	"go/ast"
	"go/types"
	"io"
	"maps"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	loader "golang.org/x/tools/go/packages"
)

const module = "github.com/miniswarm/miniswarm/"

func isOurs(o types.Object) bool { return o.Pkg() != nil && strings.HasPrefix(o.Pkg().Path(), module) }

// order lists the top-level folders and the subsystems from the bottom to the top, as docs/architecture.md does. Each
// imports only from itself and from those before it.
var order = []string{
	"cluster", "internal/base",
	"internal/network", "internal/settings", "internal/api", "internal/stream", "internal/engine",
	"scheduler", "ingress",
	"internal/metrics", "internal/service", "internal/volume", "internal/image", "internal/rollout", "internal/https",
	"internal/load",
	"orchestrator", "internal/job", "internal/simulate", "internal/admission",
	"internal/access", "internal/stack", "internal/transfer", "internal/health", "internal/backup", "internal/client",
	"internal/study",
	"raftstore", "agent", "manager", "node",
	"internal/lab", "examples", "internal/ui", "cmd", "internal/testkit", "test",
}

// forbidden has the imports that the order would allow: the first of a pair does not import the second.
var forbidden = [][2]string{
	{"manager", "agent"},     // they talk only through cluster/protocol
	{"internal/lab", "node"}, // the lab runs the binary, of any release
}

// withoutExtras can be read without any of the extras in README.md, because they depend only on each other.
var withoutExtras = []string{
	"scheduler", "raftstore", "ingress",
	"cluster", "internal/base", "internal/network", "internal/settings", "internal/api", "internal/stream",
}

// deciders, and all that they import, compute values from values: no I/O, no clock, no goroutines. Of other modules
// and the standard library they may use only pureImports.
var deciders = []string{
	"cluster", "scheduler", "orchestrator", "internal/simulate", "ingress/plan", "internal/rollout/outcome",
	"internal/rollout/readiness",
}

// decisions, and all that they refer to, follow the same rule, although their packages also do I/O.
var decisions = []string{
	"deploy.makePlan", "projectfiles.Decide", "grouping.Assign", "takeover.Decide",
	"replicadata.Expired", "volumetransfer.isUnneeded", "volumetransfer.dateOf", "volumetransfer.recordExpiry",
}

var pureImports = []string{
	"bytes", "cmp", "container/heap", "crypto/sha256", "encoding/base32", "encoding/base64", "encoding/binary",
	"crypto/subtle", "encoding/csv", "hash", "path", "path/filepath", "github.com/distribution/reference",
	"encoding/hex", "encoding/json", "errors", "fmt", "hash/fnv", "hash/maphash", "io", "iter", "maps", "math",
	"math/big", "math/bits", "math/rand/v2", "net", "net/netip", "reflect", "regexp", "slices", "sort", "strconv",
	"strings", "text/tabwriter", "text/template", "text/template/parse", "time", "unicode", "unicode/utf8", "unsafe",
	"github.com/docker/docker/api/types/container", "github.com/docker/docker/api/types/mount",
	"github.com/docker/docker/api/types/network", "github.com/docker/docker/api/types/swarm",
	"github.com/docker/go-units", "github.com/tidwall/btree", "github.com/xrash/smetrics", "golang.org/x/net/idna",
	"github.com/docker/docker/api/types/versions", "github.com/docker/go-connections/nat", "net/url",
}

// importers lists, for each foreign package that must stay behind one of ours, who may import it.
var importers = map[string][]string{
	"github.com/docker/docker/client": {
		"internal/engine", "cmd/miniswarm", "internal/client", "manager/engineapi", "internal/lab", "internal/ui",
		"internal/image/imagepush", "internal/api/tasklist",
	},
	"github.com/vishvananda/netlink":        {"ingress", "internal/lab"},
	"golang.zx2c4.com/wireguard/device":     {"ingress"},
	"github.com/google/nftables":            {"ingress"},
	"github.com/miekg/dns":                  {"ingress", "internal/lab", "internal/https/acmedns", "internal/testkit"},
	"github.com/libdns/cloudflare":          {"internal/https/acmedns"},
	"go.etcd.io/raft/v3":                    {"raftstore"},
	"go.etcd.io/etcd/server/v3/storage/wal": {"raftstore"},
	"github.com/mholt/acmez/v3/acme":        {"internal/https/certificates"},
	"golang.org/x/text/encoding":            {"internal/base/textfile"},
	"go.etcd.io/bbolt":                      {"agent"},
	"go.starlark.net":                       {"internal/study/strategy"},
	"filippo.io/age":                        {"internal/backup/archive"},
	"github.com/urfave/cli/v2":              {"cmd/miniswarm"},
	"github.com/docker/cli": {
		"cmd/miniswarm", "internal/stack/compose", "internal/client", "internal/image/imagepush",
		"internal/base/screen",
	},
}

// pkg is a package as go list describes it.
type pkg struct {
	ImportPath string
	Dir        string
	Doc        string
	GoFiles    []string
	Imports    []string
	Deps       []string
}

var listPackages = sync.OnceValues(func() ([]byte, error) {
	return exec.Command("go", "list", "-json=ImportPath,Dir,Doc,GoFiles,Imports,Deps", "./...").Output()
})

func packages(t *testing.T) []pkg {
	t.Helper()
	out, err := listPackages()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	var all []pkg
	for dec := json.NewDecoder(bytes.NewReader(out)); ; {
		var p pkg
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			return all
		} else if err != nil {
			t.Fatal(err)
		}
		if len(p.GoFiles) > 0 {
			all = append(all, p)
		}
	}
}

// within reports whether path is the package parent or below it.
func within(path, parent string) bool {
	path = strings.TrimPrefix(path, module)
	return path == parent || strings.HasPrefix(path, parent+"/")
}

// inAny reports whether path is one of the packages, or below one.
func inAny(path string, parents []string) bool {
	return slices.ContainsFunc(parents, func(parent string) bool { return within(path, parent) })
}

// rankOf returns the index in order of the folder that contains a package, or -1.
func rankOf(path string) int {
	return slices.IndexFunc(order, func(folder string) bool { return within(path, folder) })
}

func TestImportsGoDown(t *testing.T) {
	for _, p := range packages(t) {
		rank := rankOf(p.ImportPath)
		if rank < 0 {
			t.Errorf("%s has no place in the order: a new package belongs in a subsystem below internal/", p.ImportPath)
			continue
		}
		for _, imp := range p.Imports {
			other := rankOf(imp)
			switch {
			case !strings.HasPrefix(imp, module) || other < 0 || other == rank:
			case order[other] == "internal/testkit":
				t.Errorf("%s imports %s, which is only for tests", p.ImportPath, imp)
			case other > rank:
				t.Errorf("%s imports %s, but %s is above %s: move what both need down, or the code that joins them up",
					p.ImportPath, imp, order[other], order[rank])
			case slices.Contains(forbidden, [2]string{order[rank], order[other]}):
				t.Errorf("%s imports %s: nothing in %s may import %s", p.ImportPath, imp, order[rank], order[other])
			}
		}
	}
}

func TestSchedulerStoreAndMeshImportNoExtra(t *testing.T) {
	for _, p := range packages(t) {
		for _, imp := range p.Imports {
			if inAny(p.ImportPath, withoutExtras) && strings.HasPrefix(imp, module) && !inAny(imp, withoutExtras) {
				t.Errorf("%s imports %s: it may import only %s", p.ImportPath, imp, strings.Join(withoutExtras, ", "))
			}
		}
	}
}

func TestArchitectureDrawsTheOrder(t *testing.T) {
	_, section, _ := strings.Cut(read(t, "docs/architecture.md"), "\n## Packages\n")
	var drawn []string
	for _, row := range strings.Split(fencedCode.FindString(section), "\n") {
		if _, folders, ok := strings.Cut(row, "|"); ok {
			drawn = append(strings.Fields(strings.ReplaceAll(folders, "<", "")), drawn...)
		}
	}
	var want []string
	for _, folder := range order {
		want = append(want, path.Base(folder))
	}
	if !slices.Equal(drawn, want) {
		t.Errorf("docs/architecture.md draws %v, want %v", drawn, want)
	}
}

func TestLibrariesStayBehindTheirPackages(t *testing.T) {
	for _, p := range packages(t) {
		for _, imp := range p.Imports {
			for library, allowed := range importers {
				if within(imp, library) && !inAny(p.ImportPath, allowed) {
					t.Errorf("%s imports %s: only %s may", p.ImportPath, imp, strings.Join(allowed, ", "))
				}
			}
		}
	}
}

// The client for Linux is tested in place of those for macOS and Windows, so it has the same packages of ours.
func TestClientsHaveNoDaemon(t *testing.T) {
	list := func(system string) (ours []string) {
		cmd := exec.CommandContext(t.Context(), "go", "list", "-tags", "client", "-deps", "./cmd/miniswarm")
		cmd.Env = append(cmd.Environ(), "GOOS="+system)
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("go list for %s: %v", system, err)
		}
		ours = slices.DeleteFunc(strings.Fields(string(out)), func(p string) bool { return !strings.HasPrefix(p, module) })
		return slices.Sorted(slices.Values(ours))
	}
	linux := list("linux")
	for _, p := range linux {
		if inAny(p, []string{"node", "agent", "internal/lab", "manager/engineapi", "internal/volume/treecopy"}) {
			t.Errorf("the client imports %s, which needs Linux", p)
		}
	}
	for _, system := range []string{"darwin", "windows"} {
		if other := list(system); !slices.Equal(other, linux) {
			t.Errorf("the client for %s has %v, that for Linux %v", system, other, linux)
		}
	}
}

// "go install MODULE@VERSION" refuses a module with these directives.
func TestModuleCanBeInstalled(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), "go", "mod", "edit", "-json").Output()
	var mod struct{ Replace, Exclude []any }
	if err := errors.Join(err, json.Unmarshal(out, &mod)); err != nil || len(mod.Replace)+len(mod.Exclude) > 0 {
		t.Errorf("go.mod has %+v: %v", mod, err)
	}
}

// impureNames matches the functions of pureImports that use the clock, global randomness or I/O.
var impureNames = regexp.MustCompile(`^(time\.(Now|Since|Until|Sleep|After|NewTi|Tick|LoadLocation)|` +
	`rand\.([^N]|N$|Norm)|net\.(Dial|Listen|Lookup|Resolve|DefaultResolver|Interface)|fmt\.(Print|Scan)|` +
	`filepath\.(Abs|EvalSymlinks|Glob|Walk))`)

func TestDecisionsArePure(t *testing.T) {
	var pure, mixed []string
	for _, p := range packages(t) {
		ours := slices.DeleteFunc(append(p.Deps, p.ImportPath), func(p string) bool { return !strings.HasPrefix(p, module) })
		isInPackage := func(name string) bool { return strings.HasPrefix(name, path.Base(p.ImportPath)+".") }
		if inAny(p.ImportPath, deciders) {
			pure = append(pure, ours...)
		} else if slices.ContainsFunc(decisions, isInPackage) {
			mixed = append(mixed, ours...)
		}
	}
	all, err := loader.Load(&loader.Config{Context: t.Context(), Mode: loader.LoadSyntax}, slices.Concat(pure, mixed)...)
	if err != nil || loader.PrintErrors(all) > 0 {
		t.Fatalf("cannot load the packages: %v", err)
	}
	code := unchecked{}
	for _, p := range all {
		code.add(p)
	}
	missing := slices.Clone(decisions)
	for o := range maps.Clone(code) {
		name := o.Pkg().Name() + "." + o.Name()
		if slices.Contains(decisions, name) || slices.Contains(pure, o.Pkg().Path()) {
			missing = slices.DeleteFunc(missing, func(d string) bool { return d == name })
			code.check(t, o, name)
		}
	}
	if len(missing) > 0 {
		t.Errorf("these decisions do not exist: %v", missing)
	}
}

// unchecked has the functions, methods and variables that have not been reached.
type unchecked map[types.Object]declaration

type declaration struct {
	node ast.Node
	*loader.Package
}

func (u unchecked) add(p *loader.Package) {
	for _, file := range p.Syntax {
		for n := range ast.Preorder(file) {
			switch n := n.(type) {
			case *ast.FuncDecl:
				u[p.TypesInfo.Defs[n.Name]] = declaration{n, p}
			case *ast.ValueSpec:
				for _, name := range n.Names {
					u[p.TypesInfo.Defs[name]] = declaration{n, p}
				}
			}
		}
	}
}

// check follows references by name. Like the time, a function or interface that is passed in is up to the caller.
func (u unchecked) check(t *testing.T, o types.Object, chain string) {
	if f, ok := o.(*types.Func); ok {
		o = f.Origin()
	}
	d, ok := u[o]
	if !ok {
		return
	}
	delete(u, o)
	for n := range ast.Preorder(d.node) {
		switch n := n.(type) {
		case *ast.GoStmt, *ast.ChanType, *ast.SelectStmt, *ast.SendStmt:
			t.Errorf("%s: %s uses a goroutine or channel", d.Fset.Position(n.Pos()), chain)
		case *ast.Ident:
			used := d.TypesInfo.Uses[n]
			if isImpure(used) {
				t.Errorf("%s: %s uses %s, which is not known to be pure", d.Fset.Position(n.Pos()), chain, used)
			}
			u.check(t, used, chain+" > "+n.Name)
		}
	}
}

func isImpure(o types.Object) bool {
	if o == nil || o.Pkg() == nil || isOurs(o) {
		return false
	}
	isListed, isGlobal := slices.Contains(pureImports, o.Pkg().Path()), o.Parent() != nil
	switch o.(type) {
	case *types.Func:
		return !isListed || isGlobal && impureNames.MatchString(o.Pkg().Name()+"."+o.Name())
	case *types.Var:
		return isGlobal && !isListed
	}
	return false
}

func TestEveryPackageHasAComment(t *testing.T) {
	for _, p := range packages(t) {
		if p.Doc == "" {
			t.Errorf("%s has no package comment", strings.TrimPrefix(p.ImportPath, module))
		}
	}
}

// Scripts run only in simulations, so nothing of a real leader can reach their interpreter.
func TestALeaderHasNoStarlark(t *testing.T) {
	for _, p := range packages(t) {
		if inAny(p.ImportPath, []string{"manager", "agent"}) && slices.Contains(p.Deps, "go.starlark.net/starlark") {
			t.Errorf("%s depends on Starlark", p.ImportPath)
		}
	}
}
