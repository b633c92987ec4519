// Package miniswarm holds no code, only tests of the repository as a whole: its imports and its documentation.
package miniswarm

import (
	"bytes"
	"encoding/json"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/miniswarm/miniswarm/"

// mayImport lists, for each package, the other packages of this module that it may import. An entry also holds for the
// packages below it (manager/engineapi/internal/logs belongs to manager/engineapi) unless they have their own entry.
// Imports go down the layers of docs/architecture.md, never up.
var mayImport = map[string][]string{
	"internal/settings":      {"cluster"},
	"internal/statuscode":    {},
	"internal/bridgeoptions": {},
	"internal/imagepin":      {},
	"internal/imagepush":     {"cluster", "internal/api"},
	"internal/inputfile":     {},
	"internal/dualstack":     {},
	"internal/enginedial":    {},
	"internal/enginemock":    {},
	"internal/api/apierror":  {},
	"internal/logthrottle":   {},
	"internal/tasklog":       {"cluster/protocol"},
	"internal/volumecopy":    {},
	"internal/hostrange":     {"cluster"},
	"internal/volumearchive": {"cluster", "scheduler", "internal/admission", "internal/api", "internal/volumecopy"},
	"internal/volumereport":  {"cluster", "internal/volumeplace"},
	"internal/volumelist":    {"cluster", "internal/jobschedule", "internal/volumeplace", "internal/volumereport"},
	"internal/portforward":   {"internal/api"},
	"internal/plural":        {},
	"internal/retry":         {},
	"internal/wakeup":        {},
	"internal/safefile":      {},
	"internal/resolvconf":    {},
	"internal/treecopy":      {"internal/safefile"},
	"internal/testrun":       {},
	"internal/pipenet":       {},
	"cluster":                {},
	"internal/verdict":       {"cluster", "scheduler", "internal/plural", "internal/volumeplace"},
	"internal/autoscale":     {"cluster", "scheduler", "internal/plural", "internal/verdict", "internal/volumeplace"},
	"internal/domain":        {"cluster"},
	"internal/errorrate":     {"cluster"},
	"internal/readiness":     {"cluster", "cluster/protocol"},
	"internal/outcome":       {"cluster"},
	"internal/meter":         {"internal/usage"},
	"internal/usage":         {"cluster"},
	"internal/jobschedule":   {"cluster"},
	"cluster/protocol":       {"cluster"},
	"scheduler":              {"cluster"},
	"orchestrator":           {"cluster", "scheduler", "internal/hostrange", "internal/volumeplace"},
	"internal/queueing":      {},
	"internal/simload":       {"cluster", "internal/autoscale", "internal/queueing", "internal/verdict"},
	"simulate": {
		"cluster", "orchestrator", "scheduler", "internal/autoscale", "internal/plural", "internal/volumeplace",
		"internal/queueing", "internal/simload",
	},
	"internal/study/recording": {
		"cluster", "orchestrator", "scheduler", "simulate", "internal/api", "internal/autoscale",
	},
	"internal/problems": {
		"cluster", "orchestrator", "simulate", "internal/plural", "internal/readiness", "internal/volumelist",
		"internal/volumeplace",
	},
	"internal/protoconflict": {},
	"internal/jobstarter":    {"cluster", "orchestrator", "internal/jobschedule"},
	"internal/study/duties": {
		"cluster", "orchestrator", "simulate", "internal/carry", "internal/jobstarter", "internal/plural",
	},
	"internal/study/scenario": {
		"cluster", "scheduler", "simulate", "internal/admission", "internal/compose", "internal/inputfile",
		"internal/protoconflict", "internal/api", "internal/study/duties", "orchestrator",
		"internal/autoscale", "internal/queueing", "internal/simload", "internal/verdict",
	},
	"internal/study/sizing": {
		"cluster", "simulate", "internal/autoscale", "internal/queueing", "internal/simload", "internal/study/scenario",
		"internal/verdict", "internal/volumeplace",
	},
	"internal/api":              {"cluster"},
	"internal/advice":           {},
	"internal/api/daemonclient": {"cluster", "internal/admission", "internal/advice", "internal/api"},
	"internal/admission": {
		"cluster", "cluster/protocol", "orchestrator", "scheduler", "simulate", "internal/api", "internal/autoscale",
		"internal/bridgeoptions", "internal/dualstack", "internal/hostrange", "internal/jobschedule",
		"internal/plural", "internal/readiness", "internal/volumeplace",
	},
	"ingress/plan": {"cluster", "internal/dualstack"},
	"ingress": {
		"cluster", "ingress/plan", "internal/dualstack", "internal/hostrange", "internal/logthrottle",
		"internal/resolvconf", "internal/safefile",
	},
	"internal/forward": {},
	"internal/proxy":   {"internal/forward", "internal/logthrottle"},
	"ingress/lb":       {"internal/forward"},
	"raftstore":        {"cluster", "cluster/protocol", "internal/logthrottle", "internal/safefile"},
	"agent/internal/projectmounts": {
		"cluster", "internal/projectfiles", "internal/safefile", "internal/treecopy",
	},
	"agent": {
		"cluster", "cluster/protocol", "ingress", "ingress/plan", "internal/dualstack", "internal/enginedial",
		"internal/handshakequeue", "internal/hostrange", "internal/logthrottle", "internal/meter",
		"internal/portforward", "internal/resolvconf", "internal/safefile", "internal/tasklog", "internal/treecopy",
		"internal/volumecopy", "internal/volumeplace", "internal/volumereport",
		"agent/internal/projectmounts", "internal/proxyhost",
	},
	"agent/internal/blobfetch/fakemanagers": {"agent", "cluster/protocol", "internal/pipenet"},
	"internal/carry": {
		"cluster", "scheduler", "internal/admission", "internal/api", "internal/jobschedule", "internal/volumecopy",
		"internal/volumeplace",
	},
	"internal/imagestore": {
		"cluster", "cluster/protocol", "internal/admission", "internal/api", "internal/logthrottle", "internal/safefile",
	},
	"internal/releases": {
		"cluster", "orchestrator", "internal/admission", "internal/api", "internal/autoscale", "internal/volumeplace",
	},
	"internal/pebbletest":   {},
	"internal/certificates": {"cluster", "internal/api", "internal/logthrottle"},
	"manager/identity":      {"cluster", "internal/safefile"},
	"manager/dispatcher": {
		"cluster", "cluster/protocol", "orchestrator", "internal/logthrottle", "internal/readiness", "internal/tasklog",
	},
	"manager/backup": {"cluster", "cluster/protocol"},
	"manager/engineapi": {
		"cluster", "cluster/protocol", "manager/backup", "manager/identity", "orchestrator", "raftstore", "scheduler",
		"simulate", "internal/admission", "internal/api", "internal/autoscale", "internal/carry",
		"internal/dualstack", "internal/enginedial", "internal/hostrange", "internal/imagepin",
		"internal/jobschedule", "internal/notify", "internal/plural", "internal/resolvconf",
		"internal/study/recording", "internal/tasklog", "internal/verdict", "internal/volumearchive",
		"internal/volumecopy", "internal/volumelist", "internal/volumeplace", "internal/volumereport",
		"internal/imagestore", "internal/releases",
		"internal/certificates",
	},
	"manager": {
		"cluster", "cluster/protocol", "manager/dispatcher", "manager/identity", "orchestrator", "raftstore",
		"scheduler", "simulate", "internal/autoscale", "internal/carry", "internal/dualstack", "internal/jobstarter",
		"internal/imagestore", "internal/logthrottle", "internal/releases", "internal/volumecopy",
		"internal/certificates",
	},
	"node/role": {"cluster/protocol", "manager/identity", "raftstore", "internal/logthrottle"},
	"node": {
		"agent", "cluster", "cluster/protocol", "ingress", "ingress/plan", "manager", "manager/backup",
		"manager/dispatcher", "manager/engineapi", "manager/identity", "node/role", "orchestrator", "raftstore",
		"scheduler", "simulate", "internal/admission", "internal/autoscale", "internal/carry",
		"internal/handshakequeue", "internal/hostrange", "internal/logthrottle", "internal/meter", "internal/notify",
		"internal/proxyhost",
		"internal/plural", "internal/safefile", "internal/volumelist", "internal/volumeplace",
		"internal/volumereport",
		"internal/imagestore",
		"internal/certificates", "internal/api",
		"internal/problems",
	},
	"lab":              {"internal/safefile"},
	"test":             {"lab"},
	"internal/compose": {"cluster", "internal/bridgeoptions", "internal/inputfile"},
	"cmd/miniswarm": {
		"cluster", "ingress/lb", "lab", "manager/backup", "manager/identity", "node", "orchestrator", "scheduler",
		"simulate", "ui", "internal/admission", "internal/advice", "internal/api", "internal/api/daemonclient",
		"internal/imagepush", "internal/projectfiles", "internal/queueing", "internal/study/sizing",
		"internal/autoscale", "internal/compose", "internal/imagepin", "internal/inputfile", "internal/jobschedule",
		"internal/notify", "internal/plural", "internal/portforward", "internal/protoconflict", "internal/safefile",
		"internal/study/recording", "internal/study/scenario", "internal/verdict", "internal/volumecopy",
		"internal/volumelist", "internal/volumeplace", "internal/volumereport", "internal/treecopy",
		"internal/problems",
	},
	"ui": {
		"cluster", "examples", "orchestrator", "scheduler", "simulate", "internal/admission", "internal/api",
		"internal/autoscale", "internal/plural", "internal/study/recording", "internal/study/scenario",
		"internal/usage", "internal/verdict", "internal/volumelist",
		"internal/queueing", "internal/simload", "internal/study/duties",
		"internal/problems",
	},
	"examples": {"ingress/lb", "lab"},
	"benchmarks": {
		"cluster", "cluster/protocol", "examples", "ingress", "ingress/plan", "lab", "manager", "manager/identity",
		"node", "orchestrator", "raftstore", "scheduler", "internal/handshakequeue",
		"internal/api", "internal/study/scenario", "internal/usage",
	},
	"internal/proxyhost":       {"cluster", "cluster/protocol", "ingress", "ingress/plan", "internal/proxy"},
	"internal/handshakequeue":  {},
	"internal/contentversions": {"cluster"},
	"trouble":                  {"internal/logthrottle"},
	"internal/notify":          {"cluster", "internal/logthrottle"},
	"internal/projectfiles":    {"cluster", "scheduler", "internal/api", "internal/volumeplace"},
	"internal/volumeplace": {
		"cluster", "cluster/template", "scheduler", "internal/settings", "internal/statuscode",
	},
}

// errorsOfTheAPI may be imported by every package.
const errorsOfTheAPI = "internal/api/apierror"

// vocabulary may be imported by every package that may import cluster.
var vocabulary = []string{
	"internal/contentversions", "internal/domain", "internal/settings", "internal/statuscode", "internal/usage",
	"internal/errorrate", "internal/outcome",
}

// tools may be imported by every package that is not pure.
var tools = []string{"internal/retry", "internal/wakeup"}

// pure packages, and the packages below them, compute values from values: no I/O, no clock, no goroutines. Of other
// modules and the standard library they may import only pureImports.
var pure = []string{
	"internal/dualstack", "internal/hostrange", "cluster", "scheduler", "orchestrator", "simulate", "ingress/plan",
	"internal/settings", "internal/plural", "internal/statuscode", "internal/usage",
	"internal/domain", "internal/verdict", "internal/autoscale",
	"internal/errorrate", "internal/outcome", "internal/queueing", "internal/readiness", "internal/simload",
}

var pureImports = []string{
	"bytes", "cmp", "container/heap", "crypto/sha256", "encoding/base32", "encoding/base64", "encoding/binary",
	"encoding/csv",
	"encoding/hex", "encoding/json", "errors", "fmt", "hash/fnv", "hash/maphash", "io", "iter", "maps", "math",
	"math/big", "math/bits", "math/rand/v2", "net", "net/netip", "reflect", "regexp", "slices", "sort", "strconv",
	"strings", "text/tabwriter", "text/template", "text/template/parse", "time", "unicode", "unicode/utf8", "unsafe",
	"github.com/docker/docker/api/types/container", "github.com/docker/docker/api/types/mount",
	"github.com/docker/docker/api/types/network", "github.com/docker/docker/api/types/swarm",
	"github.com/docker/go-units", "github.com/tidwall/btree", "github.com/xrash/smetrics", "golang.org/x/net/idna",
}

// importers lists, for each foreign package that must stay behind one of ours, who may import it.
var importers = map[string][]string{
	"github.com/docker/docker/client": {
		"agent/docker", "cmd/miniswarm", "internal/api/daemonclient", "manager/engineapi", "lab", "ui",
	},
	"github.com/vishvananda/netlink":        {"ingress", "lab"},
	"golang.zx2c4.com/wireguard/device":     {"ingress"},
	"github.com/google/nftables":            {"ingress"},
	"github.com/miekg/dns":                  {"ingress", "lab"},
	"go.etcd.io/raft/v3":                    {"raftstore"},
	"go.etcd.io/etcd/server/v3/storage/wal": {"raftstore"},
	"github.com/mholt/acmez/v3/acme":        {"internal/certificates"},
	"go.etcd.io/bbolt":                      {"agent"},
	"github.com/urfave/cli/v2":              {"cmd/miniswarm"},
	"github.com/docker/cli":                 {"cmd/miniswarm", "internal/compose", "internal/api/daemonclient"},
}

// pkg is a package as go list describes it.
type pkg struct {
	ImportPath string
	Dir        string
	Doc        string
	GoFiles    []string
	Imports    []string
}

func packages(t *testing.T) []pkg {
	t.Helper()
	fields := "-json=ImportPath,Dir,Doc,GoFiles,Imports"
	out, err := exec.CommandContext(t.Context(), "go", "list", fields, "./...").Output()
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
func within(path, parent string) bool { return path == parent || strings.HasPrefix(path, parent+"/") }

// entryOf returns the entry of mayImport that holds for a package: the longest prefix, "" if there is none.
func entryOf(path string) string {
	best := ""
	for entry := range mayImport {
		if within(path, entry) && len(entry) > len(best) {
			best = entry
		}
	}
	return best
}

// Whatever mayImport allows, no library uses a command, and the server has only the daemon as its user.
func TestLibrariesImportNeitherCommandsNorTheServer(t *testing.T) {
	for entry, imports := range mayImport {
		for _, imp := range imports {
			if within(imp, "cmd") || imp == "manager/engineapi" && entry != "node" {
				t.Errorf("mayImport lets %s import %s", entry, imp)
			}
		}
	}
}

func TestImportsGoDown(t *testing.T) {
	for _, p := range packages(t) {
		path := strings.TrimPrefix(p.ImportPath, module)
		entry := entryOf(path)
		if entry == "" {
			t.Errorf("%s has no entry in mayImport: add one with the packages that it may import", path)
			continue
		}
		for _, imp := range p.Imports {
			for foreign, allowed := range importers {
				mine := func(parent string) bool { return within(path, parent) }
				if within(imp, foreign) && !slices.ContainsFunc(allowed, mine) {
					t.Errorf("%s imports %s: only %s may", path, imp, strings.Join(allowed, ", "))
				}
			}
			ours, ok := strings.CutPrefix(imp, module)
			if !ok {
				continue
			}
			other := entryOf(ours)
			if slices.Contains(tools, other) &&
				!slices.ContainsFunc(pure, func(parent string) bool { return within(path, parent) }) {
				continue
			}
			if slices.Contains(vocabulary, other) && slices.Contains(mayImport[entry], "cluster") {
				continue
			}
			if other != entry && other != errorsOfTheAPI && !slices.Contains(mayImport[entry], other) {
				t.Errorf("%s imports %s: %s may import %v", path, ours, entry, mayImport[entry])
			}
		}
	}
}

func TestPurePackagesStayPure(t *testing.T) {
	for _, p := range packages(t) {
		path := strings.TrimPrefix(p.ImportPath, module)
		if !slices.ContainsFunc(pure, func(parent string) bool { return within(path, parent) }) {
			continue
		}
		for _, imp := range p.Imports {
			if !strings.HasPrefix(imp, module) && !slices.Contains(pureImports, imp) {
				t.Errorf("%s imports %s: pure packages have no I/O, clocks or goroutines", path, imp)
			}
		}
		for _, name := range p.GoFiles {
			checkPureFile(t, filepath.Join(p.Dir, name))
		}
	}
}

// clockFunctions are the functions of package time that read the clock or wait.
var clockFunctions = []string{"Now", "Since", "Until", "Sleep", "After", "AfterFunc", "NewTimer", "NewTicker", "Tick"}

// randomTypes are the types of package math/rand/v2; all its other names draw from the global source.
var randomTypes = []string{"PCG", "ChaCha8", "Rand"}

// checkPureFile reports goroutines, channels, clocks, global randomness and connections in a file.
func checkPureFile(t *testing.T, file string) {
	t.Helper()
	fset := token.NewFileSet()
	f, err := parser.ParseFile(fset, file, nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.GoStmt, *ast.ChanType, *ast.SelectStmt, *ast.SendStmt:
			t.Errorf("%s: a pure package has no goroutines or channels", fset.Position(n.Pos()))
		case *ast.SelectorExpr:
			x, ok := n.X.(*ast.Ident)
			if !ok || x.Obj != nil {
				return true
			}
			name, at := n.Sel.Name, fset.Position(n.Pos())
			switch {
			case x.Name == "time" && slices.Contains(clockFunctions, name):
				t.Errorf("%s: time.%s: a pure package takes the time as an argument", at, name)
			case x.Name == "rand" && !strings.HasPrefix(name, "New") && !slices.Contains(randomTypes, name):
				t.Errorf("%s: rand.%s: a pure package takes its source of randomness as an argument", at, name)
			case x.Name == "net" && (strings.HasPrefix(name, "Dial") || strings.HasPrefix(name, "Listen")):
				t.Errorf("%s: net.%s: a pure package opens no connections", at, name)
			}
		}
		return true
	})
}

func TestEveryPackageHasAComment(t *testing.T) {
	for _, p := range packages(t) {
		if p.Doc == "" {
			t.Errorf("%s has no package comment", strings.TrimPrefix(p.ImportPath, module))
		}
	}
}
