package compose

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/big"
	"os"
	"slices"
	"strconv"
	"sync"

	"github.com/compose-spec/compose-go/v2/interpolation"
	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/tree"
	model "github.com/compose-spec/compose-go/v2/types"
	"github.com/sirupsen/logrus"

	"github.com/miniswarm/miniswarm/internal/stack/inputfile"
)

// File is the text of a Compose file.
type File struct {
	// Name is the file's name in messages.
	Name string
	Text []byte
}

// Options are the input of Load.
type Options struct {
	// Files are merged in this order: later files override earlier ones.
	Files []File
	// Dir is the directory for relative paths. Docker uses the directory of the first file, and the working directory
	// for a file on standard input.
	Dir string
	// Environment has the values of variables.
	Environment map[string]string
	// EnvFiles have further variables; Environment wins. Without EnvFiles, the file .env in Dir is read.
	EnvFiles []string
	// Name is the name of the stack. It overrides COMPOSE_PROJECT_NAME and the name in the files.
	Name string
	// NameAfterDir makes the name of Dir that of a stack that has no other.
	NameAfterDir bool
	// Profiles are the active profiles; "*" activates all. If Profiles is nil, COMPOSE_PROFILES names them.
	Profiles []string
	// SkipInterpolation keeps variables as they are written.
	SkipInterpolation bool
	// SkipContents accepts secrets and configs whose file or variable is missing. That is enough for
	// [Stack.ServicesAndNetworks].
	SkipContents bool
	// IsDeployed, if set, reports whether a service of the stack already runs with a variable, given as NAME=VALUE.
	// Such a line of an env_file keeps its $$ and $NAME, so that a password in use does not change.
	IsDeployed func(stack, variable string) bool
}

// FileError is an error in a Compose file.
type FileError struct {
	File string
	Line int // 0 if the line is unknown
	// Path is the path of keys, for example services.web.ports.1. It is empty if the file is not valid YAML.
	Path string
	Text string
}

func (e *FileError) Error() string {
	position := e.File
	if e.Line > 0 {
		position = fmt.Sprintf("%s:%d", e.File, e.Line)
	}
	if e.Path == "" {
		return position + ": " + e.Text
	}
	return position + ": " + e.Path + ": " + e.Text
}

// Note tells the user about a key that is ignored, or that may not mean what its author expects.
type Note struct {
	File string
	Line int
	Path string
	Text string
}

func (n Note) String() string { return fmt.Sprintf("%s:%d: %s: %s", n.File, n.Line, n.Path, n.Text) }

// logLevel is locked while the warnings of compose-go are switched off. They have no lines; notes replace them.
var logLevel sync.Mutex

// Load reads the files and returns the stack that they describe. It also reads the files that they name in env_file,
// extends and include. An error in a file is a *FileError.
func Load(opts Options) (*Stack, error) {
	if len(opts.Files) == 0 {
		return nil, errors.New("no Compose file given: use --compose-file FILE, or --compose-file - for standard input")
	}
	logLevel.Lock()
	defer logLevel.Unlock()
	defer logrus.SetLevel(logrus.GetLevel())
	logrus.SetLevel(logrus.ErrorLevel)

	s := newStack(opts)
	if err := s.readVariables(); err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(s.copies.dir) }() // does nothing without a directory
	files, err := s.scanFiles()
	if err := cmp.Or(s.checkDotEnv(), err); err != nil {
		return nil, err
	}
	if s.suspect != nil { // one object loads much faster than all
		if err := s.firstRefused(s.suspect[:2]); err != nil {
			return nil, err
		}
	}
	if s.model, err = s.merge(files, s.env); err != nil {
		return nil, s.locateLoadError(err)
	}
	// With its variables left in, a value need not have its type. Then Config is incomplete.
	if err := s.normalize(); err != nil && !opts.SkipInterpolation {
		return nil, err
	}
	if err := s.checkDotEnv(); err != nil { // an env_file may have asked for a variable
		return nil, err
	}
	slices.SortStableFunc(s.Notes, func(a, b Note) int { return cmp.Or(cmp.Compare(a.File, b.File), a.Line-b.Line) })
	s.allNotes, s.Notes = s.Notes, summarizeHarmless(s.Notes)
	return s, nil
}

// StackName returns the name that [Load] gives the stack. Errors in the rest of the project do not matter.
func StackName(opts Options) (string, error) {
	s := newStack(opts)
	if err := s.readVariables(); err != nil {
		return "", err
	}
	for _, f := range opts.Files {
		roots, err := s.parse(f)
		if err != nil {
			return "", err
		}
		for _, root := range roots {
			s.documents = append(s.documents, &document{stack: s, name: f.Name, root: root, env: s.env})
		}
	}
	s.chooseName()
	for _, d := range s.documents { // a name that cannot be read must not fall back to that of another stack
		n := get(d.root, "name")
		_, err := d.interpolate(place{file: d.name, line: n.Line, path: "name", raw: n.Value})
		if err := cmp.Or(s.checkDotEnv(), err); err != nil {
			return "", err
		}
	}
	return s.Name, nil
}

// merge lets compose-go read files.
func (s *Stack) merge(files []model.ConfigFile, env map[string]string) (merged map[string]any, err error) {
	defer panicAsError(&err)
	details := model.ConfigDetails{WorkingDir: s.opts.Dir, ConfigFiles: files, Environment: maps.Clone(env)}
	return loader.LoadModelWithContext(context.Background(), details, func(o *loader.Options) {
		o.SetProjectName(loader.NormalizeProjectName(s.env[projectName]), true)
		o.SkipInterpolation = s.opts.SkipInterpolation
		o.SkipValidation = true    // the scan has applied the schema
		o.SkipNormalization = true // a stack has Swarm's names, and links do not order it
		o.ResourceLoaders = []loader.ResourceLoader{&s.copies}
		o.MaxNodeVisits = math.MaxInt   // the files have been counted
		budget := new(inputfile.Budget) // compose-go also reads what the scan has not needed
		o.Interpolate.Substitute = func(text string, lookup template.Mapping) (string, error) {
			return s.substitute(budget, text, lookup)
		}
		// compose-go compares every value with each of these paths, so it gets only those that have a text.
		o.Interpolate.TypeCastMapping = maps.Clone(o.Interpolate.TypeCastMapping)
		for _, key := range []tree.Path{"cpus", "deploy.resources.limits.cpus", "deploy.resources.reservations.cpus"} {
			o.Interpolate.TypeCastMapping["services.*."+key] = parseCPUs
		}
		o.Interpolate.TypeCastMapping[tmpfsModePath] = func(text string) (any, error) {
			mode, err := parseOctal(text)
			return int(mode), err
		}
		for _, key := range []tree.Path{"cpu_quota", "cpu_period"} {
			o.Interpolate.TypeCastMapping["services.*."+key] = func(text string) (any, error) {
				return strconv.Atoi(cmp.Or(text, "0"))
			}
		}
		maps.DeleteFunc(o.Interpolate.TypeCastMapping, func(p tree.Path, _ interpolation.Cast) bool {
			return !s.hasText[string(p)] || isUnused(string(p))
		})
	})
}

// parseCPUs also takes what only docker stack deploy takes: a fraction, and an empty text for no limit.
func parseCPUs(text string) (any, error) {
	n, ok := new(big.Rat).SetString(cmp.Or(text, "0"))
	if !ok {
		return nil, fmt.Errorf("invalid number %q", text)
	}
	cpus, _ := n.Float64()
	return cpus, nil
}

// decode fills one of compose-go's types from a part of the merged model.
func decode(value, target any) (err error) {
	defer panicAsError(&err)
	return loader.Transform(value, target)
}

// panicAsError ends a panic: compose-go panics at some values of unexpected types.
func panicAsError(err *error) {
	if recover() != nil {
		*err = errors.New("a value has the wrong type; if it is meant as text, put it in quotes")
	}
}
